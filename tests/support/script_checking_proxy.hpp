#pragma once

#include <kunci/connection/reply.hpp>

#include "support/redis_server.hpp"
#include "support/resp_framer.hpp"
#include "support/stand_in.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace kunci::test {

/// What a proxy asks of each call in a script.
enum class ScriptRule : std::uint8_t {
    keys_by_index,     ///< It writes its key as KEYS[n]. The script must have a key, too.
    literal_commands,  ///< It is `redis.call` or `redis.pcall`, with one literal for its command.
};

inline constexpr std::array rules_of_spelling{ScriptRule::keys_by_index, ScriptRule::literal_commands};

/// Plays the proxy of a managed cluster, which reads each script and refuses those that break its rule. The errors
/// about spelling are those of Alibaba Cloud. REQUIRES: its clients are destroyed first.
class ScriptCheckingProxy {
  public:
    explicit ScriptCheckingProxy(ScriptRule rule) : rule_{rule} {}

    [[nodiscard]] std::string url() const { return stand_in_.url(); }
    [[nodiscard]] const RedisServer& server() const { return stand_in_.real_server(); }
    /// How many scripts it has refused.
    [[nodiscard]] int refusals() const { return refusals_; }
    /// How many scripts were called by their digests.
    [[nodiscard]] int calls() const { return calls_; }

  private:
    /// A refused script never reaches the server. So its digest gets NOSCRIPT, and its text follows.
    std::optional<Reply> answer(std::string_view request) {
        const std::string name = RespFramer::name_of(request);
        if (name == "EVALSHA") ++calls_;
        const char* error = name == "EVAL" ? objection_to(request) : nullptr;
        if (error == nullptr) return std::nullopt;
        ++refusals_;
        return Reply::error(error);
    }

    [[nodiscard]] const char* objection_to(std::string_view request) const {
        if (rule_ == ScriptRule::keys_by_index && request.starts_with("*3\r\n"))
            return "ERR for redis cluster, eval/evalsha number of keys can't be negative or zero";
        for (const std::string_view function : {"redis.call", "redis.pcall"}) {
            for (std::size_t at = 0; (at = request.find(function, at)) != std::string_view::npos;) {
                at += function.size();
                if (const char* error = objection_to_call(request.substr(at))) return error;
            }
        }
        return nullptr;
    }

    /// `call`: the text behind the name of the function.
    [[nodiscard]] const char* objection_to_call(std::string_view call) const {
        const std::string_view rest = call.starts_with("('") ? call.substr(call.find('\'', 2) + 1) : "";
        const bool has_arguments = rest.starts_with(',');
        if (rule_ == ScriptRule::literal_commands && !has_arguments && !rest.starts_with(')'))
            return "ERR bad lua script for redis cluster, first parameter of redis.call/redis.pcall must be "
                   "a single literal string";
        const bool has_key = has_arguments && !call.starts_with("('publish'");
        if (rule_ == ScriptRule::keys_by_index && has_key && !rest.starts_with(", KEYS["))
            return "ERR bad lua script for redis cluster, all the keys that the script uses should be passed "
                   "using the KEYS array, and KEYS should not be in expression";
        return nullptr;
    }

    const ScriptRule rule_;
    std::atomic<int> refusals_ = 0;
    std::atomic<int> calls_ = 0;
    StandIn stand_in_{[this](const std::string& request) { return answer(request); }};
};

}  // namespace kunci::test
