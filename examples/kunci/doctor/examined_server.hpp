#pragma once

#include <kunci/detail/companion_key.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "../options.hpp"
#include "../servers.hpp"
#include "cluster_view.hpp"

#include <algorithm>
#include <optional>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::command {

/// The part of a cluster that one master serves.
struct ClusterShare {
    std::string cluster_url;
    std::vector<Layout::Span> spans;

    [[nodiscard]] bool has(std::string_view key) const {
        const auto slot = detail::hash_slot_of(key);
        return std::ranges::any_of(
            spans, [slot](const Layout::Span& each) { return each.first <= slot && slot <= each.last; });
    }
};

/// One server that `kunci doctor` examines, and the keys that the checks may write there. No other client
/// uses those keys.
class ExaminedServer {
  public:
    /// Sends nothing. Throws `std::invalid_argument` if the URL or an option is invalid.
    /// `share`: only for a master that a cluster URL has led to.
    ExaminedServer(std::string url, const ServerOptions& options, std::optional<ClusterShare> share)
        : url_{std::move(url)}, options_{options}, share_{std::move(share)} {}

    /// Returns a client for trial locks, with the URL that the user has given.
    [[nodiscard]] RedisLock new_client() const {
        // A trial that fails becomes a finding. Without an observer, the client would also warn of work that is lost.
        static struct : Observer {
            void on_event(const Event& /*event*/) override {}
        } silent;
        ClientOptions client = options_.client;
        client.observer = &silent;
        return RedisLock{
            connect_with(share_ ? share_->cluster_url : url_, options_.connection.acknowledged_by), client};
    }

    /// Returns another connection to the address that is examined. It waits for no replica.
    [[nodiscard]] HiredisConnection connect_apart() const { return connect_with(url_, 0); }

    /// Sends a command and returns the reply, which may be an error reply. Throws an `Error` if no reply
    /// arrives in time.
    Reply ask(const std::vector<std::string_view>& words) {
        try {
            return command::ask(connection_, options_.client.operation_timeout, words);
        } catch (const Error& error) {
            if (error.code() != Errc::connection_lost) throw;
            // It is a refusal if the server still answers. twemproxy hangs up on each command that it lacks.
            ping(connection_);
            return Reply::error("ERR the connection was closed on " + std::string{words.front()});
        }
    }
    /// Like `ask`, on a connection of its own, for a command that may spoil it.
    [[nodiscard]] Reply ask_apart(const std::vector<std::string_view>& words) const {
        HiredisConnection connection = connect_apart();
        return command::ask(connection, options_.client.operation_timeout, words);
    }
    /// Like `ask`, but also throws an `Error` for an error reply, unless its first word is `tolerated`.
    void require(const std::vector<std::string_view>& words, std::string_view tolerated = {}) {
        check(connection_, ask(words), tolerated);
    }

    /// Throws an `Error` if a connection with the user's `min_uptime` fails.
    void require_min_uptime() const {
        HiredisConnection connection = connect_with(url_, 0, options_.connection.min_uptime);
        ping(connection);
    }

    /// Returns the value of one of the server's settings. Empty if CONFIG is forbidden, as on managed services.
    [[nodiscard]] std::string setting(std::string_view name) {
        const std::vector<Reply> pair = ask({"CONFIG", "GET", name}).elements();
        return pair.size() == 2 ? pair[1].text() : "";
    }

    [[nodiscard]] const ServerOptions& options() const { return options_; }
    [[nodiscard]] RedisUrl url() const { return parse_redis_url(url_); }
    [[nodiscard]] std::string address() const { return std::string{connection_.address()}; }
    [[nodiscard]] bool is_cluster_master() const { return share_.has_value(); }
    /// False if a hash tag in the key prefix puts all locks on another master.
    [[nodiscard]] bool keeps_locks() const { return !share_ || share_->has(key_.view()); }

    [[nodiscard]] const std::string& lock_name() const { return name_; }
    [[nodiscard]] std::string_view lock_key() const { return key_.view(); }
    [[nodiscard]] std::string_view counter_key() const { return counter_; }

  private:
    /// Throws an `Error` unless the server answers. The user need not have the right to PING.
    void ping(HiredisConnection& connection) const {
        check(connection, command::ask(connection, options_.client.operation_timeout, {"PING"}), "NOPERM");
    }

    /// Has no `min_uptime` by default, so that a server that has just started is examined too.
    [[nodiscard]] HiredisConnection connect_with(const std::string& url, int acknowledged_by,
                                                 TimeSpan min_uptime = {}) const {
        ServerOptions changed = options_;
        changed.connection.min_uptime = min_uptime;
        changed.connection.acknowledged_by = acknowledged_by;
        return connect(url, changed);
    }

    /// In a cluster, returns a name that this master serves, if there is one.
    [[nodiscard]] std::string choose_name() const {
        const std::string& prefix = options_.client.key_prefix;
        std::string stem =
            "kunci-doctor:" + std::to_string(std::random_device{}()) + std::to_string(std::random_device{}());
        if (!share_ || !detail::hash_tag_of(prefix).empty()) return stem;
        for (unsigned number = 0;; ++number) {
            std::string name = stem + std::to_string(number);
            if (share_->has(prefix + name)) return name;
        }
    }

    const std::string url_;
    const ServerOptions& options_;
    const std::optional<ClusterShare> share_;
    HiredisConnection connection_ = connect_with(url_, 0);  // also connects to a server that refuses WAIT
    const std::string name_ = choose_name();
    const LockKey key_{options_.client.key_prefix, name_};
    const std::string counter_ = fencing_counter_key(key_.view());
};

/// Returns advice on a setting that could not be read. `wanted`: what it should be.
[[nodiscard]] inline std::string advice_on_unknown_setting(const std::string& wanted) {
    return "see that it is " + wanted + ", or allow CONFIG GET (+config|get) for this check";
}

/// Returns advice on how to fix `error`.
[[nodiscard]] inline std::string remedy(const Error& error) {
    if (error.code() == Errc::unreachable) return "see whether the server is up, and the URL right";
    if (error.code() == Errc::not_permitted) return "give the right user and password";
    if (error.code() == Errc::tls_failed) return "give the right --tls options, or another URL";
    if (error.code() == Errc::misconfigured) return "give the URL the right server, port and db";
    if (error.code() == Errc::unacknowledged) return "see whether the replicas are up and in sync";
    if (error.code() == Errc::too_few_replicas)
        return "bring the replicas back, or lower min-replicas-to-write";
    if (error.code() == Errc::cluster_down) return "see redis-cli --cluster check";
    return "look at the server's log, its memory and its disk";
}

/// Like `remedy`, for a master that others have named. `others`: "sentinels" or "nodes".
[[nodiscard]] inline std::string remedy_for_master(const Error& error, const std::string& others) {
    if (error.code() == Errc::read_only) return "a failover may be under way: try again in ten seconds";
    if (error.code() != Errc::unreachable && error.code() != Errc::maybe_executed) return remedy(error);
    return "if it is down, a failover should follow: try again in a minute; if it is up, the " + others +
           " name an address that this machine cannot reach: " +
           (others == "nodes" ? "set cluster-announce-ip, or use --map-address" : "use --map-address");
}

}  // namespace kunci::command
