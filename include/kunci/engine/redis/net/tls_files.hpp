#pragma once

#include <kunci/detail/os/read_file.hpp>
#include <kunci/hiredis_options.hpp>

#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>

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
    const std::string text = ascii_of(file);
    constexpr std::string_view dashes = "-----";
    constexpr std::string_view joined = "----------BEGIN ";  // the previous file had no final newline
    std::string tidy;
    constexpr std::string_view blanks = " \t\n";
    for (std::size_t at = 0; (at = text.find_first_not_of(blanks, at)) != std::string::npos;) {
        std::string_view line = std::string_view{text}.substr(at, text.find('\n', at) - at);
        at += line.size();
        for (std::size_t joint = 0; (joint = line.find(joined)) != std::string_view::npos;) {
            tidy.append(line, 0, joint + dashes.size()).push_back('\n');
            line.remove_prefix(joint + dashes.size());
        }
        tidy.append(line, 0, line.find_last_not_of(blanks) + 1).push_back('\n');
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

/// Reads a PEM file. `flags` is passed to open(2).
[[nodiscard]] inline std::string read_tls_file(const std::string& option, const std::string& path,
                                               int flags) {
    // A system's bundle of authorities has less than 1 MB.
    constexpr std::size_t most = std::size_t{16} << 20U;
    if (path.empty()) return {};
    std::error_code error;
    const std::string contents = os::read_file(path, most, flags, error);
    if (error == std::errc::file_too_large) refuse_tls_option(option, path, "it has more than 16 MiB");
    if (error) refuse_tls_option(option, path, error.message());
    return tidy_pem(contents);
}

/// Throws `std::invalid_argument` if a file cannot be read. `flags` is passed to open(2).
[[nodiscard]] inline TlsFiles read_tls_files(const HiredisOptions& options, int flags = 0) {
    return {read_tls_file("tls_ca_file", options.tls_ca_file, flags),
            read_tls_file("tls_cert_file", options.tls_cert_file, flags),
            read_tls_file("tls_key_file", options.tls_key_file, flags)};
}

}  // namespace kunci::detail::redis
