#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/cancellation.hpp>
#include <kunci/engine/protocol/requests.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <new>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>

namespace kunci::driver {

/// The nodes of a lock, whatever their type: what the state machines' requests go through. Thread-safe.
class Transport {
  public:
    /// The commands that one thread has under way at once; as `Calls` in the SubmittingConnection requirements.
    class Calls : public Wakeup::Bed {
      public:
        virtual ~Calls() = default;
        virtual void submit(protocol::NodeIndex node, const Command& command, Deadline deadline,
                            std::uint64_t tag) = 0;
        [[nodiscard]] virtual std::optional<Completion> next(Deadline until) = 0;
        /// `tag`: only what was submitted with it; none: everything.
        virtual void withdraw(std::optional<std::uint64_t> tag) = 0;

        /// The tag of a command: the id of its request, and the node in the lowest bits.
        [[nodiscard]] static constexpr std::uint64_t tag_of(protocol::NodeIndex node, std::uint64_t id) {
            return id << node_bits | node;
        }
        [[nodiscard]] static constexpr protocol::NodeIndex node_of(std::uint64_t tag) {
            return static_cast<protocol::NodeIndex>(tag & ((1U << node_bits) - 1));
        }
        [[nodiscard]] static constexpr std::uint64_t id_of(std::uint64_t tag) { return tag >> node_bits; }

      private:
        static constexpr unsigned node_bits = 8;
    };

    explicit Transport(std::size_t nodes) : nodes_{nodes} {}
    Transport(const Transport&) = delete;
    Transport& operator=(const Transport&) = delete;
    virtual ~Transport() = default;

    [[nodiscard]] std::size_t nodes() const noexcept { return nodes_; }

    /// As `Connection::execute`, at one node; `recall` as in RecallingConnection, or null; `stop` as in
    /// CancellableConnection, or null.
    virtual Outcome execute(protocol::NodeIndex node, const Command& command, Deadline deadline,
                            const Recall* recall, const std::stop_token* stop) = 0;

    /// Whether one thread can have many commands under way at once. With several nodes it always can.
    [[nodiscard]] virtual bool can_submit() const noexcept = 0;
    /// For one thread; this outlives them. REQUIRES: can_submit().
    [[nodiscard]] virtual std::unique_ptr<Calls> open_calls() = 0;

    /// Where the node is, for messages; empty if its connection does not tell.
    [[nodiscard]] virtual std::string address(protocol::NodeIndex node) = 0;

    /// Why the nodes cannot make a quorum together, while that is known to be so; otherwise empty.
    [[nodiscard]] virtual std::string misfit() { return {}; }

  private:
    const std::size_t nodes_;
};

/// One server behind one connection.
template <Connection C>
class SingleNode final : public Transport {
    template <SubmittingConnection S>
    class OpenCalls final : public Calls {
      public:
        explicit OpenCalls(S& connection) : connection_{connection} {}

        void submit(protocol::NodeIndex /*node*/, const Command& command, Deadline deadline,
                    std::uint64_t tag) override {
            calls_.submit(connection_, command, deadline, tag);
        }
        [[nodiscard]] std::optional<Completion> next(Deadline until) override { return calls_.next(until); }
        void withdraw(std::optional<std::uint64_t> tag) override {
            tag ? calls_.withdraw(*tag) : calls_.withdraw();
        }
        void wake() noexcept override { calls_.wake(); }

      private:
        S& connection_;
        typename S::Calls calls_;
    };

  public:
    explicit SingleNode(C connection) : Transport{1}, connection_{std::move(connection)} {}

    Outcome execute(protocol::NodeIndex, const Command& command, Deadline deadline, const Recall* recall,
                    const std::stop_token* stop) override {
        if constexpr (CancellableConnection<C>) {
            if (stop != nullptr) return connection_.execute(command, deadline, recall, *stop);
        }
        if constexpr (RecallingConnection<C>) {
            if (recall != nullptr) return connection_.execute(command, deadline, *recall);
        }
        return connection_.execute(command, deadline);
    }

    [[nodiscard]] bool can_submit() const noexcept override { return SubmittingConnection<C>; }

    [[nodiscard]] std::unique_ptr<Calls> open_calls() override {
        if constexpr (SubmittingConnection<C>) {
            return std::make_unique<OpenCalls<C>>(connection_);
        } else {
            return nullptr;
        }
    }

    std::string address(protocol::NodeIndex) override {
        if constexpr (AddressedConnection<C>) return connection_.address();
        return {};
    }

    [[nodiscard]] C& connection() noexcept { return connection_; }

  private:
    C connection_;
};

/// What `execute()` of a connection returns. What it throws proves nothing about the command, so that becomes an unknown
/// outcome.
template <typename Execute>
[[nodiscard]] Outcome outcome_of(Execute execute) {
    try {
        return execute();
    } catch (const std::exception& thrown) {
        try {
            return Fault::maybe_executed(std::string{"the connection threw: "} + thrown.what());
        } catch (const std::bad_alloc&) {
            return Fault{};
        }
    } catch (const kunci::detail::ForcedUnwind&) {
        throw;
    } catch (...) {
        return Fault{};
    }
}

}  // namespace kunci::driver
