#pragma once

#include <kunci/clock.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/engine/threads/pump.hpp>

#include <memory>
#include <utility>

namespace kunci::detail::threads {

/// Owns a task, and runs it on a thread that exists from its `Waker::start` to its end.
template <typename Task>
class TaskThread {
  public:
    /// The task is made as `Task{pump, clock, arguments...}`.
    template <typename... Arguments>
    TaskThread(std::shared_ptr<Transport> transport, Clock& clock, Arguments&&... arguments)
        : state_{
              std::make_shared<State>(std::move(transport), clock, std::forward<Arguments>(arguments)...)} {}
    TaskThread(const TaskThread&) = delete;
    TaskThread& operator=(const TaskThread&) = delete;
    /// Stops the task, and waits for its end.
    ~TaskThread() {
        if (!state_->thread.is_of_this_process()) return;  // a forked child: the thread is the parent's
        state_->task.stop();
        state_->thread.join_unless_self();
    }

    /// Called in a forked child instead of the destructor. Drops the reference to the connections.
    void leave_to_parent() noexcept { state_->transport = nullptr; }

    Task* operator->() const { return &state_->task; }
    Task& operator*() const { return state_->task; }

  private:
    // Shared with the thread, which outlives the `TaskThread` if it destroys that itself.
    struct State final : ThreadPump, std::enable_shared_from_this<State> {
        template <typename... Arguments>
        State(std::shared_ptr<Transport> t, Clock& clock, Arguments&&... arguments)
            : ThreadPump{*t, clock},
              transport{std::move(t)},
              task{*this, clock, std::forward<Arguments>(arguments)...} {
            send_together();
        }
        State(const State&) = delete;
        State& operator=(const State&) = delete;
        ~State() override { forget(); }  // the calls must end before their transport

        void start() override {
            thread.start(
                [self = this->shared_from_this(), tracked = track_thread({})] { self->run_to_its_end(); });
        }

        void run_to_its_end() noexcept {
            while (true) {
                try {
                    return run(task);
                } catch (...) {
                    pause_after_exception();
                }
            }
        }

        std::shared_ptr<Transport> transport;
        Task task;
        BackgroundThread thread;  // guarded by the task's mutex until the destructor
    };

    std::shared_ptr<State> state_;
};

}  // namespace kunci::detail::threads
