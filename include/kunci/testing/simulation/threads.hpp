#pragma once

#include <kunci/detail/scheduler.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/testing/simulation/chance.hpp>
#include <kunci/testing/simulation/fiber.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/testing/simulation/trace.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <deque>
#include <exception>
#include <functional>
#include <memory>
#include <stdexcept>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::testing::detail {

/// A pool of stacks that simulations reuse. Otherwise the kernel's work for new stacks would take most of the
/// time that it takes to create a simulation.
class Stacks {
  public:
    [[nodiscard]] Stack take() {
        if (free_.empty()) return {};
        Stack stack = std::move(free_.back());
        free_.pop_back();
        return stack;
    }
    void release(Stack stack) { free_.push_back(std::move(stack)); }

  private:
    std::vector<Stack> free_;
};

/// The threads of all machines in a simulation. A thread runs until it blocks. Then the thread that has been
/// ready longest runs. Computation takes no simulated time.
class Threads final : public kunci::detail::Scheduler {
  public:
    /// The machine that a thread runs on.
    struct Machine {
        std::uint32_t number = 0;
        Duration paused_until{0};
        std::uint64_t random_numbers = 0;  // how many it has drawn
        std::size_t most_owed_releases = 0;
    };
    struct Task {
        Task(Threads& t, Machine& m, std::function<void()> b, Stack s)
            : threads{t}, machine{m}, body{std::move(b)}, stack{std::move(s)}, fiber{stack, &live, this} {}

        Threads& threads;
        Machine& machine;
        std::function<void()> body;
        Stack stack;
        Fiber fiber;
        Thread number = 0;
        const void* condition = nullptr;  // the condition that the thread waits for
        std::uint32_t waits = 0;          // the number of completed waits
        bool asleep = false;
        bool woken = false;  // if true, the next wait returns at once
        bool done = false;
        bool is_user = false;
        bool on_background_thread = false;
    };

    Threads(Timeline& timeline, Chance& chance, Trace& trace, Stacks& stacks)
        : timeline_{timeline}, chance_{chance}, trace_{trace}, stacks_{stacks} {}

    /// Starts a user thread: one that the test starts, not the library. May be called from inside or outside
    /// the simulation.
    void start_user(Machine& machine, std::function<void()> body) {
        ++users_;
        add(machine, std::move(body)).is_user = true;
    }
    /// Returns the number of user threads that have not ended.
    [[nodiscard]] std::size_t users() const { return users_; }
    /// Returns the first exception that escaped any simulated thread, or null.
    [[nodiscard]] std::exception_ptr thrown() const { return thrown_; }

    /// Runs the ready threads until all of them are blocked.
    void run() {
        const Scope scope{*this};
        while (!ready_.empty()) {
            Task& next = *ready_.front();
            ready_.pop_front();
            if (next.machine.paused_until > timeline_.now()) {
                timeline_.plan(next.machine.paused_until, [this, &next] { ready_.push_back(&next); });
            } else {
                resume(next);
            }
        }
    }

    /// Blocks the calling thread until `until`, or until it is woken.
    void sleep_until(Duration until) {
        Task& task = calling_task();
        if (!std::exchange(task.woken, false)) {
            if (until != Duration::max()) {
                timeline_.plan(until, [&task, wait = task.waits] {
                    if (wait == task.waits) task.threads.wake(task);
                });
            }
            suspend(task);
        }
        ++task.waits;
    }
    void wake(Task& task) {
        if (!std::exchange(task.asleep, false)) {
            task.woken = true;
        } else {
            ready_.push_back(&task);
        }
    }

    /// Records that the calling thread returned from a wait without blocking. If that happens too often at
    /// one instant, the thread is spinning, and is forced to sleep.
    void note_spin() {
        constexpr int most = 10'000;
        if (std::exchange(spinning_at_, timeline_.now()) != timeline_.now()) spins_ = 0;
        if (++spins_ < most) return;
        has_spun_ = true;
        sleep_until(timeline_.now() + std::chrono::milliseconds{1});
    }
    /// Returns true if `note_spin` has forced a thread to sleep.
    [[nodiscard]] bool has_spun() const { return has_spun_; }

