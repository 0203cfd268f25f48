#pragma once

#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/trouble.hpp>
#include <kunci/engine/redis/connect/credential_source.hpp>
#include <kunci/engine/redis/connect/login.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/connect/stream.hpp>
#include <kunci/engine/redis/net/endpoint.hpp>
#include <kunci/engine/redis/net/foreign_protocol.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/resolver.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::redis {

/// Establishes sessions with one server: name look-up, connect, TLS handshake and login. Only the `const`
/// members and `served()` are thread-safe.
class Connector {
  public:
    /// Does not block. Throws `std::invalid_argument` if the target is unusable.
    explicit Connector(const Target& target)
        : streams_{target},
          resolver_{target.url, target.look_up},
          url_{target.url},
          min_uptime_{checked_min_uptime(target.options)},
          is_renewed_{target.options.max_connection_age != TimeSpan{}},
          uses_wait_{target.options.acknowledged_by != 0},
          login_{login_for(url_)},
          credentials_{target.options.credentials},
          plain_{!target.url.tls},
          where_{where_of(target.url)} {}

    /// Leads further sessions to another server. Throws like the constructor.
    /// REQUIRES: `target` differs from the first one only in its hosts.
    void redirect(const Target& target) {
        streams_.redirect(target);
        resolver_ = Resolver{target.url, target.look_up};
        served();
        std::string where = where_of(target.url);
        const std::lock_guard lock{where_mutex_};
        where_.swap(where);
    }

    /// The prefix of every message about this server.
    [[nodiscard]] std::string where() const {
        const std::lock_guard lock{where_mutex_};
        return where_;
    }

    /// Makes one attempt. Sets `session` on success, and returns a `not_sent` fault otherwise. Only the first
    /// reply shows whether the session is usable. `wanted_by` is the deadline of the call that needs the
    /// session: every address is tried before it.
    [[nodiscard]] std::optional<Fault> connect(std::unique_ptr<Session>& session, const Limit& limit,
                                               Deadline wanted_by) {
        step_ = Step::name;
        const Addresses addresses = resolver_.resolve(limit, wanted_by);
        if (SteadyClock::now() >= wanted_by) wanted_by = limit.deadline();
        std::optional<Fault> fault = Fault::not_sent(Errc::name_not_found, where_ + addresses.error);
        std::size_t left = addresses.endpoints.size();
        for (const Endpoint& endpoint : addresses.endpoints) {
            // An address that never answers must not use up the time of the remaining ones.
            fault = try_address(session, endpoint, left == 1 ? limit : limit.or_after_part(wanted_by, left));
            --left;
            // A server that refuses the client has been reached. Its other addresses would refuse too.
            if (!fault || group_of(fault->code) != Errc::unreachable ||
                limit.has_passed(SteadyClock::now())) {
                break;
            }
        }
        return fault;
    }

    /// The fault for a call that ends during an attempt. It names the step that the attempt is waiting for.
    [[nodiscard]] Fault not_yet() const {
        const Step step = step_;
        const std::array<std::string_view, 5> names{
            "name look-up", "connect", "TLS", "credentials",
            credentials_.has_function() ? "AUTH" : login_.first_step()};
        return Fault::not_sent(
            step == Step::name ? Errc::name_not_found : Errc::connect_timeout,
            where() + std::string{names[static_cast<std::size_t>(step)]} + ": no answer before the deadline");
    }

    /// Records that a session got a reply. Discards the cached result of the TLS probe.
    void served() noexcept { known_without_tls_.store(false, std::memory_order_relaxed); }

    /// Returns a fault if the peer of the latest session was not a Redis that could read its commands. `last`
    /// is the reason why that session ended. The check may open another connection and take a second.
    [[nodiscard]] std::optional<Fault> not_redis(const Session& session, const SessionError& last,
                                                 const Limit& limit) {
        if (last.code == Errc::not_redis) return Fault::not_sent(last.code, where_ + last.why);
        return last.code == Errc::connection_lost ? tls_wanted(session, *reached_, limit) : std::nullopt;
    }

    /// Returns a fault of this connector without its prefix, for a message that lists several servers.
    [[nodiscard]] detail::Trouble trouble_of(const Fault& fault) const {
        return {fault.code, fault.message.substr(where().size())};
    }

