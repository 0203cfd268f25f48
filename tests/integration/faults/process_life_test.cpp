// What becomes of locks when processes fork, exit, are signalled or run out of descriptors.
#include "support/actor.hpp"
#include "support/connections_received.hpp"
#include "support/descriptor_exhaustion.hpp"
#include "support/locks_on_redis.hpp"
#include "support/monitor.hpp"
#include "support/process_facts.hpp"
#include "support/recording_observer.hpp"
#include "support/signal_storm.hpp"
#include "support/wall_clock.hpp"

#include <dirent.h>
#include <gtest/gtest.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <stdexcept>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

// ---- ending ----

// laravel/framework#31166
TEST(ProcessLife, holders_that_are_killed_while_they_acquire_leave_no_key_without_expiry) {
    const RedisServer server;
    constexpr auto ttl = 300ms;
    std::mt19937 random{1};
    std::jthread watcher{[&](const std::stop_token& stop) {
        RawClient control = server.control();
        while (!stop.stop_requested()) {
            EXPECT_NE(control.command({"PTTL", "lock:busy0"}).integer(), -1);
        }
    }};
    for (int i = 0; i < 5; ++i) {
        Actor holder{server.url()};
        ASSERT_EQ(holder.ask("busy 1"), "busy");  // acquires and releases without end
        ASSERT_TRUE(poll_until([&] { return server.cli({"EXISTS", "lock:busy0"}) == "1"; }, 10s));
        let_pass(std::chrono::milliseconds{random() % 20});
        holder.kill();
        ASSERT_TRUE(gone(server, "lock:busy0", ttl + slack));
    }
    Actor holder{server.url()};
    ASSERT_EQ(holder.ask("lock k " + std::to_string(ttl.count()) + " 10000"), "locked");
    holder.kill();
    EXPECT_TRUE(gone(server, "lock:k", ttl + slack));
}

// brainix/pottery#274
TEST(ProcessLife, exit_releases_what_a_guard_of_static_storage_duration_holds) {
    const RedisServer server;
    for (const auto* how : {"exit", "exit-elsewhere"}) {
        Actor actor{server.url()};
        ASSERT_EQ(actor.ask("static-lock k 60000"), "locked");
        const auto took = time_of([&] {
            actor.tell(how);
            EXPECT_EQ(actor.wait_for_exit(10s), 0) << how;
        });
        EXPECT_LT(took, 1s + slack);
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0") << how;
    }
}

// brainix/pottery#274
TEST(ProcessLife, exit_and_abort_leave_what_other_guards_hold_to_its_ttl) {
    const RedisServer server;
    for (const auto* how : {"exit", "exit-elsewhere", "abort"}) {
        Actor actor{server.url()};
        ASSERT_EQ(actor.ask("lock k 600 10000"), "locked");
        ASSERT_EQ(actor.ask("busy 3"), "busy");
        actor.tell(how);
        EXPECT_TRUE(actor.wait_for_exit(1s + slack)) << how;
        EXPECT_TRUE(gone(server, "lock:k", 600ms + slack)) << how;
    }
}

TEST(ProcessLife, holder_whose_machine_was_suspended_beyond_the_ttl_knows_of_its_loss) {
    const RedisServer server;
    WallClock clock;
    Actor holder{server.url(), clock.environment()};
    ASSERT_EQ(holder.ask("lock k 600000 10000"), "locked");
    EXPECT_EQ(holder.ask("held k"), "yes");
    clock.suspend_for(1h);
    ASSERT_EQ(holder.ask("held k"), "no");
    EXPECT_TRUE(poll_until([&] { return holder.ask("lost k") == "1"; }, 10s));
}

// ---- fork ----

