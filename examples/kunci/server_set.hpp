#pragma once

#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/admin.hpp>

#include "messages.hpp"
#include "options.hpp"
#include "patience.hpp"
#include "servers.hpp"
#include "shared_connection.hpp"

#include <string>
#include <vector>

namespace kunci::command {

using detail::admin::Copies;
using detail::admin::Copy;
using detail::admin::Haste;
using detail::admin::Outcomes;
using detail::admin::Replies;

/// One connection to each server, for the lock client, the `LockAdmin` and the command's records. Thread-safe.
class ServerSet : public detail::admin::Servers {
  public:
    /// Sends nothing. Throws `std::invalid_argument` if a URL or an option is invalid.
    explicit ServerSet(const ServerOptions& options) : Servers{connect_all(options), options.client} {}

    /// Throws `std::invalid_argument` for URLs that a lock client refuses.
    [[nodiscard]] LockAdmin admin() const { return LockAdmin{static_cast<const Servers&>(*this)}; }

    /// Returns, for example, "127.0.0.1:6379/0".
    [[nodiscard]] std::string addresses_in_words() const {
        std::string text;
        for (const auto& each : connections())
            text += (text.empty() ? "" : ", ") + printable(each->address());
        return text;
    }

    /// Calls `use` with a `DistributedLock` for one server, or a `Redlock` for several. Returns the result of
    /// `use`.
    auto with_locks(const ClientOptions& client, const auto& use) const {
        const std::vector<SharedConnection> shared(connections().begin(), connections().end());
        if (size() == 1) {
            DistributedLock locks{shared.front(), client};
            return use(static_cast<LockOperations&>(locks));
        }
        Redlock<SharedConnection> locks{shared, client};
        return use(static_cast<LockOperations&>(locks));
    }

    /// Sends one command to all servers. Throws one server's `Error` unless a quorum accepts it.
    [[nodiscard]] Replies ask_quorum(const Command& command, const Haste& haste) const {
        Replies replies = replies_to(command, haste);
        if (lack_quorum(replies.errors)) throw reason_among(replies.errors, size());
        return replies;
    }

  private:
    [[nodiscard]] static std::vector<HiredisConnection> connect_all(const ServerOptions& options) {
        std::vector<HiredisConnection> all;
        for (const std::string& url : options.urls) all.push_back(connect(url, options));
        return all;
    }
};

/// Throws one server's `Error` unless a quorum has answered.
inline void require_quorum(const Copies& copies) {
    if (copies.answered() < copies.quorum()) throw reason_among(copies.errors, copies.servers);
}

}  // namespace kunci::command
