#pragma once

// Reads the URLs of the servers from --redis, from a file or from the environment.

#include <kunci/url/redis_url.hpp>
#include <kunci/url/url_list.hpp>
#include <kunci/url/url_text.hpp>

#include "environment.hpp"
#include "messages.hpp"
#include "setting_file.hpp"

#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::command {

/// Returns the URLs in the values of --redis. A value that is one URL as a whole stays so, because its password or
/// path may have a space. Throws `std::invalid_argument` for an invalid or empty value.
[[nodiscard]] inline std::vector<std::string> urls_in(const std::vector<std::string>& values) {
    std::vector<std::string> urls;
    for (const std::string& value : values) {
        detail::reject_long_url(value, "--redis");
        try {
            static_cast<void>(parse_redis_url(value));
            urls.push_back(value);
        } catch (const std::invalid_argument&) {
            const std::vector<std::string> list = split_redis_urls(value);
            if (list.empty()) throw;
            urls.insert(urls.end(), list.begin(), list.end());
        }
    }
    return urls;
}

/// Throws `std::invalid_argument` unless the file has valid URLs.
[[nodiscard]] inline std::vector<std::string> urls_in_file(const SettingFile& file) {
    const std::string text = file.read("a list of URLs");
    std::vector<std::string> urls;
    try {
        urls = split_redis_urls(text);
    } catch (const std::invalid_argument& error) {
        throw std::invalid_argument{"in " + file.name() + ", " + std::string{without_name(error.what())}};
    }
    if (urls.empty()) file.refuse("has no URL");
    return urls;
}

/// Returns the URLs of KUNCI_REDIS_URL, or of the file that KUNCI_REDIS_URL_FILE names. Empty if neither is set.
///
/// Throws `std::invalid_argument` if they differ, because machines that lock on different servers all run the job.
/// Both may be set, because a script may fill the variable from the file.
[[nodiscard]] inline std::vector<std::string> urls_of_environment() {
    const std::string text = variable("KUNCI_REDIS_URL");
    detail::reject_long_url(text, "KUNCI_REDIS_URL");
    std::vector<std::string> urls = split_redis_urls(text);
    const SettingFile file{variable("KUNCI_REDIS_URL_FILE"), "KUNCI_REDIS_URL_FILE"};
    if (file.path.empty()) return urls;
    std::vector<std::string> saved = urls_in_file(file);
    if (!urls.empty() && urls != saved) file.refuse("differs from KUNCI_REDIS_URL; set only one of the two");
    return saved;
}

}  // namespace kunci::command
