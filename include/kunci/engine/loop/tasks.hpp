#pragma once

#include <kunci/clock.hpp>
#include <kunci/engine/protocol/timers.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <utility>

namespace kunci::detail::loop {

class Tasks;

/// What a thread is to the blocking driver: work that goes on when it is woken, or when its time has come.
class Task : public protocol::Timers<Task>::Entry {
  public:
    /// The task sleeps until its first `signal`. `tasks` must outlive it.
    explicit Task(Tasks& tasks);
    Task(const Task&) = delete;
    Task& operator=(const Task&) = delete;
    /// REQUIRES: the task is not ready, or `Tasks` never runs again.
    virtual ~Task();

    /// Makes the task ready: it takes a step in the current or the next `Tasks::run_ready`.
    void signal() noexcept;

  private:
    friend Tasks;

    /// Does what is due. Returns when to take the next step. A step that throws is repeated after a pause.
    [[nodiscard]] virtual TimePoint step() = 0;

    Tasks& tasks_;
    Task* next_ready_ = nullptr;
    bool is_ready_ = false;
};

/// Runs the tasks of one client, in the order in which they became ready. It does not own them.
class Tasks {
  public:
    explicit Tasks(const Clock& clock) : clock_{clock} {}

    /// Makes the tasks ready whose time has come. A task that is always due thus takes one step for each call,
    /// and the event loop can receive outcomes in between.
    void wake_due(TimePoint now) noexcept {
        while (const std::shared_ptr<Task> due = timers_.begin_poll(now)) due->signal();
    }

    void run_ready() noexcept {
        while (first_ready_ != nullptr) {
            Task& task = *std::exchange(first_ready_, first_ready_->next_ready_);
            task.is_ready_ = false;
            timers_.end_poll(task, step(task));
        }
    }

    [[nodiscard]] TimePoint wake_at(TimePoint now) { return timers_.begin_sleep(now); }

    /// Call before tasks are destroyed that may be ready.
    void stop() noexcept { is_stopped_ = true; }

  private:
    friend Task;

    [[nodiscard]] TimePoint step(Task& task) noexcept {
        try {
            return task.step();
        } catch (...) {
            return saturating_add(clock_.now(), protocol::pause_after_exception);
        }
    }

    void append(Task& task) noexcept {
        if (is_stopped_ || std::exchange(task.is_ready_, true)) return;
        task.next_ready_ = nullptr;
        (first_ready_ != nullptr ? last_ready_->next_ready_ : first_ready_) = &task;
        last_ready_ = &task;
    }

    const Clock& clock_;
    protocol::Timers<Task> timers_;
    Task* first_ready_ = nullptr;
    Task* last_ready_ = nullptr;
    bool is_stopped_ = false;
};

inline Task::Task(Tasks& tasks) : tasks_{tasks} {
    std::shared_ptr<Task> unowned{std::shared_ptr<Task>{}, this};
    static_cast<void>(tasks_.timers_.add(std::move(unowned), (TimePoint::max)()));
}

inline Task::~Task() {
    static_cast<void>(tasks_.timers_.remove(*this));
}

inline void Task::signal() noexcept {
    tasks_.append(*this);
}

}  // namespace kunci::detail::loop