    /// Returns the running thread, or null if none is running.
    [[nodiscard]] Task* running_task() const { return running_; }
    /// Returns the calling thread. Throws `std::logic_error` if it is not a simulated thread.
    [[nodiscard]] Task& calling_task() const {
        if (running_ != nullptr) return *running_;
        throw std::logic_error("kunci: what belongs to a simulated world is for the threads that run in it");
    }
    [[nodiscard]] std::size_t alive() const {
        return static_cast<std::size_t>(
            std::ranges::count(tasks_, false, [](const auto& task) { return task->done; }));
    }

    // ---- the Scheduler interface --------------------------------------------------------------------------

    [[nodiscard]] Thread start(std::function<void()> body) override {
        return add(running_->machine, std::move(body)).number;
    }
    [[nodiscard]] Thread running() const noexcept override {
        return running_ == nullptr ? 0 : running_->number;
    }
    void join(Thread thread) override {
        const Task& other = *tasks_[thread - 1];
        while (!other.done) wait(&other);
    }
    void wait(const void* condition) override {
        Task& task = calling_task();
        task.condition = condition;
        sleep_until(Duration::max());
        task.condition = nullptr;
    }
    void notify_all(const void* condition) noexcept override {
        for (const auto& task : tasks_) {
            if (task->condition == condition) wake(*task);
        }
    }
    void fill_random(void* bytes, std::size_t size) noexcept override {
        Machine& machine = running_->machine;
        auto* at = static_cast<char*>(bytes);
        while (size > 0) {
            const std::uint64_t number =
                chance_.draw(Chance::join(~std::uint64_t{machine.number}, ++machine.random_numbers));
            const std::size_t part = std::min(size, sizeof number);
            std::memcpy(at, &number, part);
            at += part;
            size -= part;
        }
    }
    void trace_step(std::string_view key, std::string_view verb, std::string_view reason) override {
        trace_.note([&](auto& out) {
            out << "client " << running_->machine.number << "  " << verb << ' ' << key << Trace::before_reason
                << reason;
        });
    }
    void note_owed_releases(std::size_t count) noexcept override {
        std::size_t& most = running_->machine.most_owed_releases;
        most = std::max(most, count);
    }

  private:
    Task& add(Machine& machine, std::function<void()> body) {
        tasks_.push_back(std::make_unique<Task>(*this, machine, std::move(body), stacks_.take()));
        Task& task = *tasks_.back();
        task.number = tasks_.size();
        ready_.push_back(&task);
        return task;
    }

    static void live(void* argument) {
        auto& task = *static_cast<Task*>(argument);
        try {
            task.body();
        } catch (...) {
            if (!task.threads.thrown_) task.threads.thrown_ = std::current_exception();
        }
        task.body = nullptr;
        task.done = true;
        if (task.is_user) --task.threads.users_;
        task.threads.notify_all(&task);
        task.threads.suspend(task);
    }

    void suspend(Task& task) {
        task.asleep = !task.done;
        task.on_background_thread = std::exchange(kunci::detail::threads::on_background_thread, false);
        running_ = nullptr;
        task.fiber.give_way_to(world_);
    }
    void resume(Task& task) {
        running_ = &task;
        kunci::detail::threads::on_background_thread = task.on_background_thread;
        world_.give_way_to(task.fiber);
        if (task.done) stacks_.release(std::move(task.stack));
    }

    Timeline& timeline_;
    Chance& chance_;
    Trace& trace_;
    Stacks& stacks_;
    Fiber world_;  // the fiber that calls run()
    std::vector<std::unique_ptr<Task>> tasks_;
    std::deque<Task*> ready_;
    Task* running_ = nullptr;
    std::size_t users_ = 0;
    Duration spinning_at_{0};
    int spins_ = 0;
    bool has_spun_ = false;
    std::exception_ptr thrown_;
};

}  // namespace kunci::testing::detail