// phpredis/phpredis#1642
TEST(ProcessLife, forked_children_have_locks_of_their_own_and_leave_the_parents_alone) {
    const RedisServer server;
    Actor parent{server.url()};
    ASSERT_EQ(parent.ask("lock k 2000 10000"), "locked");
    ASSERT_EQ(parent.ask("lock unrefreshed 60000 0 0"), "locked");
    const auto token = parent.ask("token k");
    Monitor monitor{server};
    // Not counted by their addresses: the kernel may give a later child the port of an earlier child.
    RawClient control = server.control();
    const long before = connections_received(control);
    for (int round = 0; round < 5; ++round) EXPECT_EQ(parent.ask("fork 4 child 200"), "children ok");
    EXPECT_EQ(connections_received(control) - before, 5 * 4) << "each child made one connection of its own";
    let_pass(2s);  // until it is certainly refreshed
    EXPECT_EQ(parent.ask("held k"), "yes");
    EXPECT_EQ(parent.ask("lost k"), "0");
    EXPECT_EQ(to_text(server.command({"GET", "lock:k"})), token);

    std::map<std::string, std::set<std::string>> clients_of;
    std::set<std::string> tokens;
    std::size_t sets = 0;
    for (const auto& command : monitor.stop_with_clients()) {
        const auto& words = command.arguments;
        if (words[0] == "SET") {
            ++sets;
            EXPECT_TRUE(tokens.insert(words[2]).second) << "a token twice";
        }
        for (const auto& word : words) {
            if (word == token) clients_of["parent"].insert(command.client);
            if (word.starts_with("lock:child")) clients_of["children"].insert(command.client);
        }
    }
    EXPECT_EQ(sets, 5U * 4 * 200);
    ASSERT_EQ(clients_of["parent"].size(), 1U) << "only the parent refreshed its lock";
    EXPECT_FALSE(clients_of["children"].contains(*clients_of["parent"].begin()));
    EXPECT_EQ(parent.ask("release k"), "true");
    EXPECT_EQ(parent.ask("release unrefreshed"), "true");
}

#if KUNCI_TEST_CAN_FORK_AMONG_THREADS()
// phpredis/phpredis#1642
TEST(ProcessLife, fork_in_the_middle_of_other_threads_commands_harms_neither_side) {
    const RedisServer server;
    Actor parent{server.url()};
    ASSERT_EQ(parent.ask("lock k 2000 10000"), "locked");
    ASSERT_EQ(parent.ask("busy 4"), "busy");
    for (int round = 0; round < 20; ++round) ASSERT_EQ(parent.ask("fork 2 child 20"), "children ok");
    EXPECT_EQ(parent.ask("held k"), "yes");
    EXPECT_EQ(parent.ask("release k"), "true");
}
#endif

// ---- signals ----

// redis/hiredis#99
TEST(ProcessLife, storm_of_signals_interrupts_no_command_and_no_wait) {
    const RedisServer server;
    auto locks = client(server);
    server.command({"SET", "lock:taken", "stranger", "PX", "60000"});
    warm_up(locks);
    Monitor monitor{server};
    constexpr std::size_t cycles = 2000;
    {
        const SignalStorm storm;
        for (std::size_t i = 0; i < cycles; ++i) {
            auto guard = locks.lock("k", {.ttl = 30s});
            ASSERT_TRUE(guard.release());
        }
        const auto took =
            time_of([&] { EXPECT_FALSE(locks.try_lock("taken", {.wait_timeout = 1s}).was_free()); });
        EXPECT_GE(took, 1s);
        EXPECT_LT(took, 1s + slack);
        EXPECT_GT(SignalStorm::count(), 100);
    }
    std::set<std::string> tokens;
    std::size_t releases = 0;
    for (const auto& words : monitor.stop()) {
        if (words[0] == "SET" && words[1] == "lock:k") {
            EXPECT_TRUE(tokens.insert(words[2]).second) << "sent twice";
        } else if (words[0] == "EVALSHA" && words[3] == "lock:k") {
            ++releases;
        }
    }
    EXPECT_EQ(tokens.size(), cycles);
    EXPECT_EQ(releases, cycles);
}

/// The signals that a thread of this process blocks, as bits from that of signal 1; 0 if it has ended.
std::uint64_t blocked_signals(pid_t thread) {
    std::ifstream status{"/proc/self/task/" + std::to_string(thread) + "/status"};
    constexpr std::string_view name = "SigBlk:";
    for (std::string line; std::getline(status, line);) {
        if (line.starts_with(name)) return std::stoull(line.substr(name.size()), nullptr, 16);
    }
    return 0;
}

