#pragma once

#include "process_tree.hpp"

#include <signal.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <set>
#include <vector>

namespace kunci::command {

/// The processes of a command. A descendant belongs to the job if it is in kunci's session, or if its parent
/// belongs to the job. An orphan in another session is a daemon, and does not belong to it.
///
/// REQUIRES: the calling process is their nearest ancestor that is a subreaper (`PR_SET_CHILD_SUBREAPER`), so
/// that it adopts the orphans among them.
class Job {
  public:
    struct Processes {
        /// The process groups of all live processes. There may be several: timeout(1) creates its own group,
        /// su(1) a whole session, and a shell with job control one group per job.
        std::set<pid_t> groups = {};
        std::set<pid_t> sessions = {};
        /// True if no process is left. An exited process counts until it is reaped. A scan is not atomic, so
        /// it may have missed orphans that the process left to us.
        bool are_over = true;
        /// True if processes are left but cannot be found: /proc does not show them, and they have left the
        /// command's group.
        bool are_hidden = false;
        /// True if there are descendants that do not belong to the job.
        bool has_daemons = false;
        /// A live process whose parent is not one of the others, or 0 if none is known.
        pid_t first = 0;
    };

    /// Returns the processes that belong to the job now. `command` is the command's process id. `outsider` is
    /// a child of this process that is not part of the job, or 0.
    [[nodiscard]] Processes scan(pid_t command, pid_t outsider = 0) const {
        const ProcessTree tree;
        const std::vector<pid_t> children = tree.children_of(::getpid());
        if (children.empty()) return scan_without_proc(command);
        Processes found;
        for (const pid_t child : children) {
            if (child != outsider) visit(child, child == command, tree, found);
        }
        return found;
    }

    /// Keeps the processes of `sessions` in the job even if they become orphans. Call it before ending the
    /// job: otherwise the work under su(1) would count as a daemon once su has died.
    void pin(const std::set<pid_t>& sessions) { sessions_.insert(sessions.begin(), sessions.end()); }

    /// Makes every descendant part of the job from now on, daemons included.
    void pin_all() { has_all_ = true; }

  private:
    void visit(pid_t process, bool parent_belongs, const ProcessTree& tree, Processes& found) const {
        // -1 if the process has just ended. kill(2) would take that value for a different target.
        const pid_t group = ::getpgid(process);
        const pid_t session = ::getsid(process);
        const bool belongs = has_all_ || parent_belongs || sessions_.contains(session);
        if (belongs) found.are_over = false;
        if (!belongs) found.has_daemons = true;
        if (belongs && session > 0) found.sessions.insert(session);
        if (belongs && group > 0 && !ProcessTree::has_ended(process)) {
            found.groups.insert(group);
            if (found.first == 0) found.first = process;
        }
        for (const pid_t child : tree.children_of(process)) visit(child, belongs, tree, found);
    }

    /// Asks the kernel for children, because there may be some although /proc shows none. Every child counts
    /// here, since a daemon cannot be distinguished from the command's work.
    [[nodiscard]] static Processes scan_without_proc(pid_t command) {
        if (!has_child(P_ALL, 0)) return {};
        // If one of our children is in the group, the group id cannot have been reused.
        if (has_child(P_PGID, command)) return {.groups = {command}, .are_over = false};
        return {.are_over = false, .are_hidden = true};
    }

    /// True if this process has a child that matches `kind` and `id`. Does not reap it.
    [[nodiscard]] static bool has_child(idtype_t kind, pid_t id) {
        siginfo_t ended{};
        return ::waitid(kind, static_cast<id_t>(id), &ended, WEXITED | WNOHANG | WNOWAIT) == 0;
    }

    std::set<pid_t> sessions_{::getsid(0)};
    bool has_all_ = false;
};

}  // namespace kunci::command
