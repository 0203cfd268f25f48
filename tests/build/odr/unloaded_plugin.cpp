// A plug-in whose threads outlive its calls. It has only the parts of kunci that detach a thread, so it builds quickly.

#include <kunci/detail/detach_thread.hpp>
#include <kunci/engine/redis/net/resolver.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/time.hpp>
#include <kunci/url/redis_url.hpp>

#include <unistd.h>

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <functional>
#include <future>
#include <memory>
#include <stop_token>
#include <string>
#include <thread>

namespace {

using namespace std::chrono_literals;
namespace redis = kunci::detail::redis;

void await_end_of(int pipe) {
    for (char byte = 0; ::read(pipe, &byte, 1) != 0;) {
    }
}

/// A look-up in the background can be stopped. That of a plain call has only its deadline.
enum class Kind { background, plain };

/// Returns whether a look-up that calls `meanwhile` has ended within `time`.
bool look_up(Kind kind, kunci::Duration time, const std::function<void()>& meanwhile) {
    const kunci::detail::LoadedCodeKeeper keeper;  // as in a client
    redis::Resolver resolver{kunci::parse_redis_url("redis://redis.test"),
                             [meanwhile](const std::string& /*host*/, std::uint16_t port) {
                                 meanwhile();
                                 return redis::get_addresses("127.0.0.1", port, AI_NUMERICHOST);
                             }};
    const std::stop_source source;
    const std::stop_token stop = source.get_token();
    return !resolver.resolve({kunci::SteadyClock::now() + time, kind == Kind::background ? &stop : nullptr})
                .endpoints.empty();
}

/// Returns whether a name server that is slow, but answers in time, has left no thread behind.
bool looks_up_slowly() {
    const auto pause = [] { std::this_thread::sleep_for(100ms); };
    return look_up(Kind::background, 30s, pause) && look_up(Kind::plain, 30s, pause) &&
           kunci::detail::threads_behind_loader == 0;
}

/// Leaves a look-up behind if the host names a pipe, as a client does that is made and destroyed in a constructor.
bool look_up_in_dlopen() {
    const char* pipe =
        std::getenv("KUNCI_TEST_PIPE");  // NOLINT(concurrency-mt-unsafe): the host has set it before
    if (pipe == nullptr) return looks_up_slowly();
    const auto leave_one = [fd = std::stoi(pipe)](Kind kind) {
        return look_up(kind, 1ms, [fd] { await_end_of(fd); });
    };
    for (const Kind kind : {Kind::background, Kind::plain}) {
        std::thread{leave_one, kind}.join();  // it must not wait for the loader
        if (leave_one(kind)) return true;
    }
    return false;
}

const bool has_looked_up_in_dlopen = look_up_in_dlopen();

/// As a static guard does whose release must connect anew.
struct LookUpInDlclose {
    LookUpInDlclose() = default;
    LookUpInDlclose(const LookUpInDlclose&) = delete;
    LookUpInDlclose& operator=(const LookUpInDlclose&) = delete;
    ~LookUpInDlclose() {  // NOLINT(bugprone-exception-escape): that fails the test
        if (!looks_up_slowly()) std::abort();
    }
};

const LookUpInDlclose look_up_in_dlclose;

}  // namespace

// Each function leaves a thread behind, which ends when `pipe` is closed.
extern "C" {

[[gnu::visibility("default")]] bool leave_a_look_up(int pipe) {
    return has_looked_up_in_dlopen && !look_up(Kind::plain, 1ms, [pipe] { await_end_of(pipe); });
}

[[gnu::visibility("default")]] bool leave_a_look_up_in_the_background(int pipe) {
    return has_looked_up_in_dlopen && !look_up(Kind::background, 1ms, [pipe] { await_end_of(pipe); });
}

/// As when an observer destroys its client.
[[gnu::visibility("default")]] bool leave_a_thread_that_has_detached_itself(int pipe) {
    kunci::detail::threads::BackgroundThread thread;
    std::promise<void> started;
    const auto detached = std::make_shared<std::promise<void>>();
    const std::future<void> is_detached = detached->get_future();
    thread.start([&thread, is_started = started.get_future().share(), detached, pipe] {
        is_started.wait();
        thread.join_unless_self();
        detached->set_value();
        await_end_of(pipe);
    });
    started.set_value();
    is_detached.wait();
    return true;
}

}  // extern "C"
