#pragma once

#include "url_text.hpp"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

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
        constexpr std::size_t too_long = 65536;  // an access token has a few thousand bytes
        std::string bytes(too_long, '\0');
        std::size_t size = 0;
        const int file = ::open(path.c_str(), flags | O_RDONLY | O_CLOEXEC | O_NOCTTY);
        ssize_t got = file < 0 ? -1 : 0;
        while (file >= 0 && size < too_long && (got = ::read(file, &bytes[size], too_long - size)) > 0)
            size += static_cast<std::size_t>(got);
        const int error = errno;
        if (file >= 0) ::close(file);
        if (got < 0) refuse("cannot be read: " + std::generic_category().message(error) + advice_on_path());
        if (size == too_long) refuse("is too long for " + content);
        bytes.resize(size);
        if (bytes.find('\0') != std::string::npos) refuse("has a NUL byte; save it as UTF-8");
        return bytes;
    }

  private:
    [[nodiscard]] std::string advice_on_path() const {
        if (path.starts_with('~')) return "; write out the '~' of its path";
        return has_redis_scheme(path) ? "; give the path of a file, not a URL" : "";
    }
};

}  // namespace kunci::command
