#pragma once

#include <kunci/detail/os/read_file.hpp>

#include "url_text.hpp"

#include <cstddef>
#include <stdexcept>
#include <string>
#include <system_error>

namespace kunci::command {

/// A small file with a secret, which an option or a variable names.
struct SettingFile {
    std::string path;     ///< No message shows it, because it may be the secret in the wrong place.
    std::string setting;  ///< The option or the variable.

    [[nodiscard]] std::string name() const { return "the file of " + setting; }

    [[noreturn]] void refuse(const std::string& why) const {
        throw std::invalid_argument{name() + ' ' + why};
    }

    /// Returns the text of the file, or throws `std::invalid_argument`. `content` is for messages: "a password".
    [[nodiscard]] std::string read(const std::string& content, int flags = 0) const {
        constexpr std::size_t most = 65536;  // an access token has a few thousand bytes
        std::error_code error;
        std::string bytes = detail::os::read_file(path, most, flags, error);
        if (error == std::errc::file_too_large)
            refuse("is too long for " + content + ": it has more than 64 KiB");
        if (error) refuse("cannot be read: " + error.message() + advice_on_path());
        if (bytes.contains('\0')) refuse("has a NUL byte; save it as UTF-8");
        return bytes;
    }

  private:
    [[nodiscard]] std::string advice_on_path() const {
        if (path.starts_with('~')) return "; write out the '~' of its path";
        return has_redis_scheme(path) ? "; give the path of a file, not a URL" : "";
    }
};

}  // namespace kunci::command