// redis/hiredis#99
TEST(ProcessLife, signal_handlers_of_the_program_never_run_on_its_threads) {
    const RedisServer server;
    const auto before = sleeps_of_threads();
    auto locks = client(server);
    const auto guard = locks.lock("k", {.ttl = 300ms, .wait_timeout = 10s});
    const auto blocks = [](pid_t thread, int signal) {
        return (blocked_signals(thread) >> static_cast<unsigned>(signal - 1) & 1U) != 0;
    };
    for (const auto& each : sleeps_of_threads()) {
        const pid_t thread = each.first;
        if (before.contains(thread)) continue;
        EXPECT_TRUE(blocks(thread, SIGUSR1)) << thread;
        // While it is being started, it blocks all of them.
        EXPECT_TRUE(poll_until([&] { return !blocks(thread, SIGSEGV); }, 10s))
            << "the program's crash handler would not hear of a fault in its observer";
    }
}

// ---- cancelled threads ----

// The sanitizers do not know of cancelled threads: one loses sight of what they lock, the other of their stacks.
// Other C and C++ libraries do not unwind them: see os/cancellation.hpp.
#if defined(__GLIBC__) && defined(__GLIBCXX__) && !defined(__SANITIZE_THREAD__) && \
    !defined(__SANITIZE_ADDRESS__)

/// Runs `body` on a thread that is cancelled once `ready` says so; it must unwind.
void cancel_when(const std::function<bool()>& ready, const std::function<void()>& body) {
    struct Unwound {
        std::atomic<bool>& flag;
        ~Unwound() { flag = true; }
    };
    std::atomic<bool> unwound = false;
    std::atomic<bool> went_through = false;
    std::thread thread{[&] {
        const Unwound mark{unwound};
        body();
        went_through = true;
    }};
    EXPECT_TRUE(poll_until(ready, 10s));
    ::pthread_cancel(thread.native_handle());
    thread.join();
    EXPECT_TRUE(unwound);
    EXPECT_FALSE(went_through);
}

// aristocratos/btop#1746
TEST(ProcessLife, thread_that_is_cancelled_in_a_wait_or_while_it_holds_a_lock_unwinds_and_leaves_nothing) {
    const RedisServer server;
    RecordingObserver observer;
    auto locks = client(server, {.observer = &observer});
    auto taken = locks.acquire("k", {.ttl = 60s});
    cancel_when([&] { return observer.count(Event::Kind::waiting) == 1; },
                [&] { const auto guard = locks.lock("k", {.wait_timeout = 60s}); });
    EXPECT_TRUE(locks.release(taken));

    std::atomic<bool> working = false;
    cancel_when([&] { return working.load(); },
                [&] {
                    const auto guard = locks.lock("k", {.ttl = 60s});
                    working = true;
                    while (true) ::pause();
                });
    EXPECT_EQ(server.command({"EXISTS", "lock:k"}).integer(), 0);
}

// aristocratos/btop#1746
TEST(ProcessLife, thread_that_is_cancelled_while_it_looks_for_others_too_leaves_that_to_the_next) {
    const RedisServer server;
    RecordingObserver observer;
    auto locks = client(server, {.observer = &observer});
    server.command({"SET", "lock:k", "stranger"});
    std::jthread next;
    cancel_when(
        [&] {
            if (observer.count(Event::Kind::waiting) == 1 && !next.joinable()) {
                next =
                    std::jthread{[&] { EXPECT_TRUE(locks.try_lock("k", {.wait_timeout = 20s}).was_free()); }};
            }
            return observer.count(Event::Kind::waiting) == 2;
        },
        [&] { const auto guard = locks.lock("k", {.wait_timeout = 60s}); });
    server.command({"DEL", "lock:k"});
}

// aristocratos/btop#1746
TEST(ProcessLife, thread_that_is_cancelled_in_a_command_unwinds_and_leaves_nothing) {
    RedisServer server;
    auto locks = client(server, {.operation_timeout = 10s});
    warm_up(locks);
    std::atomic<pid_t> asking = 0;
    server.pause();
    cancel_when([&] { return asking != 0 && sleeps(asking); },
                [&] {
                    asking = ::gettid();
                    const auto guard = locks.lock("k", {.ttl = 60s});
                });
    server.resume();
    EXPECT_TRUE(gone(server, "lock:k", 10s));
    EXPECT_TRUE(locks.try_lock("k").was_free());
}

