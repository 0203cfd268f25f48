#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <functional>
#include <span>
#include <string_view>

namespace kunci::detail::protocol {

/// A cache of 64 notes on the locks that a client has used lately. It knows a lock only by the hash of its key, which
/// picks a set of `ways` notes. Few ways make a search cheap, and with 64 no note is displaced while another is free.
///
/// Thread-safe, if the `Fields` of a note are atomic. There is no mutex, because a forked child could find it locked.
template <typename Fields, std::size_t ways>
class LockNotes {
  public:
    struct Note : Fields {
        std::atomic<std::size_t> hash{0};
        std::atomic<TimePoint> until{TimePoint::min()};
    };

    /// Costs one atomic load if there is no note on any lock, and two if all have expired.
    [[nodiscard]] Note* find(std::string_view key, TimePoint now) noexcept {
        return kept_ != 0 && now < until_.load() ? search(key, now) : nullptr;
    }

    /// Returns the note that a new one on `key` displaces.
    [[nodiscard]] Note& oldest_for(std::string_view key) noexcept {
        return *std::ranges::min_element(set_of(hash_of(key)), {},
                                         [](const Note& note) { return note.until.load(); });
    }

    /// Call after setting the fields. No other note may last beyond `until`.
    void keep(Note& note, std::string_view key, TimePoint until) noexcept {
        note.hash = hash_of(key);
        if (note.until.exchange(until) == TimePoint::min()) ++kept_;
        until_ = until;
    }

    /// Returns when the note would have expired, or `TimePoint::min()` if another thread has dropped it first.
    TimePoint drop(Note& note) noexcept {
        const TimePoint until = note.until.exchange(TimePoint::min());
        if (until != TimePoint::min()) --kept_;
        return until;
    }

  private:
    [[nodiscard]] static std::size_t hash_of(std::string_view key) noexcept {
        return std::hash<std::string_view>{}(key);
    }

    [[nodiscard]] std::span<Note> set_of(std::size_t hash) noexcept { return sets_[hash % sets_.size()]; }

    [[nodiscard, gnu::noinline]] Note* search(std::string_view key, TimePoint now) noexcept {
        const std::size_t hash = hash_of(key);
        for (Note& note : set_of(hash)) {
            if (note.hash == hash && now < note.until.load()) return &note;
        }
        return nullptr;
    }

    std::atomic<std::size_t> kept_{0};                // and not dropped
    std::atomic<TimePoint> until_{TimePoint::min()};  // of the last note
    std::array<std::array<Note, ways>, 64 / ways> sets_;
};

}  // namespace kunci::detail::protocol
