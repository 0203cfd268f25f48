#pragma once

#include <cstddef>
#include <vector>

namespace kunci::detail {

/// A fixed-size array of at least one value. The common case, a single value, needs no allocation.
template <typename T>
class OneOrMany {
  public:
    explicit OneOrMany(std::size_t size) : many_(size > 1 ? size : 0) {}

    [[nodiscard]] std::size_t size() const noexcept { return many_.empty() ? 1 : many_.size(); }
    [[nodiscard]] T* begin() noexcept { return many_.empty() ? &one_ : many_.data(); }
    [[nodiscard]] T* end() noexcept { return begin() + size(); }
    [[nodiscard]] const T* begin() const noexcept { return many_.empty() ? &one_ : many_.data(); }
    [[nodiscard]] const T* end() const noexcept { return begin() + size(); }
    [[nodiscard]] T& operator[](std::size_t index) noexcept { return begin()[index]; }
    [[nodiscard]] const T& operator[](std::size_t index) const noexcept { return begin()[index]; }
    [[nodiscard]] const T& front() const noexcept { return *begin(); }

  private:
    T one_;
    std::vector<T> many_;
};

}  // namespace kunci::detail
