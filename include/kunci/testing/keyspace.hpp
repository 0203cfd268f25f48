#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace kunci::testing {

/// A server's time of day, as the time since the Unix epoch.
using WallTime = std::chrono::microseconds;

namespace detail {
/// A member of a sorted set. It is trivially copyable, so a vector shifts many as one block.
struct Scored {
    std::int64_t score;
    std::string_view member;
    auto operator<=>(const Scored&) const = default;
};
/// The members of a sorted set in their order. They point into the set's `Hash`, so a copy starts empty.
struct Ranking : std::vector<Scored> {
    Ranking() = default;
    Ranking(const Ranking& /*other*/) noexcept : vector{} {}  // NOLINT(*-init): g++ wants the base named
    Ranking& operator=(const Ranking& /*other*/) noexcept {
        clear();
        return *this;
    }
};
}  // namespace detail

/// The keys of a model server, with their values and expiry times. Value type. Not thread-safe.
class Keyspace {
  public:
    /// A Redis list.
    using List = std::vector<std::string>;
    /// A Redis hash.
    using Hash = std::map<std::string, std::string, std::less<>>;
    /// The value of a key: a string, a list or a hash.
    using Value = std::variant<std::string, List, Hash>;

    /// What the server stores for one key.
    struct Entry {
        /// The key's value.
        Value value;
        /// The expiry time, since the Unix epoch. Empty if the key never expires.
        std::optional<std::chrono::milliseconds> expires_at = {};
        /// Whether the value is a sorted set. It is stored as a `Hash` from each member to its score.
        bool is_sorted_set = false;
        detail::Ranking ranking = {};  ///< \private
    };

    /// Entries by key.
    using Entries = std::map<std::string, Entry, std::less<>>;

    /// Returns the entry of `key`, or null if it is missing or has expired. Removes an expired entry. As in
    /// Redis, a key expires at the end of the millisecond `expires_at`, not at its start.
    [[nodiscard]] Entry* find(std::string_view key, std::chrono::milliseconds now) {
        const auto found = entries_.find(key);
        if (found == entries_.end()) return nullptr;
        if (!expired(found->second, now)) return &found->second;
        entries_.erase(found);
        return nullptr;
    }

    /// Returns the entry of `key` even if it has expired, or null if it is missing.
    [[nodiscard]] const Entry* find(std::string_view key) const {
        const auto found = entries_.find(key);
        return found == entries_.end() ? nullptr : &found->second;
    }

    /// Creates or replaces the entry of `key`.
    void put(std::string_view key, Entry entry) {
        entries_.insert_or_assign(std::string{key}, std::move(entry));
    }

    /// Removes `key`. Returns true if it existed and had not expired.
    bool erase(std::string_view key, std::chrono::milliseconds now) {
        if (find(key, now) == nullptr) return false;
        entries_.erase(entries_.find(key));
        return true;
    }

    /// Removes all keys.
    void clear() { entries_.clear(); }

    /// Returns all entries, including expired ones that have not been removed yet.
    [[nodiscard]] const Entries& entries() const { return entries_; }

    /// Removes the expired keys and returns the number of the others. This models a server whose active
    /// expiry takes no time.
    [[nodiscard]] std::size_t size(std::chrono::milliseconds now) {
        std::erase_if(entries_, [&](const auto& item) { return expired(item.second, now); });
        return entries_.size();
    }

  private:
    [[nodiscard]] static bool expired(const Entry& entry, std::chrono::milliseconds now) {
        return entry.expires_at && now > *entry.expires_at;
    }

    Entries entries_;
};

}  // namespace kunci::testing