/// Cancels a thread while `release` waits for a server that stands still.
void cancel_in_release(const std::function<void()>& release) {
    std::atomic<pid_t> asking = 0;
    cancel_when([&] { return asking != 0 && sleeps(asking); },
                [&] {
                    asking = ::gettid();
                    release();
                });
}

TEST(ProcessLife, thread_that_is_cancelled_in_a_release_leaves_that_to_the_background) {
    RedisServer server;
    auto locks = client(server, {.operation_timeout = 10s});
    auto token = locks.acquire("k", {.ttl = 60s});
    server.command(
        {"SCRIPT", "FLUSH"});  // so the first attempt fails, and only the background can release it
    server.pause();
    cancel_in_release([&] { static_cast<void>(locks.release(token)); });
    server.resume();
    EXPECT_TRUE(gone(server, "lock:k", 10s));
}

TEST(ProcessLife, thread_that_is_cancelled_while_it_releases_a_redlock_in_a_catch_block_unwinds) {
    std::array<RedisServer, 3> servers;
    std::vector<HiredisConnection> connections;
    for (const RedisServer& each : servers) connections.emplace_back(each.url());
    Redlock locks{std::move(connections), {.operation_timeout = 10s}};
    auto token = locks.acquire("k", {.ttl = 60s, .wait_timeout = 10s});
    for (RedisServer& each : servers) each.pause();
    cancel_in_release([&] {
        try {
            throw std::runtime_error("the work has failed");
        } catch (const std::runtime_error&) {
            static_cast<void>(locks.release(token));
        }
    });
    for (RedisServer& each : servers) each.resume();
    for (const RedisServer& each : servers) EXPECT_TRUE(gone(each, "lock:k", 10s));
}

/// After a time that is too short to sleep for.
void cancel_somewhere(std::thread& thread, std::minstd_rand& random) {
    for (auto spins = random() % 200'000; spins > 0; --spins) {
        std::atomic_signal_fence(std::memory_order_seq_cst);
    }
    ::pthread_cancel(thread.native_handle());
}

// aristocratos/btop#1746
TEST(ProcessLife, threads_that_are_cancelled_anywhere_never_end_the_process) {
    const RedisServer server;
    auto locks = client(server);
    std::minstd_rand random{1};
    for (int round = 0; round < 300; ++round) {
        std::vector<std::thread> threads;
        std::atomic<int> working = 0;
        for (int i = 0; i < 3; ++i) {
            threads.emplace_back([&locks, &working, key = std::to_string(i)] {
                ++working;
                while (true) {
                    const auto guard =
                        locks.lock(key, {.ttl = 60s, .wait_timeout = 10s, .auto_refresh = false});
                    static_cast<void>(locks.refresh(guard.token(), 60s));
                }
            });
        }
        while (working < 3) std::this_thread::yield();
        for (auto& thread : threads) {
            cancel_somewhere(thread, random);
        }
        for (auto& thread : threads) thread.join();
    }
    for (const char* key : {"0", "1", "2"}) {
        EXPECT_TRUE(gone(server, "lock:" + std::string{key}, 10s)) << key;
    }
}

// aristocratos/btop#1746
TEST(ProcessLife, threads_that_are_cancelled_with_many_commands_under_way_leave_the_connection_to_others) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    HiredisConnection second{server.url()};
    std::minstd_rand random{1};
    for (int round = 0; round < 300; ++round) {
        std::atomic<bool> working = false;
        std::thread thread{[&] {
            HiredisConnection::Calls calls;
            working = true;
            for (std::uint64_t tag = 0;; ++tag) {
                calls.submit(connection, Command{"PING"}, within(10s), tag);
                calls.submit(second, Command{"PING"}, within(10s), tag);
                if (tag % 3 == 0) static_cast<void>(calls.next(within(10s)));
                if (tag % 64 == 63) {
                    while (calls.next(within(10s))) {
                    }
                }
            }
        }};
        while (!working) std::this_thread::yield();
        cancel_somewhere(thread, random);
        const Outcome outcome = connection.execute(Command{"PING"}, within(10s));
        EXPECT_TRUE(outcome.has_reply()) << outcome.fault().message;
        thread.join();
    }
}

