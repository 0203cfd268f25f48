#pragma once

#include <kunci/time.hpp>

#include <bit>
#include <cstddef>
#include <cstdint>

namespace kunci::detail {

/// Some of the nodes of a lock, by their position. A value.
class NodeSet {
  public:
    /// One more than the highest position.
    static constexpr std::size_t capacity = 32;

    /// Every position.
    [[nodiscard]] static NodeSet all() noexcept {
        NodeSet set;
        set.bits_ = ~set.bits_;
        return set;
    }

    [[nodiscard]] bool has(std::size_t node) const noexcept { return (bits_ >> node & 1U) != 0; }
    void add(std::size_t node) noexcept { bits_ |= std::uint32_t{1} << node; }
    void remove(std::size_t node) noexcept { bits_ &= ~(std::uint32_t{1} << node); }
    [[nodiscard]] bool empty() const noexcept { return bits_ == 0; }
    [[nodiscard]] std::size_t size() const noexcept { return static_cast<std::size_t>(std::popcount(bits_)); }

    friend bool operator==(NodeSet, NodeSet) = default;

  private:
    std::uint32_t bits_ = 0;
};

/// What is known of a tenure beside its key and its token, for whatever goes on with it later.
struct Traces {
    /// The nodes that these are, and their order; 0 for a single one.
    std::uint64_t nodes_id = 0;
    /// Where the key certainly has our token until `certain_until`.
    NodeSet certain = {};
    TimePoint certain_until = (TimePoint::min)();
    /// Where there is no such key, as far as the node has said.
    NodeSet absent = {};
    /// Where a command without an answer may yet make the key, or let it live longer.
    NodeSet in_doubt = {};
    /// Of these, where one may yet make it though a release has found it: it was there already, or several may.
    NodeSet asked_again = {};
    /// For how long the key may live, at the most; 0 if that is not known.
    Duration ttl{0};

    /// The same for other nodes, or in another order: nobody knows what is where, so it may be anywhere.
    [[nodiscard]] Traces for_nodes(std::uint64_t id) const {
        if (id == nodes_id) return *this;
        const auto anywhere = [](NodeSet some) { return some.empty() ? some : NodeSet::all(); };
        return {
            .nodes_id = id, .in_doubt = anywhere(in_doubt), .asked_again = anywhere(asked_again), .ttl = ttl};
    }
};

/// What a token knows beside its two strings.
struct KnownToken {
    TimePoint valid_until = (TimePoint::min)();  ///< `TimePoint::min()` if that is not known.
    TimePoint taken_until = (TimePoint::min)();  ///< `hold_at_least` lasts until then.
    Traces traces = {};
    bool release_in_doubt = false;  ///< It was released before, without an answer.

    [[nodiscard]] bool knows_validity() const noexcept { return valid_until != (TimePoint::min)(); }
};

}  // namespace kunci::detail
