#pragma once

#include <concepts>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

// How lock clients make their connections from URLs.

namespace kunci::detail {

/// A string from which a `C` can be constructed, but only explicitly. An implicit conversion would match two
/// constructors of `DistributedLock`.
template <typename Url, typename C>
concept UrlFor = std::convertible_to<const Url&, std::string_view> &&
                 std::constructible_from<C, const Url&> && !std::convertible_to<const Url&, C>;

/// A URL as a parameter. It is always a temporary, so a constructor that takes it by `&&` wins against the one that only
/// explains a mistake.
struct OneUrl {
    OneUrl(const std::convertible_to<std::string_view> auto& url) : text{std::string_view{url}} {}
    std::string text;
};

template <typename C>
struct OptionsOf {
    using Type = void;
};

template <typename C>
    requires requires { typename C::Options; }
struct OptionsOf<C> {
    using Type = C::Options;
};

/// The type of the options that a `C` takes behind its URL.
///
/// A constructor has it as a template parameter, with `OptionsOf` as the default for a braced list. So a list that fits
/// `ClientOptions` too, such as `{}`, still chooses the constructor that takes those.
template <typename Options, typename C>
concept OptionsFor = std::same_as<Options, typename OptionsOf<C>::Type>;

/// A Redlock takes far fewer, but it counts only once it has a connection for each. With TLS, each loads certificates.
inline void reject_long_url_list(std::size_t urls) {
    constexpr std::size_t most = 256;
    if (urls > most) throw std::invalid_argument("kunci: the list has more than 256 Redis URLs");
}

template <typename C, typename Options>
[[nodiscard]] std::vector<C> connections_to(const std::vector<std::string>& urls, const Options& options) {
    reject_long_url_list(urls.size());
    std::vector<C> connections;
    connections.reserve(urls.size());
    for (const std::string& url : urls) connections.emplace_back(url, options);
    return connections;
}

}  // namespace kunci::detail
