#pragma once

#include <kunci/adapters/hiredis/connection.hpp>
#include <kunci/adapters/hiredis/from_urls.hpp>
#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/adapters/hiredis/url_list.hpp>

#include <concepts>
#include <string>
#include <string_view>
#include <vector>

namespace kunci {

// The parameters are deduced, so that a program's own function of this name is the more specialised one.

/// Creates one connection for each of `urls`, all with the same `options`. None connects yet. `urls` is a vector of
/// strings, or the text of a variable or a file, as `split_redis_urls()` reads it. Throws `std::invalid_argument` if
/// there is no URL, or if the constructor of `HiredisConnection` does.
template <typename Urls = std::vector<std::string>,
          std::convertible_to<HiredisOptions> Options = HiredisOptions>
requires std::convertible_to<const Urls&, std::string_view> ||
    std::convertible_to<const Urls&, std::vector<std::string>>
[[nodiscard]] std::vector<HiredisConnection> hiredis_connections(const Urls& urls,
                                                                 const Options& options = Options()) {
    if constexpr (std::convertible_to<const Urls&, std::string_view>) {
        return kunci::hiredis_connections(split_redis_urls(urls), options);
    } else {
        return detail::connections_from<HiredisOptions>(urls, options);
    }
}

}  // namespace kunci
