#pragma once

#include <kunci/connection/reply.hpp>

#include "child_process.hpp"
#include "over_tls.hpp"
#include "raw_client.hpp"
#include "redis_server.hpp"
#include "reserved_port.hpp"
#include "temporary_directory.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <deque>
#include <fstream>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test {

namespace support_detail {

/// The pause of a wait that lasts for seconds, asks many servers, and whose end is not timed.
inline constexpr std::chrono::milliseconds unhurried{20};

/// Throws if `condition` does not come true.
template <typename Condition>
void require_soon(const std::string& what, Condition condition,
                  std::chrono::milliseconds pause = std::chrono::milliseconds{1}) {
    if (!poll_until(condition, std::chrono::seconds{40}, pause))
        throw std::runtime_error("not in time: " + what);
}

}  // namespace support_detail

/// A master and its replicas, all in sync when the constructor returns. Server 0 is the first master.
class Replicas {
  public:
    explicit Replicas(std::size_t replicas, std::vector<std::string> arguments = {}) {
        // Without the pings, a replica gets its first write only after its next acknowledgement.
        arguments.insert(arguments.end(),
                         {"--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1"});
        if (over_tls()) arguments.insert(arguments.end(), {"--tls-replication", "yes"});
        servers_.emplace_back(arguments);
        arguments.insert(arguments.end(),
                         {"--replicaof", "127.0.0.1", std::to_string(servers_.front().port())});
        for (std::size_t i = 0; i < replicas; ++i) servers_.emplace_back(arguments);
        await_sync(servers_.front(), replicas);
    }

    [[nodiscard]] std::size_t size() const { return servers_.size(); }
    [[nodiscard]] RedisServer& operator[](std::size_t index) { return servers_.at(index); }

    /// Waits until so many replicas have everything that `master` has now.
    static void await_sync(const RedisServer& master, std::size_t replicas) {
        const auto is_confirmed = [&] {
            RawClient client = master.control();
            client.command({"PUBLISH", "in-sync", ""});  // WAIT counts only what this connection has written
            const Reply count = client.command({"WAIT", std::to_string(replicas), "100"});
            return static_cast<std::size_t>(count.integer()) >= replicas;
        };
        // Twice: a replica that has just loaded the data confirms the first write, but may get no further one
        // for a second.
        const auto is_confirmed_twice = [&] {
            return is_confirmed() && is_confirmed();  // NOLINT(misc-redundant-expression)
        };
        support_detail::require_soon("the replicas are in sync", is_confirmed_twice);
    }

  private:
    std::deque<RedisServer> servers_;
};

/// One sentinel of this test alone. It watches nothing at first.
class Sentinel {
  public:
    /// `config`: more lines for its configuration file.
    explicit Sentinel(const std::string& config = {}) {
        std::ofstream file{directory_.file("conf")};
        file << "bind 127.0.0.1\ndir " << directory_.path() << "\nlogfile log\nunixsocket "
             << directory_.file("s") << '\n'
             << config << '\n';
        file.close();
        restart();
    }
    Sentinel(const Sentinel&) = delete;
    Sentinel& operator=(const Sentinel&) = delete;
    ~Sentinel() { process_->kill(); }

    [[nodiscard]] int port() const { return port_.number(); }
    [[nodiscard]] std::string address() const { return "127.0.0.1:" + std::to_string(port()); }

    /// As for `RedisServer`. After a restart it remembers what it knew.
    void pause() { process_->pause(); }
    void resume() { process_->resume(); }
    void kill() { process_->kill(); }
    void restart() { restart_on(port()); }

    /// The same on a port that another server has left. `port()` stays its own.
    void restart_on(int other_port) {
        std::vector<std::string> line{support_detail::server_program(), directory_.file("conf"),
                                      "--sentinel"};
        const std::vector<std::string> port_options =
            over_tls() ? OwnCertificate::instance().server_options(other_port)
                       : std::vector<std::string>{"--port", std::to_string(other_port)};
        line.insert(line.end(), port_options.begin(), port_options.end());
        if (over_tls()) line.insert(line.end(), {"--tls-replication", "yes"});
        if (process_) process_->kill();
        process_ = std::make_unique<ChildProcess>(line);
        support_detail::require_soon("the sentinel starts", [&] {
            try {
                return !command({"PING"}).text().empty();
            } catch (const std::runtime_error&) {
                return false;
            }
        });
    }

