#pragma once

#include <kunci/connection/async_connection.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/asio/nodes.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <list>
#include <mutex>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::asio {

/// Nodes whose connections call back.
template <AsyncConnection C>
class CallbackNodes final : public NodesOf<C> {
  public:
    explicit CallbackNodes(std::vector<C> connections) : NodesOf<C>{std::move(connections)} {}

    void send(std::size_t node, const Command& command, Deadline deadline, std::uint64_t tag) override {
        if (has_left_loop()) {
            ended_.push_back({tag, Fault::not_sent(Errc::unreachable, "the event loop is gone")});
            ++this->in_flight_;
            return;
        }
        // The entry is made now, so that the callback needs no memory.
        const auto entry = awaited_.insert(awaited_.end(), Completion{tag, Fault{}});
        try {
            this->connections_[node].send(command, deadline,
                                          [this, owner = this->host.lock(), entry](Outcome outcome) {
                                              owner->take_turn_after([&] {
                                                  if (has_left_loop()) return;
                                                  entry->outcome = std::move(outcome);
                                                  ended_.splice(ended_.end(), awaited_, entry);
                                              });
                                          });
        } catch (...) {
            awaited_.erase(entry);
            throw;
        }
        ++this->in_flight_;
    }

    void withdraw(std::size_t /*node*/, std::uint64_t /*tag*/) override {}

    std::optional<Completion> next_outcome() override {
        if (ended_.empty()) return std::nullopt;
        std::optional<Completion> first{std::move(ended_.front())};
        ended_.pop_front();
        --this->in_flight_;
        return first;
    }

    bool can_subscribe() const override { return false; }
    void subscribe(std::size_t /*node*/, std::string_view /*channel*/, Deadline /*deadline*/) override {}
    void unsubscribe() noexcept override {}
    std::optional<Outcome> next_message() override { return std::nullopt; }

    bool sends_anywhere() const override { return false; }
    bool poll(bool /*is_timed*/) override { return has_left_loop() && !ended_.empty(); }
    Deadline await() override { return Deadline::max(); }
    void rest() override {}
    /// A connection may own objects of the event loop.
    void leave_loop() noexcept override {
        this->connections_.clear();
        ended_.splice(ended_.end(), awaited_);  // their outcomes are unknown
    }
    /// Without the event loop, each command fails at once.
    void sleep(std::unique_lock<std::mutex>& /*lock*/, Deadline /*latest*/) override {}
    void note_end_of_loop() noexcept override {}

  private:
    void open() override {}
    [[nodiscard]] bool has_left_loop() const { return this->connections_.empty(); }

    std::list<Completion> awaited_;
    std::list<Completion> ended_;
};

}  // namespace kunci::detail::asio
