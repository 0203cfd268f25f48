#pragma once

// The options of `kunci`: one struct per subcommand. main.cpp fills them from the command line.

#include <kunci/adapters/admin/types.hpp>
#include <kunci/client_options.hpp>
#include <kunci/hiredis_options.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace kunci::command {

/// The exit codes of kunci itself, as opposed to the command's. They follow sysexits.h where it has a match.
namespace exit_code {
inline constexpr int failure = 1;   ///< A check found a problem, or there is no such lock.
inline constexpr int usage = 64;    ///< EX_USAGE
inline constexpr int trouble = 69;  ///< EX_UNAVAILABLE: Redis cannot be used.
inline constexpr int lost = 74;     ///< EX_IOERR: the lock was lost while the command ran.
inline constexpr int busy = 75;     ///< EX_TEMPFAIL: another client holds the lock.
inline constexpr int not_runnable = 126;
inline constexpr int not_found = 127;
inline constexpr int signalled = 128;  ///< Plus the signal number.
}  // namespace exit_code

/// Which servers the locks live on: one, or several independent ones.
struct ServerOptions {
    std::vector<std::string> urls = {};
    ClientOptions client = {};
    HiredisOptions connection = {};  ///< Its `credentials` are for the URLs that have no password.
    TimeSpan patience = std::chrono::seconds{10};  ///< See `Patience`.
    /// In place of `credentials`, with which an endless wait would hope for another password.
    std::string fixed_password = {};
};

struct RunOptions {
    ServerOptions servers = {};
    std::string key = {};
    LockOptions lock = {.fencing = true};
    /// The command runs once in each period of this length. With 0, it runs every time.
    TimeSpan once_per = {};
    /// With `once_per`, a run that has failed or died does not count.
    bool retry_failed = false;
    /// With `once_per`, a job that is due waits for a busy lock, for its `leeway` at most. Unlike `lock.wait_timeout`,
    /// that is no wait for a server.
    bool waits_while_busy = false;
    /// A skipped command reports a holder that has had the lock for so long. The default depends on the job.
    std::optional<TimeSpan> warn_after = std::nullopt;
    /// Goes back to waiting whenever the command ends or the lock is lost.
    bool restart = false;
    /// The command gets SIGTERM this long before the lease expires. The default depends on the ttl.
    std::optional<TimeSpan> grace = std::nullopt;
    int busy_exit_code = exit_code::busy;
    int trouble_exit_code = exit_code::trouble;
    int lost_exit_code = exit_code::lost;
    std::vector<std::string> command = {};

    /// Whether others may hold the lock at the same time. A limit of 1 is the ordinary lock.
    [[nodiscard]] bool shares() const { return detail::wants_to_share(lock); }

    /// Whether to keep a `History`. With --no-fencing, users expect no key besides the lock.
    [[nodiscard]] bool keeps_history() const {
        return warn_after ? *warn_after != TimeSpan::max() : lock.fencing;
    }
};

struct StatusOptions {
    ServerOptions servers = {};
    std::vector<std::string> keys = {};                ///< If empty, the locks that are held are listed.
    std::optional<std::string> prefix = std::nullopt;  ///< Of the names in that list.
    std::size_t limit = 100;                           ///< The most locks to list.
    bool watch = false;
    bool json = false;
};

struct ReleaseOptions {
    ServerOptions servers = {};
    std::string key = {};
    std::string token = {};
    bool json = false;
};

struct BreakOptions {
    ServerOptions servers = {};
    LockSelection selection = {};  ///< Its `names` are the keys as they were typed.
    std::optional<TimeSpan> notice = std::nullopt;
    bool yes = false;
    bool dry_run = false;
    bool json = false;

    /// Whether only one key is given. That key is broken even if it is foreign, or a record of --once-per.
    [[nodiscard]] bool is_of_one_key() const {
        return selection.names.size() == 1 && !selection.prefix && !selection.label &&
               !selection.label_prefix && !selection.everything;
    }
};

struct DoctorOptions {
    ServerOptions servers = {};
    bool json = false;
};

// Each subcommand returns the exit code of the process. The library's exceptions propagate.
int run(const RunOptions& options);
int status(const StatusOptions& options);
int release(const ReleaseOptions& options);
int break_one(const BreakOptions& options);
int break_many(const BreakOptions& options);
int doctor(const DoctorOptions& options);

}  // namespace kunci::command
