#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/os/tcp.hpp>
#include <kunci/engine/redis/connect/credential_source.hpp>
#include <kunci/engine/redis/connect/login.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/connect/stream.hpp>
#include <kunci/engine/redis/net/connect_race.hpp>
#include <kunci/engine/redis/net/endpoint.hpp>
#include <kunci/engine/redis/net/foreign_protocol.hpp>
#include <kunci/engine/redis/net/idle_link.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/resolver.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/errc.hpp>
#include <kunci/hiredis_options.hpp>
#include <kunci/time.hpp>
#include <kunci/url/redis_url.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::redis {

/// Establishes sessions with one server: name look-up, connect, TLS handshake and login. Only the `const`
/// members and `served()` are thread-safe.
class Connector {
  public:
    /// An attempt that no call needs any more ends after this time without an answer.
    static constexpr Duration longest_silence = std::chrono::seconds{4};

    /// Does not block. Throws `std::invalid_argument` if the target is unusable.
    explicit Connector(const Target& target)
        : target_{target},
          streams_{target},
          resolver_{target.url, target.look_up},
          login_{target.url, target.options},
          credentials_{target.options.credentials},
          where_{where_of(target.url)} {}

    /// Leads further sessions to one server behind the target, or returns why it cannot. A late name look-up is
    /// kept for as long as the address stays the same.
    [[nodiscard]] std::optional<Trouble> lead_to(const Contact& server) {
        const std::optional<Target> target = target_.reaching(server);
        if (!target) return Trouble{Errc::unreachable, "map_address has thrown for " + server.address.text()};
        HostAndPort address{target->url.host, target->url.port};
        if (address == leads_to_) return std::nullopt;
        leads_to_.reset();
        try {
            streams_ = StreamFactory{*target};
        } catch (const std::invalid_argument& error) {
            return Trouble{Errc::misconfigured, error.what()};
        }
        resolver_ = Resolver{target->url, target->look_up};
        served();
        std::string where = where_of(target->url);
        const std::lock_guard lock{where_mutex_};
        where_.swap(where);
        leads_to_ = std::move(address);
        return std::nullopt;
    }

    /// The prefix of every message about this server.
    [[nodiscard]] std::string where() const {
        const std::lock_guard lock{where_mutex_};
        return where_;
    }

    /// How much longer than usual an attempt should be allowed to take. A TLS handshake costs the server as much
    /// as a thousand commands. If a crowd gave up slow handshakes, their work would keep the server from all others.
    [[nodiscard]] static Duration extra_time(const Target& target) noexcept {
        return std::chrono::seconds{target.url.tls ? 20 : 0};
    }

    /// Makes one attempt. Sets `session` on success, and returns a `not_sent` fault otherwise. Only the first
    /// reply shows whether the session is usable. `wanted_by` is the deadline of the call that needs the
    /// session: every address is tried before it.
    ///
    /// While nothing answers, it looks up the name again and again, because the server may have moved. With
    /// `given` addresses, it looks up nothing, and later attempts learn nothing of them.
    [[nodiscard]] std::optional<Fault> connect(std::unique_ptr<Session>& session, const Limit& limit,
                                               Deadline wanted_by, const Addresses* given = nullptr) {
        wanted_by_ = wanted_by;
        given_ = given;
        TimePoint now = SteadyClock::now();
        // The rest of the limit is for a handshake that has begun.
        const Limit reaching = limit.or_at(std::max(wanted_by, now + longest_silence));
        Deadline name_by = std::min(wanted_by, now + 2 * ConnectRace::longest_pause);
        Deadline each_by = wanted_by;
        ConnectRace race;
        while (true) {
            step_ = Step::name;
            Addresses addresses = resolve(limit, name_by);
            if (addresses.endpoints.empty()) return Fault::not_sent(addresses.code, where_ + addresses.error);
            std::optional<Fault> fault = try_addresses(session, race, addresses.endpoints, limit, each_by);
            now = SteadyClock::now();
            if (!fault || fault->code != Errc::connect_timeout || reaching.has_passed(now)) return fault;
            name_by = now + ConnectRace::longest_pause;
            each_by = now;
        }
    }

    /// Makes these the addresses for attempts whose look-up gets no answer.
    void fall_back_on(const Addresses& addresses) { resolver_.note_answer(addresses); }

    /// When the latest session would have begun to connect, if no SYN had been lost.
    [[nodiscard]] TimePoint began_at() const noexcept { return began_at_; }
    /// The address of the latest session. Only for the thread that has connected.
    [[nodiscard]] const Endpoint& reached() const noexcept { return reached_; }

