#pragma once

// The result of one check of `kunci doctor`.

#include <string>
#include <vector>

namespace kunci::command {

enum class Grade { ok, warn, bad };

[[nodiscard]] inline const char* name_of(Grade grade) {
    return grade == Grade::ok ? "ok" : grade == Grade::warn ? "warn" : "bad";
}

struct Finding {
    Grade grade;
    std::string check;  ///< One word. It must never change: scripts match it in the JSON.
    std::string found;
    std::string advice = {};
};

using Findings = std::vector<Finding>;

/// What `kunci doctor` has found on one server, or on a cluster as a whole.
struct Diagnosis {
    std::string address;
    std::string run_id = {};  ///< Empty if the server does not report it.
    Findings findings = {};
    std::string error = {};  ///< Why the examination ended early. Empty if it completed.
};

/// Returns the ACL command that grants `rights` to `user`. Each right in `rights` has a space before it.
[[nodiscard]] inline std::string grant(const std::string& user, const std::string& rights) {
    return "ACL SETUSER " + (user.empty() ? "default" : user) + rights;
}

}  // namespace kunci::command
