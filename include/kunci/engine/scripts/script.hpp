#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply_kinds.hpp>
#include <kunci/detail/assert.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>

// A script states its contract in its first comment, and names its arguments. The functions that it shares with
// others follow, and then its own steps. Its decisive write comes last, because Redis does not roll back a script
// that fails halfway.
//
// The scripts run on Lua 5.1, and on Dragonfly's Lua 5.4. There, `math.min` and `math.max` convert no string, and a
// float in a reply becomes a string. So a number that may be a float is returned through `math.floor`.

namespace kunci::detail::scripts {

/// A Lua script and the SHA-1 digest under which the server caches it.
struct Script {
    constexpr Script(std::string_view lua, std::string_view digest, int key_count, ReplyKinds kinds)
        : text{lua}, sha1{digest}, replies{kinds}, keys{static_cast<char>('0' + key_count)} {
        KUNCI_ASSERT(key_count >= 1 && key_count <= 9);
        char* at = by_digest.data();
        for (const std::string_view part :
             {std::string_view{"$7\r\nEVALSHA\r\n$40\r\n"}, sha1, std::string_view{"\r\n$1\r\n"},
              std::string_view{&keys, 1}, std::string_view{"\r\n"}}) {
            for (const char each : part) *at++ = each;
        }
    }

    /// `lua`: the result of `joined`.
    template <std::size_t size>
    constexpr Script(const std::array<char, size>& lua, std::string_view digest, int key_count,
                     ReplyKinds kinds)
        : Script{std::string_view{lua.data(), size}, digest, key_count, kinds} {}

    /// `argument`: the first one of EVAL or EVALSHA.
    [[nodiscard]] constexpr bool is_named_by(std::string_view argument) const {
        return argument == sha1 || argument == text;
    }

    std::string_view text;
    std::string_view sha1;
    ReplyKinds replies;
    char keys;                         ///< The number of keys, as an ASCII digit.
    std::array<char, 67> by_digest{};  ///< The EVALSHA command up to the first key, in wire format.
};

/// Returns the string literals as one text, without their final zeros.
template <std::size_t... sizes>
[[nodiscard]] constexpr auto joined(const char (&... parts)[sizes]) {  // NOLINT(*-avoid-c-arrays): literals
    std::array<char, ((sizes - 1) + ...)> text{};
    char* at = text.data();
    ((at = std::copy_n(parts, sizes - 1, at)), ...);
    return text;
}

/// Returns the number in the line `local NAME = 123` of `lua`. So a number that C++ needs too stands only there.
/// It may be in quotes: Redis takes longer to convert a number than to run a small command.
[[nodiscard]] consteval std::int64_t constant(std::string_view lua, std::string_view name) {
    constexpr std::string_view start = "\nlocal ";
    constexpr std::string_view equals = " = ";
    // Not `find`: with -fsanitize=undefined, g++ does not run that at compile time.
    std::size_t at = 0;
    while (lua[at] != '\n' || !lua.substr(at).starts_with(start) ||
           !lua.substr(at + start.size()).starts_with(name) ||
           !lua.substr(at + start.size() + name.size()).starts_with(equals))
        ++at;
    lua.remove_prefix(at + start.size() + name.size() + equals.size());
    if (lua.front() == '\'') lua.remove_prefix(1);
    const std::int64_t sign = lua.front() == '-' ? -1 : 1;
    std::int64_t number = 0;
    for (at = sign < 0 ? 1 : 0; lua[at] >= '0' && lua[at] <= '9'; ++at)
        number = 10 * number + (lua[at] - '0');
    return sign * number;
}

/// How a command names its script: by digest (EVALSHA) or by text (EVAL). The text is sent after a NOSCRIPT
/// reply, and the server then caches it.
enum class Form { digest, text };

/// Call when a server wants the text of a script. Returns true if the request must be sent again. Returns false
/// if it had the text already, so a server that always asks for it causes no endless loop.
[[nodiscard]] constexpr bool fall_back_to_text(Form& form) {
    return std::exchange(form, Form::text) == Form::digest;
}

/// Returns the start of a command that runs `script` on `key_count` keys. The caller adds the keys, then the other
/// arguments.
[[nodiscard]] inline Command call(const Script& script, Form form, int key_count) {
    Command command = command_with_replies(form == Form::digest ? "EVALSHA" : "EVAL", script.replies);
    command.add(form == Form::digest ? script.sha1 : script.text).add(key_count);
    return command;
}

/// The same with the script's usual number of keys.
[[nodiscard]] inline Command call(const Script& script, Form form) {
    Command command = form == Form::digest
                          ? Command::formatted({script.by_digest.data(), script.by_digest.size()}, 3)
                          : call(script, form, script.keys - '0');
    annotations_of(command).replies = script.replies;
    return command;
}

}  // namespace kunci::detail::scripts