    [[nodiscard]] RawClient control() const { return RawClient::unix_socket(directory_.file("s")); }
    Reply command(const std::vector<std::string>& arguments) const { return control().command(arguments); }

    /// The port of the master that it names. 0 if it knows none.
    [[nodiscard]] int master_port(const std::string& name) const {
        const Reply address = command({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", name});
        return address.elements().empty() ? 0 : std::stoi(address.elements()[1].text());
    }

    /// Starts to watch `master`, and takes it for dead after a second.
    void watch(const std::string& name, const RedisServer& master, std::size_t quorum) const {
        command({"SENTINEL", "MONITOR", name, "127.0.0.1", std::to_string(master.port()),
                 std::to_string(quorum)});
        command({"SENTINEL", "SET", name, "down-after-milliseconds", "1000", "failover-timeout", "2000"});
    }

    /// The number of replicas or other sentinels that it knows as healthy. `kind`: "REPLICAS" or "SENTINELS".
    [[nodiscard]] std::size_t healthy(const std::string& kind, const std::string& name) const {
        std::size_t count = 0;
        const Reply all = command({"SENTINEL", kind, name});
        for (const Reply& each : all.elements()) {
            const std::string flags = field(each, "flags");
            count += flags == "sentinel" || (flags == "slave" && field(each, "master-link-status") == "ok")
                         ? 1U
                         : 0U;
        }
        return count;
    }

  private:
    [[nodiscard]] static std::string field(const Reply& fields, std::string_view name) {
        const std::vector<Reply>& parts = fields.elements();
        for (std::size_t i = 0; i + 1 < parts.size(); i += 2) {
            if (parts[i].text() == name) return parts[i + 1].text();
        }
        return {};
    }

    TemporaryDirectory directory_;
    const ReservedPort port_;
    std::unique_ptr<ChildProcess> process_;
};

/// Returns the configuration of a sentinel that names `master` for ever, with the first epoch. Without these
/// three commands it learns nothing of replicas and other sentinels, and they learn nothing of it.
[[nodiscard]] inline std::string lagging_behind(const std::string& name, const RedisServer& master) {
    std::string config = "sentinel monitor " + name + " 127.0.0.1 " + std::to_string(master.port()) + " 2";
    for (const char* each : {"INFO", "PUBLISH", "SUBSCRIBE"})
        config += "\nsentinel rename-command " + name + " " + each + " NO-SUCH-COMMAND";
    return config;
}

/// The moment of a failover from which a client can know the new master.
struct Switch {
    RedisServer& master;
    std::chrono::steady_clock::time_point at;  ///< The last time at which no sentinel named it.
};

/// A master, two replicas and three sentinels. They are ready for a failover when the constructor returns,
/// which takes about three seconds.
class SentinelGroup {
  public:
    static constexpr const char* name = "mymaster";
    static constexpr std::size_t size = 3;  ///< Of the servers, and of the sentinels.

    /// `arguments`: for each of the Redis servers.
    explicit SentinelGroup(std::vector<std::string> arguments = {})
        : servers_{size - 1, std::move(arguments)} {
        for (const Sentinel& each : sentinels_) each.watch(name, servers_[0], 2);
        await_ready();
    }

    [[nodiscard]] RedisServer& server(std::size_t index) { return servers_[index]; }
    [[nodiscard]] Sentinel& sentinel(std::size_t index) { return sentinels_.at(index); }

    /// The master by the word of one sentinel.
    [[nodiscard]] RedisServer& master(std::size_t asked = 0) {
        const int port = sentinel(asked).master_port(name);
        for (std::size_t i = 0; i < size; ++i) {
            if (servers_[i].port() == port) return servers_[i];
        }
        throw std::runtime_error("the sentinel names no server of the group");
    }

    /// `credentials`: such as "user:password@".
    [[nodiscard]] std::string url(const std::string& credentials = {}) const {
        std::string text = (over_tls() ? "rediss+sentinel://" : "redis+sentinel://") + credentials;
        for (const Sentinel& each : sentinels_)
            text += each.address() + (&each == &sentinels_.back() ? "/" : ",");
        return text + name;
    }

    /// A URL with only these ports, of sentinels or of relays to them.
    [[nodiscard]] static std::string url_of(const std::vector<int>& ports) {
        std::string hosts;
        for (const int each : ports)
            hosts += (hosts.empty() ? "127.0.0.1:" : ",127.0.0.1:") + std::to_string(each);
        return (over_tls() ? "rediss+sentinel://" : "redis+sentinel://") + hosts + "/" + name;
    }

    /// Waits until each sentinel knows both replicas and both other sentinels. REQUIRES: all are running.
    void await_ready() const {
        for (const Sentinel& each : sentinels_) {
            support_detail::require_soon(
                "the sentinels know the group",
                [&] {
                    return each.healthy("REPLICAS", name) == size - 1 &&
                           each.healthy("SENTINELS", name) == size - 1;
                },
                support_detail::unhurried);
        }
    }

    /// Starts a failover by hand, and returns at once. The old master stays a master for about ten seconds.
    void start_failover(std::size_t leader = 0) {
        support_detail::require_soon("a sentinel accepts the failover", [&] {
            return sentinel(leader).command({"SENTINEL", "FAILOVER", name}).text() == "OK";
        });
    }

    /// Waits until the sentinel `asked` names another master than `old`, and returns that one.
    RedisServer& await_master_after(const RedisServer& old, std::size_t asked = 0) {
        support_detail::require_soon("the failover",
                                     [&] { return sentinel(asked).master_port(name) != old.port(); });
        return master(asked);
    }

    /// Waits until the first of the sentinels `asked` names another master than `old`. REQUIRES: they run.
    Switch await_switch(const RedisServer& old, const std::vector<std::size_t>& asked = {0, 1, 2}) {
        auto round = std::chrono::steady_clock::now();
        auto last_round = round;
        auto first = asked.end();
        const auto has_switched = [&](std::size_t i) { return sentinel(i).master_port(name) != old.port(); };
        support_detail::require_soon("the failover", [&] {
            last_round = std::exchange(round, std::chrono::steady_clock::now());
            first = std::ranges::find_if(asked, has_switched);
            return first != asked.end();
        });
        return {master(*first), last_round};
    }

    /// From now on, a busy machine neither starts a failover nor aborts one. REQUIRES: all sentinels run.
    void fail_over_only_by_hand() const {
        for (const Sentinel& each : sentinels_) {
            each.command(
                {"SENTINEL", "SET", name, "down-after-milliseconds", "60000", "failover-timeout", "60000"});
        }
    }

    /// Deletes the keys that match `pattern` on a replica, as if they had never reached it.
    static void forget(const RedisServer& replica, const std::string& pattern) {
        const Reply keys = replica.command({"KEYS", pattern});
        if (keys.elements().empty()) throw std::runtime_error("the replica has no key like " + pattern);
        replica.command({"CONFIG", "SET", "replica-read-only", "no"});
        for (const Reply& each : keys.elements()) replica.command({"DEL", each.text()});
        replica.command({"CONFIG", "SET", "replica-read-only", "yes"});
    }

    /// The same on both replicas, once they have everything else. REQUIRES: no failover has happened.
    void forget_on_replicas(const std::string& pattern) {
        Replicas::await_sync(server(0), size - 1);
        for (std::size_t i = 1; i < size; ++i) forget(server(i), pattern);
    }

  private:
    Replicas servers_;
    std::array<Sentinel, size> sentinels_{Sentinel{}, Sentinel{}, Sentinel{}};
};

}  // namespace kunci::test
