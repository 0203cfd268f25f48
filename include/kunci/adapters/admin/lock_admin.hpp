#pragma once

#include <kunci/adapters/admin/types.hpp>
#include <kunci/adapters/hiredis/clients.hpp>
#include <kunci/adapters/hiredis/connections.hpp>
#include <kunci/adapters/hiredis/from_urls.hpp>
#include <kunci/client_options.hpp>
#include <kunci/connection/from_url.hpp>
#include <kunci/hiredis_options.hpp>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// libkunci.a has the admin. kunci::compiled does not, because each project that builds it would then pay for the admin.
#ifdef KUNCI_PREBUILT
#define KUNCI_ADMIN_INLINE
#else
#define KUNCI_ADMIN_INLINE inline
#endif

namespace kunci {

namespace detail::admin {
class Servers;
}  // namespace detail::admin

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
/// A server that fails costs a call one such timeout. A `Redlock` then leaves it out for five timeouts, and at most 25 s,
/// as long as a quorum of the others works.
///
/// Thread-safe. Each call blocks its thread. Copies share their connections.
class LockAdmin {
  public:
    /// Takes its URLs as `make_lock_client()` does. Sends nothing. Throws `std::invalid_argument` for the URLs and
    /// options that it refuses.
    explicit LockAdmin(detail::Urls&& urls, const ClientOptions& options = ClientOptions())
        : LockAdmin{std::move(urls), HiredisOptions(), options} {}

    /// The same, with options for each connection.
    template <detail::OptionsFor<HiredisConnection> Options = HiredisOptions>
    LockAdmin(detail::Urls&& urls, const Options& connection, const ClientOptions& options = ClientOptions())
        : state_{make_state(kunci::hiredis_connections(urls.all, connection), options)} {}

    /// \private
    /// For the command, which also locks over these connections.
    KUNCI_ADMIN_INLINE explicit LockAdmin(const detail::admin::Servers& servers);

    /// Returns the state of the lock `key`. If too few servers answer, that state is `LockStatus::State::unknown`.
    /// Throws `std::invalid_argument` for an invalid key.
    [[nodiscard]] KUNCI_ADMIN_INLINE LockStatus status(std::string_view key) const;

    /// Like `status()` for each of `keys`, in their order, but with few round trips.
    [[nodiscard]] KUNCI_ADMIN_INLINE std::vector<LockStatus> status_of_all(
        const std::vector<std::string>& keys) const;

    /// Returns one page of the locks that are taken or waited for. The servers keep nothing between two pages.
    ///
    /// It searches all keys with SCAN, so it does not block the server. A lock that is held from the first page to the
    /// last is listed, and any lock may be listed again.
    /// examples/guide/reference/admin.md has the limits of that.
    ///
    /// Throws an `Error` if a server fails and locks could be missing. The call may then be repeated with the same
    /// cursor. Throws `std::invalid_argument` for an invalid option.
    [[nodiscard]] KUNCI_ADMIN_INLINE LockPage list(const ListOptions& options = ListOptions()) const;

    /// Returns all locks with the given names, prefix or holder, for `break_locks()`. It changes nothing.
    ///
    ///     const kunci::SelectedLocks of_dead_host = admin.select({.label_prefix = "web-3:"});
    ///
    /// Throws an `Error` if a server fails and locks could be missing, and `std::invalid_argument` for an invalid selection.
    [[nodiscard]] KUNCI_ADMIN_INLINE SelectedLocks select(const LockSelection& selection) const;

    // NOLINTBEGIN(modernize-use-nodiscard): the result of an unconditional break is often of no interest

    /// Takes the lock `key` away from all its holders. Returns when it is free, or has gone to its first waiter.
    ///
    /// **That does not stop their work.** The lock first stays taken for up to 12 s, in which a live guard with the
    /// default `ttl` notices the loss: see `BreakOptions::notice`. A holder that has come since the start of the call
    /// keeps its lock.
    ///
    /// Throws an `Error` if too few servers answer. The lock may then be broken or not.
    BreakResult break_lock(std::string_view key) const {
        return run_break(key, std::nullopt, BreakOptions());
    }

    /// The same, but only if the lock still has the holder that had it when `tenure` was its `LockStatus::tenure`. A
    /// shared lock is broken if any of its holders of that time is left, and later ones then lose it too.
    [[nodiscard]] BreakResult break_lock(std::string_view key, std::string_view tenure) const {
        return run_break(key, tenure, BreakOptions());
    }

    // The next overload is a template, so that `{}` stays an empty tenure.

    /// Breaks the lock `key` with another notice period: `break_lock("k", {.notice = BreakOptions::until_lease_ends})`.
    template <int = 0>
    BreakResult break_lock(std::string_view key, const BreakOptions& options) const {
        return run_break(key, std::nullopt, options);
    }

    // NOLINTEND(modernize-use-nodiscard)

    /// Breaks only `tenure`, with another notice period.
    [[nodiscard]] BreakResult break_lock(std::string_view key, std::string_view tenure,
                                         const BreakOptions& options) const {
        return run_break(key, tenure, options);
    }

    /// Breaks the tenures in `seen`, which `select()`, `list()` or `status_of_all()` has returned. All share one notice
    /// period. Returns one report for each, in their order, and throws no `Error`.
    ///
    ///     const auto reports = admin.break_locks(admin.select({.prefix = "job:"}).locks);
    ///
    /// A shared lock loses only the holders in its `tenure`, which has at most 100 unless it is from `select()`. Foreign
    /// keys, keys without an expiry and the records of `kunci run` are spared.
    /// If the process dies meanwhile, each lock is either untouched, or becomes free after its notice.
    [[nodiscard]] KUNCI_ADMIN_INLINE std::vector<BreakReport> break_locks(
        const std::vector<LockStatus>& seen, const BreakOptions& options = BreakOptions()) const;

  private:
    struct State;

    [[nodiscard]] KUNCI_ADMIN_INLINE static std::shared_ptr<State> make_state(
        std::vector<HiredisConnection> connections, const ClientOptions& options);
    [[nodiscard]] KUNCI_ADMIN_INLINE BreakResult run_break(std::string_view key,
                                                           std::optional<std::string_view> tenure,
                                                           const BreakOptions& options) const;

    std::shared_ptr<State> state_;
};

}  // namespace kunci

#ifndef KUNCI_PREBUILT
#include <kunci/adapters/admin/definitions.hpp>
#endif
