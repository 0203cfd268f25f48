#pragma once

#include <algorithm>
#include <cstddef>
#include <utility>

// Algorithms on a whole range. Without optimisation, a call of one in `std` or `std::ranges` emits six functions or
// more into each header-only program. Most of these emit one.

namespace kunci::detail::algo {

[[nodiscard]] constexpr auto find_if(auto& range, const auto& predicate) {
    auto each = range.begin();
    while (each != range.end() && !predicate(*each)) ++each;
    return each;
}

/// Finds the first item whose `member` equals `value`.
[[nodiscard]] constexpr auto find(auto& range, const auto& value, auto member) {
    auto each = range.begin();
    while (each != range.end() && (*each).*member != value) ++each;
    return each;
}

[[nodiscard]] constexpr bool any_of(const auto& range, const auto& predicate) {
    auto each = range.begin();
    while (each != range.end() && !predicate(*each)) ++each;
    return each != range.end();
}

[[nodiscard]] constexpr bool all_of(const auto& range, const auto& predicate) {
    auto each = range.begin();
    while (each != range.end() && predicate(*each)) ++each;
    return each == range.end();
}

[[nodiscard]] constexpr bool contains(const auto& range, const auto& value) {
    return algo::any_of(range, [&](const auto& each) { return each == value; });
}

[[nodiscard]] constexpr std::size_t count_if(const auto& range, const auto& predicate) {
    std::size_t count = 0;
    for (const auto& each : range) count += predicate(each) ? 1U : 0U;
    return count;
}

/// Calls `predicate` once for each item, in order.
void erase_if(auto& vector, const auto& predicate) {
    std::size_t kept = 0;
    for (std::size_t i = 0; i < vector.size(); ++i) {
        if (predicate(vector[i])) continue;
        if (kept != i) vector[kept] = std::move(vector[i]);
        ++kept;
    }
    while (vector.size() > kept) vector.pop_back();
}

/// A heap sort, which is not stable. `std::sort` would emit it too, beside two other sorts.
void sort(auto& range, auto less) {
    std::make_heap(range.begin(), range.end(), less);
    std::sort_heap(range.begin(), range.end(), less);
}

}  // namespace kunci::detail::algo