#endif

// redis/hiredis#432
TEST(ProcessLife, death_of_the_server_raises_no_sigpipe) {
    RedisServer server;
    struct sigaction before{};
    ::sigaction(SIGPIPE, nullptr, &before);
    ASSERT_EQ(before.sa_handler, SIG_DFL) << "otherwise this test proves nothing";
    auto locks = client(server);
    auto guard = locks.lock("k", {.ttl = 10s});
    server.kill();
    server.restart();
    std::error_code error;
    static_cast<void>(guard.release(error));  // whichever; what counts is that this process lives
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
    struct sigaction after{};
    ::sigaction(SIGPIPE, nullptr, &after);
    EXPECT_EQ(after.sa_handler, SIG_DFL);
}

// ---- descriptors ----

TEST(ProcessLife, descriptors_beyond_1023_are_as_good_as_any) {
    const RedisServer server;
    const ManyDescriptors many{1500};
    ASSERT_EQ(many.count(), 1500U);
    auto locks = client(server);
    auto guard = locks.lock("k");
    const TimePoint first_end = guard.valid_until();
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() > first_end; }, 20s));
    EXPECT_TRUE(guard.release());
}

#if KUNCI_TEST_DESCRIPTORS_CAN_RUN_OUT()
TEST(ProcessLife, exhausted_descriptors_are_named_waited_out_and_lose_no_held_lock) {
    const RedisServer server;
    auto connected = client(server);
    auto unconnected = client(server);
    auto guard = connected.lock("k", {.ttl = 3s});
    std::optional<NoDescriptorsLeft> none;
    none.emplace();
    std::error_code error;
    EXPECT_FALSE(unconnected.try_lock("other", {}, error).was_free());
    EXPECT_EQ(error, make_error_code(Errc::no_descriptors)) << error.message();
    let_pass(3100ms);
    EXPECT_TRUE(guard.held()) << "its connection is there already";
    std::jthread relief{[&] {
        let_pass(200ms);
        none.reset();
    }};
    EXPECT_TRUE(unconnected.lock("other", {.wait_timeout = 5s}).held());
    EXPECT_TRUE(guard.release());
}
#endif

/// The targets of the links in /proc/<pid>/fd: what a process has open.
std::vector<std::string> open_files_of(pid_t pid) {
    std::vector<std::string> found;
    std::error_code ignored;
    for (const auto& entry :
         std::filesystem::directory_iterator{"/proc/" + std::to_string(pid) + "/fd", ignored}) {
        found.push_back(std::filesystem::read_symlink(entry.path(), ignored));
    }
    return found;
}

TEST(ProcessLife, programs_that_are_started_meanwhile_inherit_no_connection) {
    const RedisServer server;
    std::jthread connects{[&](const std::stop_token& stop) {
        while (!stop.stop_requested()) {
            auto locks = client(server);
            EXPECT_TRUE(locks.try_lock("k", {.wait_timeout = 5s}).was_free());
        }
    }};
    for (int i = 0; i < 50; ++i) {
        // Not by the bench, which closes everything: as any program might, by fork and exec.
        const char* argv[] = {"sleep", "60", nullptr};
        pid_t child = 0;
        ASSERT_EQ(::posix_spawnp(&child, argv[0], nullptr, nullptr, const_cast<char**>(argv), environ), 0);
        const auto executes = [child] {
            std::error_code ignored;
            const auto exe =
                std::filesystem::read_symlink("/proc/" + std::to_string(child) + "/exe", ignored);
            return exe.filename() == "sleep" || exe.filename() == "coreutils";
        };
        EXPECT_TRUE(poll_until(executes, 5s));
        for (const auto& file : open_files_of(child)) EXPECT_FALSE(file.starts_with("socket:")) << file;
        ::kill(child, SIGKILL);
        ::waitpid(child, nullptr, 0);
    }
}

}  // namespace
}  // namespace kunci::test
