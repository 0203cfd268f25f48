#pragma once

// Reads the passwords that stand beside the URL.

#include "environment.hpp"
#include "url_text.hpp"

#include <errno.h>

#include <array>
#include <cstddef>
#include <fstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>

namespace kunci::command {

/// Removes what an editor adds: a byte order mark, and line ends. Blanks may belong to a password.
[[nodiscard]] inline std::string as_typed(std::string_view saved) {
    constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";
    if (saved.starts_with(byte_order_mark)) saved.remove_prefix(byte_order_mark.size());
    return std::string{saved.substr(0, saved.find_last_not_of("\r\n") + 1)};
}

/// Throws `std::invalid_argument` unless the file has one line. The message has `setting`, the option or variable
/// that names the file. It leaves out `path`, which may be a password in the wrong place.
[[nodiscard]] inline std::string password_in_file(const std::string& path, const std::string& setting) {
    const auto refusal = [&setting](const std::string& why) {
        return std::invalid_argument{"the file of " + setting + ' ' + why};
    };
    std::array<char, 65536> bytes{};  // an access token has a few thousand
    std::ifstream file{path, std::ios::binary};
    if (file.read(bytes.data(), bytes.size())) throw refusal("is too long for a password");
    if (!file.eof()) {
        throw refusal("cannot be read: " + std::generic_category().message(errno) +
                      (path.starts_with('~') ? "; write out the '~' of its path" : ""));
    }
    std::string password = as_typed({bytes.data(), static_cast<std::size_t>(file.gcount())});
    if (password.empty()) throw refusal("is empty");
    if (password.find('\0') != std::string::npos) throw refusal("has a NUL byte; save it as UTF-8");
    if (password.find('\n') != std::string::npos) throw refusal("has several lines; leave only the password");
    if (has_redis_scheme(password)) throw refusal("has a URL; leave only the password");
    return password;
}

/// Returns the variable `name`, or the password in the file that the variable `name`_FILE names. Throws
/// `std::invalid_argument` if both are set.
[[nodiscard]] inline std::string password_of_environment(const std::string& name) {
    const std::string setting = name + "_FILE";
    const std::string path = variable(setting.c_str());
    std::string password = variable(name.c_str());
    if (path.empty()) return password;
    if (!password.empty()) throw std::invalid_argument{"set " + name + " or " + setting + ", not both"};
    return password_in_file(path, setting);
}

}  // namespace kunci::command
