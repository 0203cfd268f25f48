#pragma once

#include <bit>
#include <cstddef>
#include <cstdint>

namespace kunci::detail {

/// A subset of the nodes of a lock, identified by position. Value type.
class NodeSet {
  public:
    /// Positions must be less than this.
    static constexpr std::size_t capacity = 32;

    /// Returns the set of all positions.
    [[nodiscard]] static NodeSet all() noexcept {
        NodeSet set;
        set.bits_ = ~set.bits_;
        return set;
    }

    [[nodiscard]] static NodeSet of(std::size_t node) noexcept {
        NodeSet set;
        set.add(node);
        return set;
    }

    /// For positions that refer to another order of the nodes.
    [[nodiscard]] NodeSet all_if_any() const noexcept { return empty() ? *this : all(); }

    [[nodiscard]] bool meets(NodeSet other) const noexcept { return (bits_ & other.bits_) != 0; }
    [[nodiscard]] bool has(std::size_t node) const noexcept { return (bits_ >> node & 1U) != 0; }
    void add(std::size_t node) noexcept { bits_ |= std::uint32_t{1} << node; }
    void remove(std::size_t node) noexcept { bits_ &= ~(std::uint32_t{1} << node); }
    [[nodiscard]] bool empty() const noexcept { return bits_ == 0; }
    [[nodiscard]] std::size_t size() const noexcept { return static_cast<std::size_t>(std::popcount(bits_)); }

    friend NodeSet operator|(NodeSet a, NodeSet b) noexcept {
        a.bits_ |= b.bits_;
        return a;
    }
    friend bool operator==(NodeSet, NodeSet) = default;

  private:
    std::uint32_t bits_ = 0;
};

}  // namespace kunci::detail
