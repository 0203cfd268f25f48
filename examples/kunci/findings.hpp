#pragma once

// What `kunci doctor` says of one thing that it has checked.

#include <string>
#include <vector>

namespace kunci::command {

enum class Grade { ok, warn, bad };

[[nodiscard]] inline const char* name_of(Grade grade) {
    return grade == Grade::ok ? "ok" : grade == Grade::warn ? "warn" : "bad";
}

struct Finding {
    Grade grade;
    std::string check;  ///< One word. Scripts look for it in the JSON, so it never changes.
    std::string found;
    std::string advice = {};
};

using Findings = std::vector<Finding>;

/// The command that gives a user more rights. `rights`: each with a space before it.
[[nodiscard]] inline std::string grant(const std::string& user, const std::string& rights) {
    return "ACL SETUSER " + (user.empty() ? "default" : user) + rights;
}

}  // namespace kunci::command
