#pragma once

#include <kunci/engine/driver/background_thread.hpp>
#include <kunci/engine/driver/condition.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <utility>

namespace kunci::driver {

/// Runs the application's callbacks on threads that are there for nothing else. Thread-safe.
class CallbackExecutor {
  public:
    /// Something to tell, once for each time that it is handed in.
    class Task {
      public:
        Task() = default;
        Task(const Task&) = delete;
        Task& operator=(const Task&) = delete;
        virtual ~Task() = default;

        virtual void run() noexcept = 0;
    };

    enum class Mode {
        /// Each as soon as it is known, however long the callbacks of others take: one thread stands ready, and while it is
        /// busy and more is to be told, there are others.
        concurrent,
        /// One after the other, on one thread that the first one starts.
        serial,
    };

    /// `call_for_more`: has `start_wanted()` called soon, by a thread that has time for that. It must not throw, nor do so
    /// itself.
    CallbackExecutor(Mode mode, std::function<void()> request_worker)
        : state_{std::make_shared<State>(mode, std::move(request_worker))} {}
    CallbackExecutor(const CallbackExecutor&) = delete;
    CallbackExecutor& operator=(const CallbackExecutor&) = delete;
    /// REQUIRES: everything has been told, except by the calling thread.
    ~CallbackExecutor() {
        {
            const std::lock_guard lock{state_->mutex};
            state_->stopping = true;
        }
        state_->changed.notify_all();
        for (Worker& worker : state_->workers) worker.thread.join_unless_self();
    }

    /// Has `news` told, without waiting for that. For want of memory it is told here if it is urgent; or else never, and this
    /// returns false.
    bool submit(const std::shared_ptr<Task>& task) noexcept {
        if (state_->enqueue(task)) return true;
        if (state_->mode == Mode::serial) return false;
        task->run();
        return true;
    }

    /// Starts a thread if none is ready for what there is to tell. If there can be none, tells here what is urgent; this may be
    /// gone then.
    void start_worker_if_needed() noexcept {
        const std::shared_ptr<State> state = state_;
        while (const std::shared_ptr<Task> task = state->start_or_dequeue()) task->run();
    }

    /// Returns when `news` has been told, if it ever was to be; unless it is being told by the calling thread. If nobody
    /// has begun, that does it.
    void finish(const Task& task) {
        if (const std::shared_ptr<Task> queued = state_->dequeue(task)) queued->run();
        cancel_and_wait(task);
    }

    /// Unless somebody has begun to tell `news`, nobody will. Does not wait.
    void cancel(const Task& task) { static_cast<void>(state_->dequeue(task)); }
    /// The same, but returns when nobody is telling it, except the calling thread.
    void cancel_and_wait(const Task& task) {
        cancel(task);
        state_->await_workers([&](const Worker& worker) { return worker.current == &task; });
    }

    /// Returns when all has been told that is being told now, except by the calling thread.
    void await_all() {
        const std::uint64_t last = state_->last_started();
        state_->await_workers(
            [&](const Worker& worker) { return worker.current != nullptr && worker.sequence <= last; });
    }

  private:
    struct Worker {
        BackgroundThread thread;
        const Task* current = nullptr;
        std::uint64_t sequence = 0;  // of what it tells, in the order in which that was begun
        bool done = false;           // its thread will touch nothing any more
    };

    // Shared with the threads, one of which may outlive the object when that is destroyed on it.
    struct State : std::enable_shared_from_this<State> {
        State(Mode m, std::function<void()> call) : mode{m}, request_worker{std::move(call)} {}

        [[nodiscard]] std::uint64_t last_started() {
            const std::lock_guard lock{mutex};
            return started;
        }
        /// Returns when no other thread is one that `concerns` us.
        template <typename Predicate>
        void await_workers(Predicate matches) {
            std::unique_lock lock{mutex};
            changed.wait(lock, [&] {
                return std::ranges::none_of(workers, [&](const Worker& worker) {
                    return matches(worker) && !worker.thread.is_current();
                });
            });
        }

        /// Returns false if there is no memory.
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

        /// Null if somebody has begun to tell it, or nobody has to.
        [[nodiscard]] std::shared_ptr<Task> dequeue(const Task& task) {
            const std::lock_guard lock{mutex};
            const auto found = std::ranges::find(queue, &task, &std::shared_ptr<Task>::get);
            if (found == queue.end()) return nullptr;
            std::shared_ptr<Task> taken = std::move(*found);
            queue.erase(found);
            return taken;
        }

        /// Returns what the calling thread must tell, since there can be no other.
        [[nodiscard]] std::shared_ptr<Task> start_or_dequeue() noexcept {
            const std::lock_guard lock{mutex};
            if (!needs_thread() || start_one()) return nullptr;
            if (queue.empty() || mode == Mode::serial) return nullptr;
            std::shared_ptr<Task> taken = std::move(queue.front());
            queue.pop_front();
            return taken;
        }

        void run(Worker& self) {
            std::unique_lock lock{mutex};
            while (true) {
                changed.wait(lock, [this] { return stopping || !queue.empty() || idle > 1; });
                --idle;
                if (queue.empty()) break;  // it ends, or another one stands ready
                std::shared_ptr<Task> task = std::move(queue.front());
                queue.pop_front();
                if (needs_thread()) request_worker();
                self.current = task.get();
                self.sequence = ++started;
                lock.unlock();
                task->run();
                task.reset();  // perhaps the last owner: before anybody is told that it is over
                lock.lock();
                self.current = nullptr;
                ++idle;
                changed.notify_all();
            }
            self.done = true;
        }

        /// With mutex held.
        [[nodiscard]] bool needs_thread() const noexcept {
            if (mode == Mode::serial) return workers.empty() && !queue.empty();
            return idle == 0 && (workers.empty() || !queue.empty());
        }

        /// With mutex held. Returns false if there can be no further thread.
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
        Condition changed;
        std::deque<std::shared_ptr<Task>> queue;  // guarded by mutex
        std::list<Worker> workers;                // guarded by mutex until the destructor
        std::uint64_t started = 0;                // begun so far; guarded by mutex
        std::size_t idle = 0;                     // tellers that are not telling; guarded by mutex
        bool stopping = false;                    // guarded by mutex
    };

    std::shared_ptr<State> state_;
};

}  // namespace kunci::driver