    /// The fault for a call that ends during an attempt. It names the step that the attempt is waiting for.
    [[nodiscard]] Fault not_yet() const {
        const Step step = step_;
        const std::array<std::string_view, 5> names{
            "name look-up", "connect", "TLS", "credentials",
            target_.options.credentials ? "AUTH" : login_.first_step()};
        return Fault::not_sent(
            step == Step::name ? Errc::name_timeout : Errc::connect_timeout,
            where() + std::string{names[static_cast<std::size_t>(step)]} + ": no answer before the deadline");
    }

    /// Records that a session got a reply. Discards the cached result of the TLS probe.
    void served() noexcept { known_without_tls_.store(false, std::memory_order_relaxed); }

    /// Returns a fault if the peer of the latest session was not a Redis that could read its commands. `last`
    /// is the reason why that session ended. The check may open another connection and take a second.
    [[nodiscard]] std::optional<Fault> not_redis(const Session& session, const SessionError& last,
                                                 const Limit& limit) {
        if (last.code == Errc::not_redis) return Fault::not_sent(last.code, where_ + last.why);
        return last.code == Errc::connection_lost ? tls_wanted(session, reached_, limit) : std::nullopt;
    }

    /// The fault for the error `text`, with which the server closed a new session.
    [[nodiscard]] Fault refusal(const std::string& text) const {
        return login_.refusal("refused", text, where());
    }

    // ---- for a server that is only asked where the locks are; a `Trouble` has no prefix ----------------

    /// Leads to `server` and connects. Sets `session`, or returns why that has failed. A handshake that has begun
    /// may take `extra` beyond the limit.
    [[nodiscard]] std::optional<Trouble> dial(const Contact& server, std::unique_ptr<Session>& session,
                                              const Limit& limit, Duration extra = {}) {
        if (std::optional<Trouble> trouble = lead_to(server)) return trouble;
        const std::optional<Fault> fault =
            connect(session, {limit.deadline() + extra, limit.stop()}, limit.deadline());
        return fault ? std::optional{trouble_of(*fault)} : std::nullopt;
    }

    /// Sends `question`, and passes the replies to `is_answered` as they come, until that returns true. Otherwise
    /// returns why the session has ended.
    template <typename IsAnswered>
    [[nodiscard]] std::optional<Trouble> ask(Session& session, std::string_view question, const Limit& limit,
                                             IsAnswered is_answered) {
        // Read even if sending fails: a server that refuses a connection says why before it closes.
        static_cast<void>(session.send(question, limit));
        while (true) {
            std::vector<Reply> replies;
            std::optional<SessionError> error = session.receive(replies, limit);
            if (is_answered(replies)) return std::nullopt;
            if (!error && limit.has_passed(SteadyClock::now())) error = {"no answer", Errc::no_answer};
            if (!error) continue;
            const std::optional<Fault> foreign = not_redis(session, *error, limit);
            return foreign ? trouble_of(*foreign) : Trouble{error->code, error->why};
        }
    }

  private:
    enum class Step { name, socket, tls, credentials, login };

    [[nodiscard]] Trouble trouble_of(const Fault& fault) const {
        return {fault.code, fault.message.substr(where_.size())};
    }

    [[nodiscard]] Addresses resolve(const Limit& limit, Deadline wanted_by) {
        return given_ != nullptr ? *given_ : resolver_.resolve(limit, wanted_by);
    }

    /// One round of an attempt. Each address gets a share of the time until `each_by`.
    [[nodiscard]] std::optional<Fault> try_addresses(std::unique_ptr<Session>& session, ConnectRace& race,
                                                     std::vector<Endpoint>& left, const Limit& limit,
                                                     Deadline each_by) {
        std::optional<Fault> slow;
        while (true) {
            step_ = Step::socket;
            Connected connected =
                race.run(left, limit.or_at(SteadyClock::now() + ConnectRace::longest_pause), each_by);
            // A server that hangs must not use up the time of the remaining ones. With TLS, probes see to that.
            const bool shares = !left.empty() && !target_.url.tls && SteadyClock::now() < each_by;
            const Limit own = shares ? limit.or_after_part(each_by, left.size() + 1) : limit;
            const bool is_connected = connected.error.empty();
            std::optional<Fault> fault = is_connected
                                             ? establish(session, connected, !left.empty(), own)
                                             : Fault::not_sent(connected.code, where_ + connected.error);
            // A server that refuses the client has been reached. Its other addresses would refuse too.
            if (!fault || group_of(fault->code) != Errc::unreachable) return fault;
            // A slow server is worth another round, whatever its other addresses say.
            if (!slow && fault->code == Errc::connect_timeout) slow = fault;
            if (!is_connected || left.empty() || limit.has_passed(SteadyClock::now()))
                return slow ? slow : fault;
        }
    }

