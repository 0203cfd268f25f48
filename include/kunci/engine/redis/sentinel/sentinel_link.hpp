#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/engine/redis/net/waker.hpp>
#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/engine/redis/sentinel/sentinel_query.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <exception>
#include <expected>
#include <memory>
#include <optional>
#include <stop_token>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::detail::redis {

/// Asks a server that a sentinel names for its role, by logging in there, and for its run ID. Not thread-safe.
class RoleProbe {
  public:
    /// `target` is that of a Sentinel URL.
    explicit RoleProbe(const Target& target) : connector_{target.for_asking()} {}

    /// Returns nothing if it has just asked that server. A sentinel in trouble is asked twenty times a second.
    [[nodiscard]] std::optional<sentinel::Role> role_of(const sentinel::Report& report, const Limit& limit) {
        if (report.master == asked_ && SteadyClock::now() < rests_until_) return std::nullopt;
        std::unique_ptr<Session> session;
        std::vector<Reply> info;
        const auto take = [&](const std::vector<Reply>& replies) { return !(info = replies).empty(); };
        auto trouble = connector_.dial({report.master}, session, limit);
        if (!trouble && !report.run_id.empty())
            trouble = connector_.ask(*session, Command{"INFO"}.add("server").wire(), limit, take);
        rests_until_ = SteadyClock::now() + std::chrono::milliseconds{500};
        asked_ = report.master;
        if (trouble)
            return trouble->code == Errc::read_only ? sentinel::Role::replica : sentinel::Role::silent;
        const auto run_id = info.empty() ? std::nullopt : info_field(info.front().text(), "run_id");
        if (!run_id) return sentinel::Role::master;
        return *run_id == report.run_id ? sentinel::Role::proven : sentinel::Role::silent;
    }

  private:
    Connector connector_;
    HostAndPort asked_;
    TimePoint rests_until_;
};

/// Keeps asking one sentinel for the master: each second, after its events, and on request. It has its own
/// thread, so a sentinel that hangs delays no other. Thread-safe.
class SentinelLink {
  public:
    /// Is called on the link's thread.
    class Owner {
      public:
        /// Returns true if the server that the sentinel names should be asked for its role.
        virtual bool on_answer(const Contact& sentinel, sentinel::Answer answer) = 0;
        virtual void on_role(const HostAndPort& server, sentinel::Role role) = 0;

      protected:
        ~Owner() = default;
    };

    /// Starts the thread, and throws `std::system_error` if that fails. `target` is that of the Sentinel URL. It
    /// and `owner` must outlive this.
    SentinelLink(const Target& target, Contact sentinel, Owner& owner)
        : target_{target}, contact_{std::move(sentinel)}, owner_{owner} {}
    SentinelLink(const SentinelLink&) = delete;
    SentinelLink& operator=(const SentinelLink&) = delete;
    ~SentinelLink() {
        const os::CancellationDeferred deferred;
        request_stop();
        thread_.join();
    }

    [[nodiscard]] const Contact& contact() const noexcept { return contact_; }
    /// Whether the destructor would return at once.
    [[nodiscard]] bool has_ended() const noexcept { return has_ended_; }

    void ask_soon() noexcept {
        is_wanted_ = true;
        waker_.notify();
    }

    void request_stop() noexcept {
        stop_.request_stop();
        waker_.notify();
    }

  private:
    /// Events can get lost, and a sentinel may forbid subscribing.
    static constexpr Duration usual_pause = std::chrono::seconds{1};
    /// Protects the sentinel while every command of a client fails.
    static constexpr Duration shortest_pause = std::chrono::milliseconds{50};
    static constexpr Duration timeout = std::chrono::seconds{3};
    /// Enough for a list of 3000 replicas.
    static constexpr std::size_t largest_reply = std::size_t{8} << 20U;
    /// A learned sentinel may be dead for good, or out of reach behind NAT. Its pause doubles with each failure.
    /// That holds only while commands work: after a partition it may be the only one that knows the master.
    static constexpr Duration longest_pause = std::chrono::seconds{30};

