#pragma once

// What a `kunci run` tells those in its job, through the environment:
//
//     KUNCI_OUTER_LOCKS     the process id of its watchdog; then a digest of its token, and those of the runs around it
//     KUNCI_OUTER_ONCE_PER  the key of a run that counts for its period, however the job ends
//
// A digest names a tenure. Keys and URLs would not do: one lock has many spellings, and one name many servers.

#include "../environment.hpp"
#include "../options.hpp"
#include "process_tree.hpp"

#include <stdlib.h>
#include <sys/types.h>
#include <unistd.h>

#include <cstdint>
#include <iterator>
#include <sstream>
#include <string>
#include <vector>

namespace kunci::command {

/// The runs of kunci to whose jobs a process belongs. REQUIRES: the process has only one thread.
struct OuterRuns {
    std::vector<std::int64_t> holders = {};  ///< The digests of their tokens.
    std::string periodic_key = {};           ///< Empty if none uses up its period.

    /// Finds none in a daemon, which has inherited the variables but may wait for the job's lock.
    [[nodiscard]] static OuterRuns of_this_process() {
        std::istringstream numbers{variable("KUNCI_OUTER_LOCKS")};
        pid_t watchdog = 0;
        if (!(numbers >> watchdog) || !is_in_job_of(watchdog)) return {};
        return {{std::istream_iterator<std::int64_t>{numbers}, {}}, variable("KUNCI_OUTER_ONCE_PER")};
    }

    /// Returns what the job of a run with `options` finds around it, but for that run's own token.
    [[nodiscard]] OuterRuns inside(const RunOptions& options) const {
        const bool uses_up_period = options.once_per > TimeSpan{} && !options.retry_failed;
        return {holders, uses_up_period ? options.key : periodic_key};
    }

    /// Sets the variables. REQUIRES: this process is the watchdog, and its run has a token with the digest `holder`.
    void pass_on(std::int64_t holder) const {
        std::string numbers = std::to_string(::getpid()) + ' ' + std::to_string(holder);
        for (const std::int64_t each : holders) numbers += ' ' + std::to_string(each);
        ::setenv("KUNCI_OUTER_LOCKS", numbers.c_str(), 1);
        ::unsetenv("KUNCI_OUTER_ONCE_PER");
        if (!periodic_key.empty()) ::setenv("KUNCI_OUTER_ONCE_PER", periodic_key.c_str(), 1);
    }

  private:
    /// The rule of `Job`, seen from below.
    [[nodiscard]] static bool is_in_job_of(pid_t watchdog) {
        const pid_t session = ::getsid(watchdog);
        if (session < 0) return false;
        for (pid_t each = ::getpid(); each > 0 && each != watchdog; each = ProcessTree::parent_of(each)) {
            if (::getsid(each) == session) return true;
        }
        return false;
    }
};

}  // namespace kunci::command
