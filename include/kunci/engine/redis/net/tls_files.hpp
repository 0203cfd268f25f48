#pragma once

#include <kunci/detail/os/descriptor.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/hiredis_options.hpp>

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>

namespace kunci::detail::redis {

/// Returns the ASCII characters of a text, with each '\r' replaced by '\n'. PEM needs no other characters.
/// This removes byte order marks and makes UTF-16 readable.
[[nodiscard]] inline std::string ascii_of(std::string_view text) {
    std::string ascii;
    for (const char c : text) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte != 0 && byte < 0x80) ascii += c == '\r' ? '\n' : c;
    }
    return ascii;
}

/// Normalises a PEM file for OpenSSL, however it was saved, pasted or concatenated. OpenSSL silently skips a
/// certificate if anything precedes "-----BEGIN" on its line. A certificate that is commented out stays so.
[[nodiscard]] inline std::string tidy_pem(std::string_view file) {
    std::string text = ascii_of(file);
    constexpr std::string_view dashes = "-----";
    constexpr std::string_view joined = "----------BEGIN ";  // the previous file had no final newline
    for (std::size_t at = 0; (at = text.find(joined, at)) != std::string::npos;) {
        text.insert(at + dashes.size(), 1, '\n');
    }
    std::string tidy;
    constexpr std::string_view blanks = " \t\n";
    for (std::size_t at = 0; (at = text.find_first_not_of(blanks, at)) != std::string::npos;) {
        const std::size_t end = std::min(text.find('\n', at), text.size());
        tidy.append(text, at, text.find_last_not_of(blanks, end) + 1 - at).push_back('\n');
        at = end;
    }
    return tidy;
}

/// The contents of the files that the `tls_` options name, after `tidy_pem()`. A member is empty if its
/// option is not set. Value type.
struct TlsFiles {
    std::string authorities;
    std::string certificates;
    std::string key;

    friend bool operator==(const TlsFiles&, const TlsFiles&) = default;
};

[[noreturn]] inline void refuse_tls_option(const std::string& option, const std::string& path,
                                           const std::string& why) {
    throw std::invalid_argument("kunci: " + option + " '" + path + "' cannot be used: " + why);
}

/// Reads a PEM file. Opens it close-on-exec, because it may hold a private key. `flags` is passed to open(2).
[[nodiscard]] inline std::string read_tls_file(const std::string& option, const std::string& path,
                                               int flags) {
    std::string contents;
    if (path.empty()) return contents;
    // Socket closes any descriptor.
    const Socket file{os::above_standard_streams(::open(path.c_str(), O_RDONLY | O_CLOEXEC | flags))};
    if (file.fd() < 0) refuse_tls_option(option, path, error_text(errno));
    std::array<char, 4096> buffer;  // NOLINT: filled by read()
    while (true) {
        const ssize_t got = ::read(file.fd(), buffer.data(), buffer.size());
        if (got == 0) return tidy_pem(contents);
        if (got > 0) {
            contents.append(buffer.data(), static_cast<std::size_t>(got));
        } else if (errno != EINTR) {
            refuse_tls_option(option, path, error_text(errno));
        }
    }
}

/// Throws `std::invalid_argument` if a file cannot be read. `flags` is passed to open(2).
[[nodiscard]] inline TlsFiles read_tls_files(const HiredisOptions& options, int flags = 0) {
    return {read_tls_file("tls_ca_file", options.tls_ca_file, flags),
            read_tls_file("tls_cert_file", options.tls_cert_file, flags),
            read_tls_file("tls_key_file", options.tls_key_file, flags)};
}

}  // namespace kunci::detail::redis
