#pragma once

#include <optional>
#include <type_traits>
#include <utility>

// `std::optional guard = locks.try_lock(key);` deduces an optional of the whole result, which would be true for a busy
// lock. So `std::optional` is specialised for each result type, and cannot be constructed from a result. Generic code may
// still assign or emplace one.

namespace kunci::detail {

/// A `Result` under another name, so that the standard's own optional can contain it.
template <typename Result>
struct Contained : Result {
    using Result::Result;
    Contained() = default;
    Contained(Result result) : Result(std::move(result)) {}
};

/// The base of `std::optional<Result>`.
template <typename Result>
struct OptionalOfResult : std::optional<Contained<Result>> {
    OptionalOfResult() = default;
    OptionalOfResult(std::nullopt_t /*none*/) noexcept {}
    explicit OptionalOfResult(std::in_place_t tag, auto&&... arguments)
        : std::optional<Contained<Result>>{tag, std::forward<decltype(arguments)>(arguments)...} {}

    template <typename Same>
        requires std::is_same_v<std::remove_cvref_t<Same>, Result>
    OptionalOfResult& operator=(Same&& result) {
        this->emplace(std::forward<Same>(result));
        return *this;
    }
    OptionalOfResult& operator=(std::nullopt_t /*none*/) noexcept {
        this->reset();
        return *this;
    }
};

}  // namespace kunci::detail
