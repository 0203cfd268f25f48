#pragma once

#include <kunci/clock.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/client/timers.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <utility>

namespace kunci::detail::loop {

class RunQueue;

/// What a thread is to the blocking client: it runs a task when it is woken, or when its time has come.
class Runner : public protocol::Timers<Runner>::Entry {
  public:
    /// The runner sleeps until its first `signal`. `queue` must outlive it.
    explicit Runner(RunQueue& queue);
    Runner(const Runner&) = delete;
    Runner& operator=(const Runner&) = delete;
    /// REQUIRES: the runner is not ready, or `RunQueue::stop` was called.
    virtual ~Runner();

    /// Makes the runner ready: it takes a step in the current or the next `RunQueue::run_ready`.
    void signal() noexcept;

  private:
    friend RunQueue;

    /// Does what is due. Returns when to take the next step. A step that throws is repeated after a pause.
    [[nodiscard]] virtual TimePoint step() = 0;

    RunQueue& queue_;
    Runner* next_ready_ = nullptr;
    bool is_ready_ = false;
};

/// Lets the runners of one client take their steps, in the order in which they became ready. It does not own them.
class RunQueue {
  public:
    explicit RunQueue(const Clock& clock) : clock_{clock} {}

    /// Makes the runners ready whose time has come. A runner that is always due thus takes one step for each call,
    /// and the event loop can receive outcomes in between.
    void wake_due(TimePoint now) noexcept {
        while (const std::shared_ptr<Runner> due = timers_.begin_poll(now)) due->signal();
    }

    void run_ready() noexcept {
        while (first_ready_ != nullptr) {
            Runner& runner = *std::exchange(first_ready_, first_ready_->next_ready_);
            runner.is_ready_ = false;
            timers_.end_poll(runner, step(runner));
        }
    }

    [[nodiscard]] TimePoint wake_at(TimePoint now) { return timers_.begin_sleep(now); }

    /// Call before runners are destroyed that may be ready.
    void stop() noexcept { is_stopped_ = true; }

  private:
    friend Runner;

    [[nodiscard]] TimePoint step(Runner& runner) noexcept {
        try {
            return runner.step();
        } catch (...) {
            return saturating_add(clock_.now(), protocol::times::pause_after_exception);
        }
    }

    void append(Runner& runner) noexcept {
        if (is_stopped_ || std::exchange(runner.is_ready_, true)) return;
        runner.next_ready_ = nullptr;
        (first_ready_ != nullptr ? last_ready_->next_ready_ : first_ready_) = &runner;
        last_ready_ = &runner;
    }

    const Clock& clock_;
    protocol::Timers<Runner> timers_;
    Runner* first_ready_ = nullptr;
    Runner* last_ready_ = nullptr;
    bool is_stopped_ = false;
};

inline Runner::Runner(RunQueue& queue) : queue_{queue} {
    std::shared_ptr<Runner> unowned{std::shared_ptr<Runner>{}, this};
    static_cast<void>(queue_.timers_.add(std::move(unowned), TimePoint::max()));
}

inline Runner::~Runner() {
    KUNCI_ASSERT(!is_ready_ || queue_.is_stopped_);
    static_cast<void>(queue_.timers_.remove(*this));
}

inline void Runner::signal() noexcept {
    queue_.append(*this);
}

}  // namespace kunci::detail::loop
