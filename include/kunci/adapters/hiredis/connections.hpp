#pragma once

#include <kunci/adapters/hiredis/connection.hpp>
#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/adapters/hiredis/url_list.hpp>
#include <kunci/adapters/hiredis/url_text.hpp>
#include <kunci/connection/from_url.hpp>

#include <concepts>
#include <string>
#include <string_view>
#include <vector>

namespace kunci {

/// Creates one connection for each of `urls`, all with the same `options`. None connects yet. Throws
/// `std::invalid_argument` if there is no URL, or if the constructor of `HiredisConnection` does.
[[nodiscard]] inline std::vector<HiredisConnection> hiredis_connections(const std::vector<std::string>& urls,
                                                                        const HiredisOptions& options = {}) {
    if (urls.empty()) detail::refuse_url("is empty; expected one URL, or several for a Redlock");
    return detail::connections_to<HiredisConnection>(urls, options);
}

/// The same for the text of a variable or a file, as `split_redis_urls()` reads it.
template <std::convertible_to<std::string_view> Text>  // so that `{url}` is a vector
[[nodiscard]] std::vector<HiredisConnection> hiredis_connections(const Text& urls,
                                                                 const HiredisOptions& options = {}) {
    return hiredis_connections(split_redis_urls(urls), options);
}

}  // namespace kunci
