#pragma once

#include <kunci/adapters/admin/types.hpp>
#include <kunci/adapters/hiredis/clients.hpp>
#include <kunci/adapters/hiredis/connections.hpp>
#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/client_options.hpp>
#include <kunci/connection/from_url.hpp>
#include <kunci/engine/admin/breaker.hpp>
#include <kunci/engine/admin/listing.hpp>
#include <kunci/engine/admin/readings.hpp>
#include <kunci/engine/admin/servers.hpp>
#include <kunci/lock_key.hpp>

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci {

/// Shows and breaks the locks of any client, for an admin page, a tool or a test. It reveals no token.
///
///     kunci::LockAdmin admin{"redis://127.0.0.1:6379/0"};
///     kunci::ListOptions options{.prefix = "document:"};
///     do {
///         const kunci::LockPage page = admin.list(options);
///         for (const kunci::LockStatus& lock : page.locks) show(lock.key, lock.label);
///         options.cursor = page.next;
///     } while (!options.cursor.empty());
///
/// Give it the URLs and the `ClientOptions::key_prefix` of the lock clients: one URL for a server, for Sentinel or
/// for a cluster, and several for a `Redlock`. It has connections of its own. Each command may take
/// `ClientOptions::operation_timeout`, and the other client options are ignored.
///
/// A server of a `Redlock` that has not answered is left out for five such timeouts, and at most 25 s, as long as a
/// quorum of the others works.
///
/// Thread-safe. Each call blocks its thread. Copies share their connections.
class LockAdmin {
  public:
    /// Takes its URLs as `make_lock_client()` does. Sends nothing. Throws `std::invalid_argument` if a URL or an option
    /// is invalid.
    explicit LockAdmin(detail::Urls&& urls, const ClientOptions& options = ClientOptions())
        : LockAdmin{std::move(urls), HiredisOptions(), options} {}

    /// The same, with options for each connection.
    template <detail::OptionsFor<HiredisConnection> Options = HiredisOptions>
    LockAdmin(detail::Urls&& urls, const Options& connection, const ClientOptions& options = ClientOptions())
        : servers_{kunci::hiredis_connections(urls.all, connection), options} {}

    /// \private
    /// For the command, which also locks over these connections.
    explicit LockAdmin(detail::admin::Servers servers) : servers_{std::move(servers)} {}

    /// Returns the state of the lock `key`. If too few servers answer, that state is `LockStatus::State::unknown`.
    /// Throws `std::invalid_argument` for an invalid key.
    [[nodiscard]] LockStatus status(std::string_view key) const { return read(key).status; }

    /// Like `status()` for each of `keys`, in their order, but with few round trips.
    [[nodiscard]] std::vector<LockStatus> status_of_all(const std::vector<std::string>& keys) const {
        std::vector<LockStatus> all;
        for (detail::admin::Reading& each : read_all(keys)) all.push_back(std::move(each.status));
        return all;
    }

    /// Returns one page of the locks that are taken. Neither side keeps anything between two pages.
    ///
    /// It searches all keys with SCAN, so it does not block the server. A lock that is held from the first page to the
    /// last is listed, and any lock may be listed twice. reference/admin.md has the exceptions, such as a restart.
    ///
    /// Throws an `Error` if a server fails and locks could be missing. The call may then be repeated with the same
    /// cursor. Throws `std::invalid_argument` for an invalid option.
    [[nodiscard]] LockPage list(const ListOptions& options = ListOptions()) const {
        return detail::admin::Listing{servers_, options}.read_page();
    }

    /// Takes the lock `key` away from all its holders. Returns when it is free, or has gone to its first waiter.
    ///
    /// **That does not stop their work.** The lock first stays taken for 1.5 s, so that a guard with default options
    /// notices the loss before the next holder begins. A holder that has come since the start of the call keeps its lock.
    ///
    /// Throws an `Error` if too few servers answer. The lock may then be broken or not.
    // NOLINTNEXTLINE(modernize-use-nodiscard): the result is often of no interest
    BreakResult break_lock(std::string_view key) const {
        return detail::admin::break_lock(servers_, read(key), std::nullopt);
    }

    /// The same, but only if the lock still has the holder that had it when `tenure` was its `LockStatus::tenure`. A
    /// shared lock is broken if any of its holders of that time is left, and later ones then lose it too.
    [[nodiscard]] BreakResult break_lock(std::string_view key, std::string_view tenure) const {
        return detail::admin::break_lock(servers_, read(key), tenure);
    }

  private:
    [[nodiscard]] std::vector<detail::admin::Reading> read_all(std::span<const std::string> keys) const {
        for (const std::string& key : keys) static_cast<void>(LockKey{servers_.key_prefix(), key});
        std::vector<detail::admin::Reading> readings = detail::admin::read_locks(servers_, keys);
        detail::admin::add_holders(servers_, readings, {});
        return readings;
    }
    [[nodiscard]] detail::admin::Reading read(std::string_view key) const {
        const std::string name{key};
        return std::move(read_all({&name, 1}).front());
    }

    detail::admin::Servers servers_;
};

}  // namespace kunci
