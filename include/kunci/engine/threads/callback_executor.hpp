#pragma once

#include <kunci/detail/this_thread.hpp>
#include <kunci/engine/tasks/condition.hpp>
#include <kunci/engine/threads/background_thread.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <utility>

namespace kunci::detail::threads {

/// Runs the application's callbacks on dedicated worker threads. Thread-safe.
class CallbackExecutor {
  public:
    /// A unit of work. It runs once for each time that it is submitted.
    class Task {
      public:
        Task() = default;
        Task(const Task&) = delete;
        Task& operator=(const Task&) = delete;
        virtual ~Task() = default;

        virtual void run() noexcept = 0;
    };

    enum class Mode {
        /// Each task starts at once, however long other tasks take. One worker stands by. More are started
        /// while all are busy and tasks are queued.
        concurrent,
        /// Tasks run one after the other on a single worker, which is started for the first task.
        serial,
    };

    /// `request_worker` is called when a worker is needed. It must arrange that a thread with time to spare
    /// calls `start_worker_if_needed()` soon. It must not throw, and must not make that call itself.
    CallbackExecutor(Mode mode, std::function<void()> request_worker)
        : state_{std::make_shared<State>(mode, std::move(request_worker))} {}
    CallbackExecutor(const CallbackExecutor&) = delete;
    CallbackExecutor& operator=(const CallbackExecutor&) = delete;
    /// REQUIRES: no task is queued, and none is running except on the calling thread.
    ~CallbackExecutor() {
        {
            const std::lock_guard lock{state_->mutex};
            state_->stopping = true;
        }
        state_->changed.notify_all();
        for (Worker& worker : state_->workers) worker.thread.join_unless_self();
    }

    /// Enqueues `task` without waiting for it. If memory runs out, a concurrent executor runs the task on the
    /// calling thread. A serial executor then drops the task and returns false.
    bool submit(const std::shared_ptr<Task>& task) noexcept {
        if (state_->enqueue(task)) return true;
        if (state_->mode == Mode::serial) return false;
        task->run();
        return true;
    }

    /// Starts a worker if one is needed. If no thread can be started, a concurrent executor runs the queued
    /// tasks on the calling thread, as its worker. Such a task may destroy the executor.
    /// REQUIRES: only one thread at a time calls this.
    void start_worker_if_needed() noexcept {
        const std::shared_ptr<State> state = state_;
        state->start_or_run_here();
    }

    /// Runs `task` on the calling thread if it is still queued. Then waits until no other worker runs it.
    /// Returns at once if it was never submitted.
    void finish(const Task& task) {
        if (const std::shared_ptr<Task> queued = state_->dequeue(task)) queued->run();
        cancel_and_wait(task);
    }

    /// Removes `task` from the queue if it has not started. Does not wait.
    void cancel(const Task& task) { static_cast<void>(state_->dequeue(task)); }
    /// Like `cancel`, but also waits until no other worker runs `task`.
    void cancel_and_wait(const Task& task) {
        cancel(task);
        state_->await_workers([&](const Worker& worker) { return worker.current == &task; });
    }

    /// Waits for the tasks that workers are running now, except for one on the calling thread.
    void await_all() {
        const std::uint64_t last = state_->last_started();
        state_->await_workers(
            [&](const Worker& worker) { return worker.current != nullptr && worker.sequence <= last; });
    }

  private:
    struct Worker {
        BackgroundThread thread;
        const Task* current = nullptr;  // the task that is running, or null
        std::uint64_t sequence = 0;     // the value of `started` when `current` began
        bool done = false;              // the thread will touch nothing more
    };

    // Shared with the workers. A worker outlives the executor if its task destroys the executor.
    struct State : std::enable_shared_from_this<State> {
        State(Mode m, std::function<void()> call) : mode{m}, request_worker{std::move(call)} {}

