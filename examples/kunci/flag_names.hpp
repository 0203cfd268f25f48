#pragma once

// Rewrites the library's advice for a user of the command, who has flags where a program has options.

#include <array>
#include <cctype>
#include <cstddef>
#include <string>
#include <string_view>

namespace kunci::command {

inline constexpr std::string_view accept_anybody_flag = "--tls-dangerously-accept-anybody";

/// Replaces `phrase` where it begins and ends with a word. So a quoted path or key that contains it stays as it is.
inline void replace_phrase(std::string& text, std::string_view phrase, std::string_view replacement) {
    const auto continues_word = [&text](std::size_t at) {
        return at < text.size() &&
               (text[at] == '_' || std::isalnum(static_cast<unsigned char>(text[at])) != 0);
    };
    for (std::size_t at = 0; (at = text.find(phrase, at)) != std::string::npos;) {
        const bool is_whole = (at == 0 || text[at - 1] == ' ') && !continues_word(at + phrase.size());
        if (is_whole) text.replace(at, phrase.size(), replacement);
        at += is_whole ? replacement.size() : phrase.size();
    }
}

/// True if the library's `message` says that the server's certificate cannot be verified, or refuses a URL that would
/// skip the check. No code tells that from other failures of TLS, so tests of each case guard the words.
[[nodiscard]] inline bool is_about_verification(std::string_view message) {
    return message.contains("which is not trusted") || message.contains("connect to it by its name") ||
           message.contains("checks the certificate against");
}

/// Returns a message of the library with the flags of the command in place of the library's options.
[[nodiscard]] inline std::string with_flag_names(std::string message) {
    struct Translation {
        std::string_view of_library;
        std::string_view of_command;
    };
    constexpr std::array translations{
        Translation{"the option operation_timeout", "the option --operation-timeout"},
        Translation{"tls_ca_file", "--tls-ca-file"}, Translation{"tls_cert_file", "--tls-cert-file"},
        Translation{"tls_key_file", "--tls-key-file"}, Translation{"tls_server_name", "--tls-server-name"},
        Translation{"a tls_ option", "a --tls option"},
        Translation{"set the option sentinel_password", "set KUNCI_SENTINEL_PASSWORD"},
        Translation{"set the option sentinel_user", "set KUNCI_SENTINEL_USER"},
        Translation{"max_connection_age", "--max-connection-age"},
        // The command has no flag for this.
        Translation{"set the option tls_ca_directory",
                    "give the certificates as one file, with --tls-ca-file"}};
    for (const Translation& each : translations) replace_phrase(message, each.of_library, each.of_command);
    // The dangerous flag comes last, and once, however many servers the message is about.
    if (is_about_verification(message) && !message.contains(accept_anybody_flag)) {
        message += "; only if --tls-ca-file and --tls-server-name cannot help, use " +
                   std::string{accept_anybody_flag} +
                   ", which lets anybody on the network pose as the server";
    }
    return message;
}

}  // namespace kunci::command
