#pragma once

// The check of `kunci doctor` for an address that spreads its connections over several servers, as a Kubernetes Service
// does that selects a master and its replicas.

#include <kunci/error.hpp>
#include <kunci/hiredis.hpp>

#include "../answers.hpp"
#include "examined_server.hpp"
#include "findings.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

/// Asks for one key by SET NX on one connection after another. One master grants it once, a replica answers READONLY,
/// and a second master grants it again.
///
/// INFO would not do: a user may lack the right to it, and a proxy that sends each key to one shard may answer it from
/// any shard.
class BalancerCheck {
  public:
    explicit BalancerCheck(const ExaminedServer& examined) : examined_{examined} {}

    /// Returns nothing if all connections have led to the same keys. Call it once.
    [[nodiscard]] std::optional<Finding> run() {
        std::optional<Finding> finding;
        try {
            finding = compare_connections();
        } catch (const Error& error) {
            finding = Finding{
                Grade::warn, name, "not known, since a further connection has failed: " + text_of(error),
                "see that the address leads to one server, and that it has room for more clients"};
        }
        for (HiredisConnection& holder : holders_) remove_key(holder);
        return finding;
    }

  private:
    static constexpr const char* name = "balancer";
    /// A balancer that chooses between two servers at random sends them all to the same one in 1 of 32768 runs.
    static constexpr int connections = 16;
    static constexpr std::chrono::milliseconds ttl{10'000};

    [[nodiscard]] std::optional<Finding> compare_connections() {
        const TimePoint expiry = SteadyClock::now() + ttl;
        bool has_replica = false;
        // Only those that have got the key stay open, because a hosted server may allow few clients.
        HiredisConnection connection = examined_.connect_apart();
        for (int i = 0; i < connections; ++i) {
            const Reply reply =
                ask(connection, timeout(), {"SET", key_, "probe", "NX", "PX", std::to_string(ttl.count())});
            if (const std::optional<Error> refusal = error_in(reply, connection, "READONLY")) {
                if (holders_.empty()) break;  // the checks of rights and locks explain it
                throw Error{*refusal};
            }
            has_replica = has_replica || is_error(reply, "READONLY");
            if (reply.is(Reply::Kind::status)) {
                holders_.push_back(std::exchange(connection, examined_.connect_apart()));
            } else {
                connection.reconnect();
            }
            if (has_replica && !holders_.empty()) return master_and_replica();
            if (SteadyClock::now() >= expiry) break;  // the same master may have granted the key again
            if (holders_.size() > 1) return several_masters();
        }
        return std::nullopt;
    }

    [[nodiscard]] static Finding master_and_replica() {
        return {Grade::bad, name,
                "this address leads to a master on some connections, and to a replica on others: locks fail "
                "at random",
                "use an address of the master alone, or a redis+sentinel:// URL; in Kubernetes, a Service "
                "must select only the master's pod"};
    }

    [[nodiscard]] static Finding several_masters() {
        return {Grade::bad, name,
                "this address leads to several masters: two connections were granted the same lock",
                "use the address of one server, or list each for a Redlock; in Kubernetes, a Service must "
                "select only one pod"};
    }

    /// Only the connection that has got the key is sure to lead to it. A user without DEL lets it expire at once.
    void remove_key(HiredisConnection& holder) const {
        try {
            if (is_error(ask(holder, timeout(), {"DEL", key_}), "NOPERM"))
                static_cast<void>(ask(holder, timeout(), {"SET", key_, "probe", "XX", "PX", "1"}));
        } catch (const Error&) {  // NOLINT(bugprone-empty-catch): the key expires
        }
    }

    [[nodiscard]] TimeSpan timeout() const { return examined_.options().client.operation_timeout; }

    const ExaminedServer& examined_;
    // The other checks have another key, in case this one cannot be deleted.
    const std::string key_ = std::string{examined_.lock_key()} + '0';
    std::vector<HiredisConnection> holders_;
};

}  // namespace kunci::command
