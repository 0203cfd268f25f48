#pragma once

#include "program.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::test {

/// What `kunci doctor --json` says of one or more servers.
struct Diagnosis {
    int exit_code;
    nlohmann::json document;
    std::string text;

    /// "ok", "warn", "bad"; empty if there was no such check.
    [[nodiscard]] std::string grade(std::string_view check, std::size_t server = 0) const {
        return part(check, "grade", document["servers"][server]["checks"]);
    }
    [[nodiscard]] std::string found(std::string_view check) const {
        return part(check, "found", document["servers"][0]["checks"]);
    }
    [[nodiscard]] std::string advice(std::string_view check, std::size_t server = 0) const {
        return part(check, "advice", document["servers"][server]["checks"]);
    }
    /// Of all servers together.
    [[nodiscard]] std::string common_grade(std::string_view check) const {
        return part(check, "grade", document["checks"]);
    }

  private:
    static std::string part(std::string_view check, const char* name, const nlohmann::json& findings) {
        for (const nlohmann::json& each : findings) {
            if (each["check"] == check) return each[name];
        }
        return {};
    }
};

inline std::vector<std::string> with_limits(std::vector<std::string> arguments) {
    arguments.insert(arguments.end(), {"--operation-timeout", "10s"});
    return arguments;
}

inline Diagnosis diagnose(const std::string& urls, std::vector<std::string> options = {}) {
    options.insert(options.begin(), {"doctor", "--json"});
    Program program{with_limits(options), {.url = urls}};
    const int exit_code = program.exit_code();
    EXPECT_EQ(program.err(), "");
    return {exit_code, nlohmann::json::parse(program.out()), program.out()};
}
inline Diagnosis diagnose(const RedisServer& server, const std::vector<std::string>& options = {}) {
    return diagnose(server.url(), options);
}

}  // namespace kunci::test
