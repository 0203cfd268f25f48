#pragma once

#include <kunci/fencing_token.hpp>

#include <optional>
#include <string>
#include <string_view>

namespace kunci::detail {

/// The implementation interface of `FencedStore`. See that class for the functions. Thread-safe.
class Store {
  public:
    Store() = default;
    Store(const Store&) = delete;
    Store& operator=(const Store&) = delete;
    virtual ~Store() = default;

    [[nodiscard]] virtual std::optional<std::string> get(std::string_view key, FencingToken token) = 0;
    virtual void set(std::string_view key, std::string_view value, FencingToken token) = 0;
};

}  // namespace kunci::detail