    void run() noexcept {
        while (!stop_.stop_requested()) {
            try {
                converse();
            } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch)
                // Memory or threads have run out. The next connection starts afresh.
            }
            if (!contact_.is_listed()) rest_ = std::clamp(2 * rest_, shortest_pause, longest_pause);
            while (!is_due()) sleep(-1);
        }
        has_ended_ = true;
    }

    /// Uses one connection until it fails.
    void converse() {
        const std::stop_token stop = stop_.get_token();
        note_asking();
        std::unique_ptr<Session> session;
        const Duration extra = Connector::extra_time(target_.of_sentinels());
        if (auto trouble = connector_.dial(contact_, session, {asked_at_ + timeout, &stop}, extra)) {
            if (trouble->code == Errc::password_required) trouble = sentinel::missing_password();
            owner_.on_answer(contact_, std::unexpected{*std::move(trouble)});
            return;
        }
        session->limit_replies(largest_reply);
        sentinel::SentinelQuery query{target_.url.master_name};
        RoleProbe probe{target_};
        do {
            note_asking();
            const sentinel::Answer answer = ask(*session, query, {asked_at_ + timeout, &stop});
            const bool wants_role = owner_.on_answer(contact_, answer);
            if (!answer) return;
            rest_ = {};
            // The probe needs several round trips, and the question has just measured one.
            const Deadline until = asked_at_ + std::chrono::seconds{1} + 5 * (SteadyClock::now() - asked_at_);
            if (const auto role = wants_role ? probe.role_of(*answer, {until, &stop}) : std::nullopt)
                owner_.on_role(answer->master, *role);
        } while (listen(*session, query));
        is_wanted_ = true;  // an event may be lost with the connection
    }

    [[nodiscard]] sentinel::Answer ask(Session& session, sentinel::SentinelQuery& query, const Limit& limit) {
        const auto trouble =
            connector_.ask(session, query.ask(), limit, [&](const std::vector<Reply>& replies) {
                for (const Reply& each : replies) query.take(each);
                return query.answer() != nullptr;
            });
        const sentinel::Answer* answer = query.answer();
        return answer != nullptr ? *answer : std::unexpected{trouble.value_or(Trouble{})};
    }

    /// Waits until the next question is due. Returns false if the connection has ended, or must end.
    [[nodiscard]] bool listen(Session& session, sentinel::SentinelQuery& query) {
        while (!query.has_news() && !is_due()) {
            sleep(session.fd());
            std::vector<Reply> replies;
            if (session.receive(replies)) return false;
            for (const Reply& each : replies) query.take(each);
            if (query.answer() != nullptr && !query.answer()->has_value()) return false;
        }
        return !stop_.stop_requested();
    }

    void note_asking() noexcept {
        is_wanted_ = false;
        asked_at_ = SteadyClock::now();
    }
    [[nodiscard]] TimePoint due_at() const noexcept {
        return asked_at_ +
               (is_wanted_ ? std::clamp(rest_, shortest_pause, usual_pause) : std::max(rest_, usual_pause));
    }
    [[nodiscard]] bool is_due() const noexcept {
        return stop_.stop_requested() || SteadyClock::now() >= due_at();
    }

    /// Sleeps until the next question is due, the thread is notified, or `fd` has input.
    void sleep(int fd) {
        const int waker = waker_.fd();
        waker_.arm();
        Deadline until = due_at();
        if (waker < 0) until = std::min(until, SteadyClock::now() + Waker::longest_sleep_without_descriptor);
        if (!stop_.stop_requested() && waker_.fall_asleep()) wait_for_either(fd, waker, until);
        waker_.disarm();
        waker_.clear();
    }

    const Target& target_;
    const Contact contact_;
    Owner& owner_;
    Connector connector_{target_.of_sentinels()};  // owned by the thread, as are the next two
    TimePoint asked_at_;
    Duration rest_{};
    std::atomic<bool> is_wanted_{false};
    std::atomic<bool> has_ended_{false};
    Waker waker_;
    std::stop_source stop_;
    std::thread thread_ = start_thread([this] { run(); });  // declared last: it uses the rest
};

}  // namespace kunci::detail::redis
