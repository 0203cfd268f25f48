#pragma once

#include <kunci/engine/protocol/acquire/lock_notes.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <string_view>

namespace kunci::detail::protocol {

/// Finds the locks that a client asks for again and again. Such an acquire shows its writer intent now and then,
/// because readers leave their gaps only for a writer that they know of. See `TryTerms::shows_intent`. Thread-safe.
///
/// Several locks may hash to one note. Showing the intent frees that note for the next of them.
class RepeatedTries {
  public:
    /// Call after a refused acquire that has shown no intent.
    void note_refusal(std::string_view key, TimePoint now) {
        if (notes_.find(key, now) != nullptr) return;
        // The lock that has the note keeps it until it has had time to show its intent.
        Notes::Note& note = notes_.oldest_for(key);
        if (has_age(note, 2 * times::intent_pause, now))
            notes_.keep(note, key, saturating_add(now, times::recent_refusal));
    }

    /// Whether the acquire that begins `now` shows it.
    [[nodiscard]] bool is_intent_due(std::string_view key, TimePoint now) {
        return due_note(key, now) != nullptr;
    }
    /// The same, for the acquire that then does so.
    [[nodiscard]] bool take_intent(std::string_view key, TimePoint now) {
        Notes::Note* note = due_note(key, now);
        if (note != nullptr) notes_.drop(*note);
        return note != nullptr;
    }

  private:
    struct NoFields {};
    using Notes = LockNotes<NoFields, 1>;

    [[nodiscard]] static bool has_age(const Notes::Note& note, Duration age, TimePoint now) {
        return saturating_add(now, times::recent_refusal - age) >= note.until.load();
    }

    [[nodiscard]] Notes::Note* due_note(std::string_view key, TimePoint now) {
        Notes::Note* note = notes_.find(key, now);
        return note != nullptr && has_age(*note, times::intent_pause, now) ? note : nullptr;
    }

    Notes notes_;
};

}  // namespace kunci::detail::protocol
