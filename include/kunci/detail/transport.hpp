#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>

namespace kunci::detail {

/// The position of a node in the configuration, from 0.
using NodeIndex = std::size_t;

/// The nodes of a lock, whatever their type: what the state machines' requests go through. Thread-safe.
class Transport {
  public:
    /// The commands that one thread has under way at once; as `Calls` in the SubmittingConnection requirements.
    class Calls : public Wakeup::Bed {
      public:
        virtual ~Calls() = default;
        virtual void submit(NodeIndex node, const Command& command, Deadline deadline, std::uint64_t tag) = 0;
        [[nodiscard]] virtual std::optional<Completion> next(Deadline until) = 0;
        /// `tag`: only what was submitted with it; none: everything.
        virtual void withdraw(std::optional<std::uint64_t> tag) = 0;

        /// The tag of a command: the id of its request, and the node in the lowest bits.
        [[nodiscard]] static constexpr std::uint64_t tag_of(NodeIndex node, std::uint64_t id) {
            return id << node_bits | node;
        }
        [[nodiscard]] static constexpr NodeIndex node_of(std::uint64_t tag) {
            return static_cast<NodeIndex>(tag & ((1U << node_bits) - 1));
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
    virtual Outcome execute(NodeIndex node, const Command& command, Deadline deadline, const Recall* recall,
                            const std::stop_token* stop) = 0;

    /// Whether one thread can have many commands under way at once.
    [[nodiscard]] virtual bool can_submit() const noexcept = 0;
    /// For one thread; this outlives them. REQUIRES: can_submit().
    [[nodiscard]] virtual std::unique_ptr<Calls> open_calls() = 0;

    /// Where the node is, for messages; empty if its connection does not tell.
    [[nodiscard]] virtual std::string address(NodeIndex node) = 0;

    /// As in ReconnectingConnection; does nothing with another connection.
    virtual void reconnect(NodeIndex node) = 0;

    /// Why the nodes cannot make a quorum together, while that is known to be so; otherwise empty.
    [[nodiscard]] virtual std::string misfit() { return {}; }

  private:
    const std::size_t nodes_;
};

}  // namespace kunci::detail
