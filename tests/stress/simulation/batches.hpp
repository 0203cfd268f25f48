#pragma once

#include <kunci/batch_mutex.hpp>

#include "stress/simulation/workload.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <ostream>
#include <system_error>
#include <utility>

namespace kunci::test {

/// The threads of each client but the first share a `BatchMutex`, under random faults. The first client takes guards.
/// Afterwards, the batches keep the lock busy until the first client has had one more turn. The rules:
/// - "entry_after_loss": a thread that has just locked the mutex holds the lock.
/// - "exclusion": nobody enters while another thread holds the lock, or has locked the same mutex.
/// - "order": the threads of a mutex enter in the order of their calls, except by their last try.
/// - "deadline": a wait ends in time.
/// - "served": the first client gets that turn.
class Batches : Workload {
  public:
    Batches(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{without_fencing(std::move(world)), seed, trace}, dice_{seed} {}

    [[nodiscard]] testing::Schedule run() {
        simulation_.client(0).start([this] { take_guards(simulation_.client(0)); });
        for (std::size_t i = 1; i < world().clients; ++i) {
            Process& process = processes_.emplace_back(simulation_.client(i));
            for (std::size_t thread = 0; thread < world().threads; ++thread)
                process.client.start([this, &process] { take_turns(process); });
        }
        run_threads();
        return result();
    }

  private:
    struct Process {
        explicit Process(testing::SimulatedClient& of) : client{of} {}

        testing::SimulatedClient& client;
        std::optional<BatchMutex> mutex;  // only a simulated thread can create it
        bool is_locked = false;
        std::size_t calls = 0;
        std::size_t last_call_served = 0;
    };

    [[nodiscard]] static testing::World without_fencing(testing::World world) {
        world.lock.fencing = false;
        return world;
    }

    [[nodiscard]] Duration ttl() const { return world().lock.ttl.value(); }

    void take_guards(testing::SimulatedClient& client) {
        std::error_code error;
        while (simulation_.is_rough()) {
            client.sleep(dice_.between(Duration::zero(), ttl()));
            if (const auto guard = client.locks().lock(name, world().lock, error)) work(client, *guard);
        }
        client.sleep(5 * ttl());  // the last faults end
        LockOptions patient = world().lock;
        patient.wait_timeout = 10 * ttl();
        require(client.locks().lock(name, patient, error).was_free(), "served",
                "a guard gets no turn beside batches");
        is_over_ = true;
    }

    void take_turns(Process& process) {
        if (!process.mutex) process.mutex.emplace(process.client.locks(), name, world().lock);
        while (!is_over_) {
            if (simulation_.is_rough() && dice_.one_in(3))
                process.client.sleep(dice_.between(Duration::zero(), ttl()));
            if (!lock(process)) {
                process.client.sleep(std::chrono::milliseconds{10});
                continue;
            }
            require(process.mutex->held(), "entry_after_loss", "a thread has entered without the lock");
            require(!std::exchange(process.is_locked, true), "exclusion",
                    "two threads have locked one mutex");
            work(process.client, *process.mutex);
            process.is_locked = false;
            process.mutex->unlock();
        }
    }

    /// With all three lengths of a wait: none, short and that of the options.
    [[nodiscard]] bool lock(Process& process) {
        const std::size_t call = ++process.calls;
        const TimePoint begun = process.client.clock().now();
        const Duration usual_wait = world().lock.wait_timeout.value();
        const bool is_usual = !simulation_.is_rough() || !dice_.one_in(4);
        const Duration wait = is_usual ? usual_wait : dice_.between(-usual_wait / 8, usual_wait / 2);
        bool has_entered = is_usual;
        try {
            if (is_usual) {
                process.mutex->lock();
            } else {
                has_entered = process.mutex->try_lock_for(wait);
            }
        } catch (const Error& error) {
            ++(error.code() == Errc::lock_held ? experience_.busy : experience_.failed);
            has_entered = false;
        }
        const Duration took = process.client.clock().now() - begun;
        // Only then, because a pause of the client prolongs any call.
        if (simulation_.now() - took > world().duration + 5 * ttl())
            require(took < wait + std::chrono::milliseconds{500}, "deadline",
                    "a wait has taken " + in_words(took));
        if (has_entered && took < wait)
            require(std::exchange(process.last_call_served, call) < call, "order",
                    "a thread has passed another");
        return has_entered;
    }

    /// `holder` is a guard or a mutex. A loss is final, so a lock that is held at the end was held all along.
    void work(testing::SimulatedClient& client, const auto& holder) {
        const std::size_t entry = ++experience_.acquired;
        client.sleep(dice_.between(std::chrono::milliseconds{1}, std::chrono::milliseconds{30}));
        if (simulation_.is_rough() && dice_.one_in(50)) client.pause(dice_.between(ttl() / 2, 2 * ttl()));
        if (!holder.held()) ++experience_.lost;
        require(!holder.held() || experience_.acquired == entry, "exclusion",
                "two threads have held the lock");
    }

    Dice dice_;
    std::deque<Process> processes_;
    bool is_over_ = false;
};

}  // namespace kunci::test