    /// Explains a session that has ended without a reply. The arguments are those of `not_redis`.
    [[nodiscard]] detail::Trouble trouble_of(const Session& session, const SessionError& last,
                                             const Limit& limit) {
        const std::optional<Fault> foreign = not_redis(session, last, limit);
        return foreign ? trouble_of(*foreign) : detail::Trouble{last.code, last.why};
    }

    /// The fault for the error `text`, with which the server closed a new session.
    [[nodiscard]] Fault refusal(const std::string& text) const {
        return login_.refusal("refused", text, where());
    }

  private:
    enum class Step { name, socket, tls, credentials, login };

    [[nodiscard]] std::optional<Fault> try_address(std::unique_ptr<Session>& session,
                                                   const Endpoint& endpoint, const Limit& limit) {
        step_ = Step::socket;
        Connected connected = connect_to(endpoint, limit);
        if (!connected.error.empty()) return Fault::not_sent(connected.code, where_ + connected.error);
        connected.socket.allow_brief_waits();
        std::optional<Stream> stream;
        if (!plain_) step_ = Step::tls;
        if (const auto error = streams_.open(std::move(connected.socket), endpoint, limit, stream)) {
            return Fault::not_sent(error->code, where_ + error->why);
        }
        auto made = std::make_unique<Session>(*std::move(stream));
        std::optional<Fault> fault = credentials_.has_function() ? log_in(*made, endpoint, limit)
                                                                 : send_login(login_, *made, endpoint, limit);
        if (fault) return fault;
        session = std::move(made);
        reached_ = endpoint;
        return std::nullopt;
    }

    /// Logs in with fresh credentials from the user's function.
    [[nodiscard]] std::optional<Fault> log_in(Session& session, const Endpoint& endpoint,
                                              const Limit& limit) {
        step_ = Step::credentials;
        RedisCredentials given;
        if (std::optional<Fault> fault = credentials_.ask(given, where_, limit)) return fault;
        RedisUrl login = url_;
        if (!given.user.empty()) login.user = std::move(given.user);
        login.password = std::move(given.password);
        return send_login(login_for(login), session, endpoint, limit);
    }

    [[nodiscard]] std::optional<Fault> send_login(const Login& login, Session& session,
                                                  const Endpoint& endpoint, const Limit& limit) {
        step_ = Step::login;
        std::optional<Fault> fault = login.exchange(session, where_, limit);
        if (!fault || fault->code != Errc::unreachable) return fault;
        std::optional<Fault> reason = tls_wanted(session, endpoint, limit);
        return reason ? reason : fault;
    }

    /// With renewal, the login always needs a reply. A new session must not replace a working one before
    /// that: the server may have reached its limit of clients.
    [[nodiscard]] Login login_for(const RedisUrl& login) const {
        return Login{login, min_uptime_, is_renewed_, uses_wait_};
    }

    /// Returns a fault if the server closed the connection silently because it requires TLS.
    [[nodiscard]] std::optional<Fault> tls_wanted(const Session& session, const Endpoint& endpoint,
                                                  const Limit& limit) {
        if (!plain_ || !session.is_silent() || known_without_tls_.load(std::memory_order_relaxed) ||
            limit.has_passed(SteadyClock::now())) {
            return std::nullopt;
        }
        constexpr Duration longest = std::chrono::seconds{1};  // enough for two round trips
        const auto answer = probe_for_tls(endpoint, limit.or_at(saturating_add(SteadyClock::now(), longest)));
        if (!answer) return std::nullopt;  // inconclusive: probe again next time
        const bool without = !begins_tls(*answer);
        known_without_tls_.store(without, std::memory_order_relaxed);
        if (without) return std::nullopt;
        return Fault::not_sent(Errc::not_redis, where_ + not_redis_but(wants_tls));
    }

    StreamFactory streams_;
    Resolver resolver_;
    RedisUrl url_;
    std::chrono::seconds min_uptime_;
    bool is_renewed_;
    bool uses_wait_;
    Login login_;  // with the credentials from the URL
    CredentialSource credentials_;
    bool plain_;
    mutable std::mutex where_mutex_;  // the connecting thread needs it only to write
    std::string where_;
    std::optional<Endpoint> reached_;       // the address of the latest session
    std::atomic<Step> step_{Step::socket};  // the current step of the running attempt
    // Caches a negative TLS probe, so that a server that is down is not probed on every attempt.
    // Relaxed: an old value costs one probe, or one error that does not name TLS as its cause.
    std::atomic<bool> known_without_tls_{false};
};

}  // namespace kunci::detail::redis
