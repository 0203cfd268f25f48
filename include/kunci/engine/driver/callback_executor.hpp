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

        virtual void tell() noexcept = 0;
    };

    enum class Urgency {
        /// Each as soon as it is known, however long the callbacks of others take: one thread stands ready, and while it is
        /// busy and more is to be told, there are others.
        at_once,
        /// One after the other, on one thread that the first one starts.
        in_turn,
    };

    /// `call_for_more`: has `start_wanted()` called soon, by a thread that has time for that. It must not throw, nor do so
    /// itself.
    CallbackExecutor(Urgency urgency, std::function<void()> call_for_more)
        : state_{std::make_shared<State>(urgency, std::move(call_for_more))} {}
    CallbackExecutor(const CallbackExecutor&) = delete;
    CallbackExecutor& operator=(const CallbackExecutor&) = delete;
    /// REQUIRES: everything has been told, except by the calling thread.
    ~CallbackExecutor() {
        {
            const std::lock_guard lock{state_->mutex};
            state_->stopping = true;
        }
        state_->changed.notify_all();
        for (Worker& worker : state_->executor) worker.thread.join_unless_self();
    }

    /// Has `news` told, without waiting for that. For want of memory it is told here if it is urgent; or else never, and this
    /// returns false.
    bool tell(const std::shared_ptr<Task>& news) noexcept {
        if (state_->take(news)) return true;
        if (state_->urgency == Urgency::in_turn) return false;
        news->tell();
        return true;
    }

    /// Starts a thread if none is ready for what there is to tell. If there can be none, tells here what is urgent; this may be
    /// gone then.
    void start_wanted() noexcept {
        const std::shared_ptr<State> state = state_;
        while (const std::shared_ptr<Task> news = state->start_or_take_out()) news->tell();
    }

    /// Returns when `news` has been told, if it ever was to be; unless it is being told by the calling thread. If nobody
    /// has begun, that does it.
    void settle(const Task& news) {
        if (const std::shared_ptr<Task> mine = state_->take_out(news)) mine->tell();
        forget(news);
    }

    /// Unless somebody has begun to tell `news`, nobody will. Does not wait.
    void let_go(const Task& news) { static_cast<void>(state_->take_out(news)); }
    /// The same, but returns when nobody is telling it, except the calling thread.
    void forget(const Task& news) {
        let_go(news);
        state_->await_workers([&](const Worker& worker) { return worker.telling == &news; });
    }

    /// Returns when all has been told that is being told now, except by the calling thread.
    void await_all() {
        const std::uint64_t last = state_->last_told();
        state_->await_workers(
            [&](const Worker& worker) { return worker.telling != nullptr && worker.number <= last; });
    }

  private:
    struct Worker {
        BackgroundThread thread;
        const Task* telling = nullptr;
        std::uint64_t number = 0;  // of what it tells, in the order in which that was begun
        bool done = false;         // its thread will touch nothing any more
    };

    // Shared with the threads, one of which may outlive the object when that is destroyed on it.
    struct State : std::enable_shared_from_this<State> {
        State(Urgency u, std::function<void()> call) : urgency{u}, call_for_more{std::move(call)} {}

        [[nodiscard]] std::uint64_t last_told() {
            const std::lock_guard lock{mutex};
            return told;
        }
        /// Returns when no other thread is one that `concerns` us.
        template <typename Concerns>
        void await_workers(Concerns concerns) {
            std::unique_lock lock{mutex};
            changed.wait(lock, [&] {
                return std::ranges::none_of(executor, [&](const Worker& worker) {
                    return concerns(worker) && !worker.thread.is_current();
                });
            });
        }

        /// Returns false if there is no memory.
        [[nodiscard]] bool take(const std::shared_ptr<Task>& news) noexcept {
            const std::lock_guard lock{mutex};
            try {
                waiting.push_back(news);
            } catch (...) {
                return false;
            }
            changed.notify_all();
            if (needs_thread()) call_for_more();
            return true;
        }

        /// Null if somebody has begun to tell it, or nobody has to.
        [[nodiscard]] std::shared_ptr<Task> take_out(const Task& news) {
            const std::lock_guard lock{mutex};
            const auto found = std::ranges::find(waiting, &news, &std::shared_ptr<Task>::get);
            if (found == waiting.end()) return nullptr;
            std::shared_ptr<Task> taken = std::move(*found);
            waiting.erase(found);
            return taken;
        }

        /// Returns what the calling thread must tell, since there can be no other.
        [[nodiscard]] std::shared_ptr<Task> start_or_take_out() noexcept {
            const std::lock_guard lock{mutex};
            if (!needs_thread() || start_one()) return nullptr;
            if (waiting.empty() || urgency == Urgency::in_turn) return nullptr;
            std::shared_ptr<Task> taken = std::move(waiting.front());
            waiting.pop_front();
            return taken;
        }

        void run(Worker& self) {
            std::unique_lock lock{mutex};
            while (true) {
                changed.wait(lock, [this] { return stopping || !waiting.empty() || ready > 1; });
                --ready;
                if (waiting.empty()) break;  // it ends, or another one stands ready
                std::shared_ptr<Task> news = std::move(waiting.front());
                waiting.pop_front();
                if (needs_thread()) call_for_more();
                self.telling = news.get();
                self.number = ++told;
                lock.unlock();
                news->tell();
                news.reset();  // perhaps the last owner: before anybody is told that it is over
                lock.lock();
                self.telling = nullptr;
                ++ready;
                changed.notify_all();
            }
            self.done = true;
        }

        /// With mutex held.
        [[nodiscard]] bool needs_thread() const noexcept {
            if (urgency == Urgency::in_turn) return executor.empty() && !waiting.empty();
            return ready == 0 && (executor.empty() || !waiting.empty());
        }

        /// With mutex held. Returns false if there can be no further thread.
        [[nodiscard]] bool start_one() noexcept {
            executor.remove_if([](Worker& worker) {
                if (worker.done) worker.thread.join_unless_self();
                return worker.done;
            });
            Worker* worker = nullptr;
            try {
                worker = &executor.emplace_back();
                worker->thread.start([self = shared_from_this(), worker] { self->run(*worker); });
            } catch (...) {
                if (worker != nullptr) executor.pop_back();
                return false;
            }
            ++ready;
            return true;
        }

        const Urgency urgency;
        const std::function<void()> call_for_more;
        std::mutex mutex;
        Condition changed;
        std::deque<std::shared_ptr<Task>> waiting;  // guarded by mutex
        std::list<Worker> executor;                 // guarded by mutex until the destructor
        std::uint64_t told = 0;                     // begun so far; guarded by mutex
        std::size_t ready = 0;                      // tellers that are not telling; guarded by mutex
        bool stopping = false;                      // guarded by mutex
    };

    std::shared_ptr<State> state_;
};

}  // namespace kunci::driver
