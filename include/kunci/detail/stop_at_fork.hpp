#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/at_fork.hpp>
#include <kunci/detail/os/stop_flag.hpp>

#include <stop_token>

namespace kunci::detail {

/// Stops the tokens of a stop source in every child that the process forks while this object lives. They are
/// stopped before fork() returns in the child. Thread-safe.
///
/// Stop callbacks registered before the fork do not run in the child, for two reasons. First, most children
/// are about to exec: a callback that aborts or signals other processes would end work whose lock is still
/// held. Second, a callback may live on the stack of a thread that does not exist in the child.
class StopAtFork {
  public:
    /// REQUIRES: `source` outlives this object.
    explicit StopAtFork(const std::stop_source& source)
        : at_fork_{[&source] { os::stop_without_callbacks(source); }} {
        KUNCI_ASSERT(source.stop_possible());
    }

  private:
    AtFork at_fork_;
};

/// Returns a token that is already stopped.
[[nodiscard]] inline std::stop_token stopped_token() {
    std::stop_source source;
    source.request_stop();
    return source.get_token();
}

}  // namespace kunci::detail
