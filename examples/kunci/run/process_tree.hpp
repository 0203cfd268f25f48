#pragma once

#include <sys/types.h>
#include <unistd.h>

#include <charconv>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <sstream>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::command {

/// Finds the children of a process in /proc (see proc(5)). Use a new object for each scan. Finds no children
/// if /proc is missing or belongs to another PID namespace.
class ProcessTree {
  public:
    ProcessTree() {
        const std::string self = std::to_string(::getpid());
        std::error_code error;
        if (std::filesystem::read_symlink("/proc/self", error) != self) return;
        // Only kernels with CONFIG_PROC_CHILDREN have these lists. The fallback, reading the parent of every
        // process, is slower.
        has_lists_ = std::ifstream{"/proc/" + self + "/task/" + self + "/children"}.is_open();
        if (!has_lists_) read_all_parents();
    }

    [[nodiscard]] std::vector<pid_t> children_of(pid_t parent) const {
        if (has_lists_) return read_lists_of(parent);
        const auto known = children_.find(parent);
        return known == children_.end() ? std::vector<pid_t>{} : known->second;
    }

    /// Whether the process has ended, reaped or not.
    [[nodiscard]] static bool has_ended(pid_t process) {
        const std::optional<Status> status = status_of(process);
        return !status || status->state == 'Z';
    }

    /// Returns the name of its program, as ps(1) shows it. Empty if it is not known.
    [[nodiscard]] static std::string name_of(pid_t process) {
        std::string name;
        std::getline(std::ifstream{"/proc/" + std::to_string(process) + "/comm"}, name);
        return name;
    }

    /// Returns 0 if the parent is not known.
    [[nodiscard]] static pid_t parent_of(pid_t process) {
        const std::optional<Status> status = status_of(process);
        return status ? status->parent : 0;
    }

  private:
    struct Status {
        char state = 0;
        pid_t parent = 0;
    };

    [[nodiscard]] static std::optional<Status> status_of(pid_t process) {
        std::ifstream file{"/proc/" + std::to_string(process) + "/stat"};
        std::string stat;
        std::getline(file, stat, '\0');
        const auto name_end = stat.rfind(')');  // the name may have any character
        if (name_end == std::string::npos) return std::nullopt;
        Status status;
        std::istringstream{stat.substr(name_end + 1)} >> status.state >> status.parent;
        return status;
    }

    [[nodiscard]] static std::vector<pid_t> read_lists_of(pid_t parent) {
        std::vector<pid_t> all;
        std::error_code over;  // ignored: a process that exits during the scan counts as already gone
        std::filesystem::directory_iterator thread{"/proc/" + std::to_string(parent) + "/task", over};
        for (; !over && thread != std::filesystem::directory_iterator{}; thread.increment(over)) {
            std::ifstream children{thread->path() / "children"};
            for (pid_t child = 0; children >> child;) all.push_back(child);
        }
        return all;
    }

    void read_all_parents() {
        std::error_code error;
        std::filesystem::directory_iterator entry{"/proc", error};
        for (; !error && entry != std::filesystem::directory_iterator{}; entry.increment(error)) {
            const std::string name = entry->path().filename();
            pid_t process = 0;
            if (std::from_chars(name.data(), name.data() + name.size(), process).ec != std::errc{}) continue;
            if (const auto status = status_of(process)) children_[status->parent].push_back(process);
        }
    }

    bool has_lists_ = false;
    std::map<pid_t, std::vector<pid_t>> children_;  // by parent; only where the kernel has no lists
};

}  // namespace kunci::command
