#pragma once

#include <kunci/lock_key.hpp>
#include <kunci/time.hpp>

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <string_view>

namespace kunci::detail::protocol {

/// Finds the locks that a client asks for again and again. Such an acquire shows its writer intent now and
/// then, because readers leave their gaps only for a writer that they know of. See `TryTerms::shows_intent`. Thread-safe.
///
/// The memory is fixed, so several locks may hash to one note. Showing the intent frees that note for the next of them.
class RepeatedTries {
  public:
    /// Call after a refused acquire that has shown no intent.
    void note_refusal(const LockKey& key, TimePoint now) {
        const std::size_t hash = hash_of(key);
        Note& note = notes_[hash % notes_.size()];
        // Another lock gets the note once this one has had time to show its intent.
        const Duration kept_for = note.hash == hash ? recent_for : 2 * pause;
        if (saturating_add(now, recent_for - kept_for) < note.until.load()) return;
        note.hash = hash;
        until_ = note.until = saturating_add(now, recent_for);
    }

    /// Whether the acquire that begins `now` shows it.
    [[nodiscard]] bool is_intent_due(const LockKey& key, TimePoint now) {
        return now < until_.load() && due_note(key, now) != nullptr;
    }
    /// The same, for the acquire that then does so.
    [[nodiscard]] bool take_intent(const LockKey& key, TimePoint now) {
        Note* note = due_note(key, now);
        if (note != nullptr) note->until = TimePoint::min();
        return note != nullptr;
    }

  private:
    // There is no mutex, because a forked child could find it locked.
    struct Note {
        std::atomic<std::size_t> hash{0};
        std::atomic<TimePoint> until{TimePoint::min()};
    };

    static constexpr Duration recent_for = std::chrono::seconds{5};
    // Most tries of a fast loop stay a SET, which costs the server less.
    static constexpr Duration pause = std::chrono::milliseconds{200};

    [[nodiscard]] static std::size_t hash_of(const LockKey& key) {
        return std::hash<std::string_view>{}(key.view());
    }

    [[nodiscard, gnu::cold]] Note* due_note(const LockKey& key, TimePoint now) {
        const std::size_t hash = hash_of(key);
        Note& note = notes_[hash % notes_.size()];
        const TimePoint until = note.until;
        return note.hash == hash && now < until && until - now <= recent_for - pause ? &note : nullptr;
    }

    std::atomic<TimePoint> until_{TimePoint::min()};  // of the last note
    std::array<Note, 64> notes_;
};

}  // namespace kunci::detail::protocol
