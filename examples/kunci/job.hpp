#pragma once

#include "process_tree.hpp"

#include <signal.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <set>
#include <vector>

namespace kunci::command {

/// The processes of a command: itself and what it has started. To be asked by their first ancestor that is a subreaper
/// (`PR_SET_CHILD_SUBREAPER`), which gets those that have lost their parent.
class Job {
  public:
    struct Processes {
        /// Of all that live. They may be several: timeout(1) makes one for itself, su(1) a whole session, and a shell with job
        /// control a group for each of its jobs.
        std::set<pid_t> groups;
        /// Nobody is left. A process that has ended counts until it is reaped: it may have left us children behind our back, since
        /// one look takes its time.
        bool are_over = true;
        /// Processes are left, but none can be found: /proc does not show them, and they have left the command's group.
        bool are_hidden = false;
    };

    /// Who has lost his parent and is in a session that was not seen before has left on purpose, as daemons do. `command`: its
    /// process.
    [[nodiscard]] Processes look(pid_t command) {
        const ProcessTree tree;
        const std::vector<pid_t> children = tree.children_of(::getpid());
        if (children.empty()) return look_without_proc(command);
        Processes found;
        for (const pid_t child : children) {
            if (child == command || sessions_.count(::getsid(child)) != 0) add(child, tree, found);
        }
        return found;
    }

  private:
    void add(pid_t process, const ProcessTree& tree, Processes& found) {
        found.are_over = false;
        const pid_t group =
            ::getpgid(process);  // -1 if it has just ended, which kill(2) would take for another target
        if (group > 0) sessions_.insert(::getsid(process));
        if (group > 0 && !ProcessTree::has_ended(process)) found.groups.insert(group);
        for (const pid_t child : tree.children_of(process)) add(child, tree, found);
    }

    /// That /proc shows no child does not prove that there is none, so the kernel is asked.
    /// Every child counts here, since a daemon cannot be told from the command's work.
    [[nodiscard]] static Processes look_without_proc(pid_t command) {
        if (!has_child(P_ALL, 0)) return {};
        // A child of ours in the group proves that its number has not gone to another process.
        if (has_child(P_PGID, command)) return {.groups = {command}, .are_over = false};
        return {.groups = {}, .are_over = false, .are_hidden = true};
    }

    /// Reaps nothing.
    [[nodiscard]] static bool has_child(idtype_t kind, pid_t id) {
        siginfo_t ended{};
        return ::waitid(kind, static_cast<id_t>(id), &ended, WEXITED | WNOHANG | WNOWAIT) == 0;
    }

    std::set<pid_t> sessions_{::getsid(0)};
};

}  // namespace kunci::command
