#pragma once

// The table of `kunci status` and `kunci break`: one row for each lock, and one column for each fact.

#include "answers.hpp"
#include "durations.hpp"
#include "lock_state.hpp"
#include "lock_text.hpp"
#include "messages.hpp"
#include "table.hpp"
#include "terminal_width.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

/// The cells of one lock. It refers to the lock.
class LockRow {
  public:
    static constexpr const char* none = Table::none;   ///< Such a lock has no such fact.
    static constexpr const char* unknown = "unknown";  ///< It may have one, but Redis does not tell.

    explicit LockRow(const LockState& lock) : lock_{lock}, age_{age_of(lock)} {}

    [[nodiscard]] std::string key() const { return printable(lock_.key); }

    [[nodiscard]] std::string holder() const {
        if (has_no_holder()) return none;
        if (lock_.is_of_other_library()) return "another library";
        if (lock_.state != State::held) return unknown;
        return printable(lock_.is_shared() ? labels_in_words(*lock_.holders) : label_in_words(lock_.label));
    }

    [[nodiscard]] std::string since() const {
        if (has_no_holder()) return none;
        return age_ ? age_->since() : unknown;
    }

    [[nodiscard]] std::string held_for() const {
        if (has_no_holder()) return none;
        return age_ ? age_->text() : unknown;
    }

    [[nodiscard]] std::string time_left() const {
        if (lock_.state == State::unknown) return unknown;
        if (lock_.is_free()) return none;
        return lock_.never_ends() || is_stuck() ? "unlimited" : readable(lock_.time_left);
    }

    [[nodiscard]] std::string state() const {
        if (is_stuck()) return "stuck";
        if (lock_.is_reserved()) return "reserved";
        if (lock_.state == State::held && lock_.is_shared()) return "shared";
        return name_of(lock_.shown_state());
    }

    [[nodiscard]] std::string waiters() const {
        const std::optional<std::size_t> count = lock_.holders ? lock_.holders->waiters : std::nullopt;
        return count ? std::to_string(*count) : unknown;
    }

    [[nodiscard]] std::string holders() const {
        return lock_.is_shared() ? std::to_string(lock_.holders->count) : none;
    }

    [[nodiscard]] std::string limit() const {
        return lock_.is_shared() ? limit_in_words(*lock_.holders) : none;
    }
    [[nodiscard]] std::string reserved() const { return places(&LockHolders::reserved); }
    [[nodiscard]] std::string released() const { return places(&LockHolders::kept); }

    [[nodiscard]] std::string servers() const {
        if (lock_.servers == 1) return none;
        return std::to_string(lock_.on_servers) + " of " + std::to_string(lock_.servers);
    }

    [[nodiscard]] std::string kept_by() const {
        const auto leftover = lock_.leftover();
        return leftover ? printable(leftover->text()) : none;
    }

  private:
    /// No value has a quorum, so the lock counts as free. Still nobody can get it.
    [[nodiscard]] bool is_stuck() const { return lock_.state == State::free && lock_.is_stuck; }

    [[nodiscard]] bool has_no_holder() const {
        const State state = lock_.shown_state();
        return lock_.is_reserved() || (state != State::held && state != State::unknown);
    }

    [[nodiscard]] std::string places(std::size_t LockHolders::* kind) const {
        const std::size_t count = lock_.is_shared() ? (*lock_.holders).*kind : 0;
        return count > 0 ? std::to_string(count) : none;
    }

    const LockState& lock_;
    std::optional<Age> age_;  // read once, so that SINCE and FOR agree
};

/// Returns a table with one row for each lock.
[[nodiscard]] inline std::string tabulate(const std::vector<LockState>& locks, LineWidth limit) {
    struct Column {
        const char* heading;
        std::string (LockRow::*cell)() const;
        bool is_optional = false;  // it is left out if no lock has its fact
    };
    // Scripts may count the columns, so a new one goes to the end.
    constexpr std::array columns{Column{"KEY", &LockRow::key},
                                 Column{"HOLDER", &LockRow::holder},
                                 Column{"SINCE", &LockRow::since},
                                 Column{"FOR", &LockRow::held_for},
                                 Column{"TIME LEFT", &LockRow::time_left},
                                 Column{"STATE", &LockRow::state},
                                 Column{"WAITERS", &LockRow::waiters},
                                 Column{"HOLDERS", &LockRow::holders, true},
                                 Column{"LIMIT", &LockRow::limit, true},
                                 Column{"RESERVED", &LockRow::reserved, true},
                                 Column{"RELEASED", &LockRow::released, true},
                                 Column{"SERVERS", &LockRow::servers, true},
                                 Column{"KEPT BY", &LockRow::kept_by, true}};
    const std::vector<LockRow> lock_rows(locks.begin(), locks.end());
    std::vector<Row> rows(locks.size() + 1);
    for (const Column& column : columns) {
        const auto has_fact = [&column](const LockRow& row) { return (row.*column.cell)() != LockRow::none; };
        if (column.is_optional && std::ranges::none_of(lock_rows, has_fact)) continue;
        rows.front().emplace_back(column.heading);
        for (std::size_t i = 0; i < lock_rows.size(); ++i)
            rows[i + 1].push_back((lock_rows[i].*column.cell)());
    }
    Table table{std::move(rows)};
    if (!table.fits(limit)) table.remove_column("SINCE");  // FOR tells the same
    return table.text(limit);
}

}  // namespace kunci::command
