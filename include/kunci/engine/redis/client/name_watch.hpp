#pragma once

#include <kunci/clock.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/is_locked.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/client/dispatcher.hpp>
#include <kunci/engine/redis/client/name_plan.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/engine/redis/client/pipeline.hpp>
#include <kunci/engine/redis/client/sessions.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/net/endpoint.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/resolver.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/time.hpp>
#include <kunci/url/redis_url.hpp>

#include <netdb.h>

#include <cstdint>
#include <exception>
#include <stop_token>
#include <string>
#include <thread>

namespace kunci::detail::redis {

/// Moves the client to a new session when the host name in its URL has lost the old address. The old server may stay
/// up, and would go on granting locks that the new one grants too. `NamePlan` decides when.
///
/// A command that is being sent begins a look-up if one is due, on a thread that then ends. So no command waits for
/// it, and an idle client does nothing. The old session takes the commands until a new one has passed `MasterCheck`.
/// The guards and the subscription then follow, as after any reconnect.
class NameWatch {
  public:
    /// Does nothing with a `finder`, or if the host cannot move. REQUIRES: `dispatcher` outlives this object.
    NameWatch(Dispatcher& dispatcher, const Target& target, const MasterFinder* finder)
        : dispatcher_{dispatcher},
          due_{finder == nullptr && can_move(target.url) ? TimePoint::min() : TimePoint::max()},
          host_{target.url.host},
          port_{target.url.port},
          look_ups_{target.look_up.unshared()} {}
    NameWatch(const NameWatch&) = delete;
    NameWatch& operator=(const NameWatch&) = delete;
    ~NameWatch() {
        if (!thread_.joinable()) return;
        const os::CancellationDeferred deferred;
        stop_.request_stop();
        wakeup_.signal();
        thread_.join();
    }

    /// Call it before the queue is sent.
    void note_use(TimePoint now) noexcept {
        KUNCI_ASSERT(is_locked(dispatcher_.mutex));
        if (now >= due_) [[unlikely]]
            begin(now);
    }

  private:
    [[nodiscard]] static bool can_move(const RedisUrl& url) {
        return !url.is_unix_socket() && url.host != "localhost" &&
               get_addresses(url.host, url.port, AI_NUMERICHOST).endpoints.empty();
    }

    [[gnu::cold, gnu::noinline]] void begin(TimePoint now) noexcept {
        const Pipeline* current = dispatcher_.sessions.current();
        if (current == nullptr) return;
        due_ = current->made_at() + NamePlan::period;  // to connect, the name was looked up
        if (now < due_) return;
        // A static object may release its lock during `dlclose`, when it is too late to keep a thread's code loaded.
        if (dispatcher_.queue.has_only_releases()) return;
        const os::CancellationDeferred deferred;
        try {
            if (thread_.joinable()) thread_.join();  // it no longer needs the mutex
            thread_ = start_thread([this, used = dispatcher_.sessions.address()] { run(used); });
            due_ = TimePoint::max();
        } catch (const std::exception&) {  // no thread, or no memory
            due_ = now + NamePlan::period;
        }
    }

    void run(const Endpoint& used) noexcept {
        const std::stop_token stop = stop_.get_token();
        try {
            NamePlan::Step step = look_up(used, stop);
            if (step == NamePlan::Step::confirm) {
                SystemClock::instance().watch_until(wakeup_,
                                                    SteadyClock::now() + NamePlan::shortest_patience);
                step = look_up(used, stop);
            }
            if (step == NamePlan::Step::move) plan_.note_move(leave(used, stop));
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): a later command tries again
        }
        ClientLock lock{dispatcher_.mutex};
        due_ = plan_.next_look_up(SteadyClock::now());
        dispatcher_.hand_over(lock);  // callers may have waited for the attempt to connect
    }

    [[nodiscard]] NamePlan::Step look_up(const Endpoint& used, const std::stop_token& stop) {
        if (stop.stop_requested()) return NamePlan::Step::stay;
        const Limit limit{Deadline::max(), &stop};
        LookUp pending{[find = look_ups_, host = host_, port = port_] { return find(host, port); }, limit};
        found_ = pending.wait(limit).value_or(Addresses{});
        return plan_.note_answer(used, found_.endpoints, SteadyClock::now());
    }

    [[nodiscard]] Move leave(const Endpoint& used, const std::stop_token& stop) {
        ClientLock lock{dispatcher_.mutex};
        Sessions& sessions = dispatcher_.sessions;
        if (sessions.current() == nullptr || sessions.address() != used) return Move::failed;
        return sessions.move_to(found_, stop, lock);
    }

    Dispatcher& dispatcher_;
    TimePoint
        due_;  // never while the thread works; guarded by the mutex, as is the thread until the destructor
    const std::string host_;
    const std::uint16_t port_;
    const SharedLookUps look_ups_;  // its own, or a reconnect would wait for a look-up that hangs
    NamePlan plan_;                 // owned by the thread, as are the addresses
    Addresses found_;               // by the last look-up
    std::stop_source stop_;
    Wakeup wakeup_;
    std::thread thread_;
};

}  // namespace kunci::detail::redis