    [[nodiscard]] std::optional<Fault> establish(std::unique_ptr<Session>& session, Connected& connected,
                                                 bool has_others, const Limit& limit) {
        const Endpoint& endpoint = connected.endpoint;
        const Duration round_trip = os::link_state(connected.socket.fd()).round_trip;
        began_at_ = SteadyClock::now() - round_trip;
        watch_new_link(connected.socket.fd(), round_trip);
        connected.socket.allow_brief_waits();
        const auto find_addresses = [&](const Limit& within) {
            std::vector<Endpoint> found =
                resolve(within, SteadyClock::now() + ConnectRace::longest_pause).endpoints;
            std::erase_if(found, [&](const Endpoint& each) { return each == endpoint; });
            found.push_back(endpoint);  // last, because it may hang
            return found;
        };
        if (target_.url.tls) step_ = Step::tls;
        auto stream = streams_.open(std::move(connected.socket), limit, has_others, find_addresses);
        if (!stream) return Fault::not_sent(stream.error().code, where_ + stream.error().why);
        auto made = std::make_unique<Session>(*std::move(stream));
        std::optional<Fault> fault = target_.options.credentials ? log_in(*made, endpoint, limit)
                                                                 : send_login(login_, *made, endpoint, limit);
        if (fault) return fault;
        keep_link_alive(made->fd());
        session = std::move(made);
        reached_ = endpoint;
        return std::nullopt;
    }

    /// Logs in with fresh credentials from the user's function.
    [[nodiscard]] std::optional<Fault> log_in(Session& session, const Endpoint& endpoint,
                                              const Limit& limit) {
        step_ = Step::credentials;
        auto given = credentials_.ask(where_, limit);
        if (!given) return std::move(given).error();
        RedisUrl login = target_.url;
        if (!given->user.empty()) login.user = std::move(given->user);
        login.password = std::move(given->password);
        std::optional<Fault> fault = send_login(Login{login, target_.options}, session, endpoint, limit);
        if (fault) fault->login_may_change = is_refused_login(fault->code);
        return fault;
    }

    [[nodiscard]] std::optional<Fault> send_login(const Login& login, Session& session,
                                                  const Endpoint& endpoint, const Limit& limit) {
        step_ = Step::login;
        // A proxy may have shaken hands for a server that it cannot reach. The handshake has shown what is slow here.
        const TimePoint now = SteadyClock::now();
        const Deadline patience = std::max(wanted_by_, now + std::chrono::seconds{2} + 4 * (now - began_at_));
        std::optional<Fault> fault =
            login.exchange(session, where_, target_.url.tls ? limit.or_at(patience) : limit);
        if (!fault || fault->code != Errc::unreachable) return fault;
        std::optional<Fault> reason = tls_wanted(session, endpoint, limit);
        return reason ? reason : fault;
    }

    /// Returns a fault if the server closed the connection silently because it requires TLS.
    [[nodiscard]] std::optional<Fault> tls_wanted(const Session& session, const Endpoint& endpoint,
                                                  const Limit& limit) {
        if (target_.url.tls || !session.is_silent() || known_without_tls_.load(std::memory_order_relaxed) ||
            limit.has_passed(SteadyClock::now())) {
            return std::nullopt;
        }
        constexpr Duration longest = std::chrono::seconds{1};  // enough for two round trips
        const auto answer =
            probe_for_tls({endpoint}, limit.or_at(saturating_add(SteadyClock::now(), longest)));
        if (!answer) return std::nullopt;  // inconclusive: probe again next time
        const bool without = !begins_tls(*answer);
        known_without_tls_.store(without, std::memory_order_relaxed);
        if (without) return std::nullopt;
        return Fault::not_sent(Errc::not_redis, where_ + not_redis_but(wants_tls));
    }

    const Target target_;
    StreamFactory streams_;
    Resolver resolver_;
    std::optional<HostAndPort> leads_to_;  // set by lead_to()
    Login login_;                          // with the credentials from the URL
    CredentialSource credentials_;
    mutable std::mutex where_mutex_;  // the connecting thread needs it only to write
    std::string where_;
    Endpoint reached_;  // the address of the latest session
    TimePoint began_at_;
    Deadline wanted_by_;                    // of the running attempt
    const Addresses* given_ = nullptr;      // likewise
    std::atomic<Step> step_{Step::socket};  // the current step of the running attempt
    // Caches a negative TLS probe, so that a server that is down is not probed on every attempt.
    // Relaxed: an old value costs one probe, or one error that does not name TLS as its cause.
    std::atomic<bool> known_without_tls_{false};
};

}  // namespace kunci::detail::redis
