#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <stop_token>
#include <string_view>
#include <utility>

namespace kunci::detail::threads {

/// Runs one task on the calling thread. For use by that thread, except for `signal`.
///
/// With one node, it executes one request at a time. With several nodes, it submits all that are due.
class ThreadPump : public tasks::Pump {
  public:
    /// All arguments must outlive the pump. A stop request on `stop`, which may be null, ends the wait for a reply.
    ThreadPump(Transport& transport, Clock& clock, const std::stop_token* stop = nullptr)
        : Pump{clock}, transport_{transport}, clock_{clock}, stop_{stop} {}
    virtual ~ThreadPump() = default;

    template <typename Task>
    void run(Task& task) {
        while (const std::optional<TimePoint> until = task.advance()) wait(*until);
    }

    void signal() noexcept final { wakeup_.signal(); }

    void send_single(const Single& single, tasks::SingleOutcome& outcome) final {
        outcome.take([&] {
            return execute(transport_, single.node, single.command, single.deadline, single.recall, stop_);
        });
    }

    void withdraw(protocol::NodeIndex node, std::uint64_t id) final {
        if (calls_) calls_->withdraw(Calls::tag_of(node, id));
    }

    void withdraw_all() final {
        if (unsent_) return end_unsent(Fault::not_sent(Errc::cancelled, {}));
        if (!calls_) return;
        calls_->withdraw(std::nullopt);
        deliver_ready();
    }

    void forget() noexcept final {
        unsent_.reset();
        calls_.reset();
        in_flight_ = 0;
    }

    [[nodiscard]] bool stop_requested() const final { return stop_ != nullptr && stop_->stop_requested(); }
    [[nodiscard]] std::shared_ptr<void> track_thread(std::string_view key) final {
        return clock_.track_thread(&wakeup_, key);
    }

    /// For a task with many leases. Submits to a single node too, if its connection can. Delivers all outcomes that
    /// are ready at once, because each step of such a task is expensive.
    void send_together() { is_together_ = true; }

  protected:
    /// It does not use the clock of the locks, so a test need not advance that.
    void pause_after_exception() { wakeup_.wait_for(protocol::times::pause_after_exception); }

  private:
    using Calls = Transport::Calls;

    /// Returns after an outcome, after a signal, or at `until`.
    [[gnu::noinline]] void wait(TimePoint until) {
        if (unsent_) return execute_unsent();
        const std::stop_callback wake_on_stop{stop_ != nullptr ? *stop_ : std::stop_token{},
                                              [this] { signal(); }};
        if (!has_requests()) {
            calls_.reset();
            return clock_.sleep_until(wakeup_, until);
        }
        if (deliver_next(until) && is_together_) deliver_ready();
    }

    // ---- one request at a time --------------------------------------------------------------------------

    [[nodiscard]] bool is_full() const final { return unsent_.has_value(); }

    void execute_unsent() {
        const auto make_recall = [this] { return recall_command(); };
        const Recall recall{make_recall};
        const protocol::Request& request = *unsent_;
        end_unsent(execute(transport_, request.node, request.command, request.deadline,
                           request.recall ? &recall : nullptr, stop_));
    }

    void end_unsent(const Outcome& outcome) {
        const protocol::NodeIndex node = unsent_->node;
        const std::uint64_t id = unsent_->id;
        forget();
        deliver(node, id, outcome, clock_.now());
    }

    // ---- many requests in flight ------------------------------------------------------------------------

    void send(protocol::Request&& request, TimePoint now) final {
        if (transport_.nodes() == 1 && !(is_together_ && transport_.can_submit())) {
            unsent_.emplace(std::move(request));
            in_flight_ = 1;
            return;
        }
        try {
            if (!calls_) calls_ = transport_.open_calls();
            calls_->submit(request.node, request.command, request.deadline,
                           Calls::tag_of(request.node, request.id));
            ++in_flight_;
        } catch (const std::exception&) {
            deliver(request.node, request.id, Fault{}, now);
        }
    }

    void deliver_ready() {
        while (has_requests() && deliver_next(Deadline::min())) {
        }
    }

    /// Returns whether an outcome was delivered.
    bool deliver_next(Deadline until) {
        const std::optional<Completion> next = await(until);
        if (!next) return false;
        --in_flight_;
        deliver(Calls::node_of(next->tag), Calls::id_of(next->tag), next->outcome, clock_.now());
        return true;
    }

    [[nodiscard]] std::optional<Completion> await(Deadline until) {
        const Wakeup::Elsewhere elsewhere{wakeup_, *calls_};
        return calls_->next(until);
    }

    Transport& transport_;
    Clock& clock_;
    const std::stop_token* const stop_;
    bool is_together_ = false;
    Wakeup wakeup_;
    std::unique_ptr<Calls> calls_;             // set while submitted requests are in flight
    std::optional<protocol::Request> unsent_;  // `wait` executes it, so that the task does not block
};

}  // namespace kunci::detail::threads
