#pragma once

// Finds out for `kunci doctor` what a server or its proxy refuses in a script.

#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/error.hpp>

#include "../answers.hpp"
#include "../error_text.hpp"
#include "examined_server.hpp"

#include <cstddef>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

/// Commands, each with its arguments. The first argument, if there is one, is the examined server's lock key.
using Probes = std::vector<std::vector<std::string_view>>;

/// What is refused in a script, and the way out.
struct ScriptRefusal {
    std::string cause;
    std::string advice;
};

[[nodiscard]] inline ScriptRefusal refusal_by_proxy(const std::string& words) {
    return {words,
            "switch off the proxy's check of scripts (on Alibaba Cloud, set script_check_enable to 0)"};
}

/// Returns the reply to a script that does nothing. Some proxies need a key to choose a node. The first try has
/// none, so that NOPERM is about EVAL itself.
[[nodiscard]] inline Reply run_empty_script(ExaminedServer& examined) {
    Reply reply = examined.ask({"EVAL", "return 1", "0"});
    if (!reply.is(Reply::Kind::error) || is_error(reply, "NOPERM")) return reply;
    return examined.ask({"EVAL", "return 1", "1", examined.lock_key()});
}

/// Whether `reply` is an error for which the library gives `hint`.
[[nodiscard]] inline bool calls_for(std::string_view hint, const Reply& reply) {
    const detail::ErrorPhrase* known = detail::find_phrase(reply.text());
    return reply.is(Reply::Kind::error) && known != nullptr && known->hint == hint;
}

/// Returns a refusal if a proxy objects to the text of one of `texts`. None of their commands runs.
[[nodiscard]] inline std::optional<ScriptRefusal> refusal_of_texts(
    ExaminedServer& examined, std::initializer_list<std::string_view> texts) {
    for (const std::string_view text : texts) {
        const std::string idle = "if KEYS[1] then return 1 end\n" + std::string{text};
        const Reply reply = examined.ask({"EVAL", idle, "1", examined.lock_key()});
        if (!calls_for(detail::scripts_are_checked, reply)) continue;
        return refusal_by_proxy(reply.text());
    }
    return std::nullopt;
}

/// Returns a refusal that names each of `probes` that a script cannot send. The server's own error names none.
[[nodiscard]] inline std::optional<ScriptRefusal> refusal_of_commands(ExaminedServer& examined,
                                                                      const Probes& probes) {
    // The key is a string, so a command for another type fails, and writes nothing.
    examined.ask({"SET", examined.lock_key(), "probe", "PX", "10000"});
    std::string names;
    for (const auto& probe : probes) {
        std::string script = "return redis.call('" + std::string{probe.front()} + '\'';
        for (std::size_t i = 1; i < probe.size(); ++i)
            script += i == 1 ? ", KEYS[1]" : ", '" + std::string{probe[i]} + '\'';
        const Reply reply = examined.ask({"EVAL", script + ')', "1", examined.lock_key()});
        if (calls_for(detail::script_lacks_command, reply)) names += ' ' + std::string{probe.front()};
    }
    examined.ask({"DEL", examined.lock_key()});
    if (names.empty()) return std::nullopt;
    return ScriptRefusal{"scripts cannot use:" + names, "let scripts use that (see rename-command)"};
}

/// Returns the refusal that has caused `error`, if one has. `probes`: the commands of the scripts that were tried.
[[nodiscard]] inline std::optional<ScriptRefusal> refusal_behind(const Error& error, ExaminedServer& examined,
                                                                 const Probes& probes) {
    if (says(error, detail::script_lacks_command)) return refusal_of_commands(examined, probes);
    const std::string text = text_of(error);
    const std::size_t hint = text.find(detail::scripts_are_checked);
    if (hint == std::string::npos) return std::nullopt;
    return refusal_by_proxy(text.substr(0, hint));
}

}  // namespace kunci::command