        [[nodiscard]] std::uint64_t last_started() {
            const std::lock_guard lock{mutex};
            return started;
        }
        /// Waits until `matches` is false for every worker except the calling thread.
        template <typename Predicate>
        void await_workers(Predicate matches) {
            std::unique_lock lock{mutex};
            changed.wait(lock, [&] {
                if (matches(stand_in) && stand_in_thread != this_thread()) return false;
                return std::ranges::none_of(workers, [&](const Worker& worker) {
                    return matches(worker) && !worker.thread.is_current();
                });
            });
        }

        /// Returns false if memory runs out.
        [[nodiscard]] bool enqueue(const std::shared_ptr<Task>& task) noexcept {
            const std::lock_guard lock{mutex};
            try {
                queue.push_back(task);
            } catch (...) {
                return false;
            }
            changed.notify_all();
            if (needs_thread()) request_worker();
            return true;
        }

        /// Returns null if `task` is not queued: it has started, or was never submitted.
        [[nodiscard]] std::shared_ptr<Task> dequeue(const Task& task) {
            const std::lock_guard lock{mutex};
            const auto found = std::ranges::find(queue, &task, &std::shared_ptr<Task>::get);
            if (found == queue.end()) return nullptr;
            std::shared_ptr<Task> taken = std::move(*found);
            queue.erase(found);
            return taken;
        }

        void start_or_run_here() noexcept {
            std::unique_lock lock{mutex};
            while (needs_thread() && !start_one() && !queue.empty() && mode == Mode::concurrent) {
                stand_in_thread = this_thread();
                run_task(stand_in, pop(), lock);
            }
        }

        void run(Worker& self) {
            std::unique_lock lock{mutex};
            while (true) {
                changed.wait(lock, [this] { return stopping || !queue.empty() || idle > 1; });
                --idle;
                if (queue.empty()) break;  // the executor is stopping, or another worker stands by
                std::shared_ptr<Task> task = pop();
                if (needs_thread()) request_worker();
                run_task(self, std::move(task), lock);
                ++idle;
            }
            self.done = true;
        }

        /// Runs `task` as `worker`, and releases `lock` meanwhile.
        void run_task(Worker& worker, std::shared_ptr<Task> task, std::unique_lock<std::mutex>& lock) {
            worker.current = task.get();
            worker.sequence = ++started;
            lock.unlock();
            task->run();
            task.reset();  // may be the last owner: destroy the task before waiters are notified
            lock.lock();
            worker.current = nullptr;
            changed.notify_all();
        }

        /// REQUIRES: `mutex` is held, and a task is queued.
        [[nodiscard]] std::shared_ptr<Task> pop() noexcept {
            std::shared_ptr<Task> task = std::move(queue.front());
            queue.pop_front();
            return task;
        }

        /// REQUIRES: `mutex` is held.
        [[nodiscard]] bool needs_thread() const noexcept {
            if (mode == Mode::serial) return workers.empty() && !queue.empty();
            return idle == 0 && (workers.empty() || !queue.empty());
        }

        /// Returns false if no thread can be started. REQUIRES: `mutex` is held.
        [[nodiscard]] bool start_one() noexcept {
            workers.remove_if([](Worker& worker) {
                if (worker.done) worker.thread.join_unless_self();
                return worker.done;
            });
            Worker* worker = nullptr;
            try {
                worker = &workers.emplace_back();
                worker->thread.start([self = shared_from_this(), worker] { self->run(*worker); });
            } catch (...) {
                if (worker != nullptr) workers.pop_back();
                return false;
            }
            ++idle;
            return true;
        }

        const Mode mode;
        const std::function<void()> request_worker;
        std::mutex mutex;
        tasks::Condition changed;
        std::deque<std::shared_ptr<Task>> queue;  // guarded by mutex
        std::list<Worker> workers;                // guarded by mutex until the destructor
        std::uint64_t started = 0;                // tasks started so far; guarded by mutex
        std::size_t idle = 0;                     // workers without a task; guarded by mutex
        bool stopping = false;                    // guarded by mutex

        // The record and the id of a caller that runs tasks because no thread starts. Guarded by mutex.
        Worker stand_in;
        ThreadId stand_in_thread = 0;
    };

    std::shared_ptr<State> state_;
};

}  // namespace kunci::detail::threads
