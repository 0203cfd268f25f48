#pragma once

// Lines up columns of text.

#include "terminal_width.hpp"

#include <algorithm>
#include <cassert>
#include <cstddef>
#include <numeric>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::command {

using Row = std::vector<std::string>;

/// Rows of cells, of which the first row has the headings and the first column names each row.
///
/// In narrow lines it takes more of them, and cuts nothing off:
/// - A cell that is too wide for its column gets the rest of the line, and its row goes on below.
/// - The last columns, which should matter least, become a note below each row, such as "LIMIT: 3".
class Table {
  public:
    /// The cell of a row that has no such fact. It gets no note.
    static constexpr const char* none = "-";

    /// REQUIRES: there are headings, and each row has a cell for each.
    explicit Table(std::vector<Row> rows) : rows_{std::move(rows)} {
        assert(!rows_.empty() && !headings().empty());
        assert(
            std::ranges::all_of(rows_, [this](const Row& row) { return row.size() == headings().size(); }));
    }

    /// True if each row needs only one line.
    [[nodiscard]] bool fits(LineWidth limit) const {
        return !limit || total(widths_up_to(unlimited, headings().size())) <= *limit;
    }

    /// REQUIRES: there is such a column, and it is not the first.
    void remove_column(std::string_view heading) {
        const auto column = std::ranges::find(headings(), heading) - headings().begin();
        assert(column > 0 && column < std::ssize(headings()));
        for (Row& row : rows_) row.erase(row.begin() + column);
    }

    [[nodiscard]] std::string text(LineWidth limit) const {
        const Widths widths =
            fits(limit) ? widths_up_to(unlimited, headings().size()) : widths_within(*limit);
        std::string text;
        for (const Row& row : rows_) {
            text += lines_of(row, widths, limit);
            if (&row != &headings()) text += note_on(row, widths.size(), limit);
        }
        return text;
    }

  private:
    using Widths = std::vector<std::size_t>;  // of the first columns; the others go into the notes

    static constexpr std::size_t gap = 2;
    static constexpr std::size_t unlimited = std::string::npos;

    [[nodiscard]] const Row& headings() const { return rows_.front(); }

    [[nodiscard]] static std::size_t total(const Widths& widths) {
        return std::accumulate(widths.begin(), widths.end(), gap * (widths.size() - 1));
    }

    /// Returns the widths of the first `count` columns, if a cell that is wider than `cap` runs over. The last column
    /// keeps room for such a cell, because the line ends there.
    [[nodiscard]] Widths widths_up_to(std::size_t cap, std::size_t count) const {
        Widths widths(count);
        for (const Row& row : rows_) {
            for (std::size_t i = 0; i < count; ++i) {
                const std::size_t cell = width(row[i]);
                if (cell <= cap || i + 1 == count) widths[i] = std::max(widths[i], std::min(cell, cap));
            }
        }
        return widths;
    }

    /// Keeps as many columns as `limit` allows, and then lets as few cells as possible run over.
    [[nodiscard]] Widths widths_within(std::size_t limit) const {
        std::size_t count = headings().size();
        std::size_t cap = narrowest_text;
        while (count > 1 && total(widths_up_to(cap, count)) > limit) --count;
        while (cap < limit && total(widths_up_to(cap + 1, count)) <= limit) ++cap;
        return widths_up_to(cap, count);
    }

    [[nodiscard]] static std::string lines_of(const Row& row, const Widths& widths, LineWidth limit) {
        std::string lines;
        std::string line;
        for (std::size_t i = 0; i < widths.size(); ++i) {
            const std::size_t next_column = width(line) + widths[i] + gap;
            if (i + 1 < widths.size() && width(row[i]) <= widths[i]) {
                line += row[i];
            } else {
                // The name of a row stays in one piece, so that it can be copied, however long it is.
                lines += i == 0 ? row[i] + '\n' : wrapped(line, row[i], limit);
                line.clear();
            }
            line.append(next_column - width(line), ' ');
        }
        return lines;
    }

    /// Returns the lines for the cells from the column `first` on.
    [[nodiscard]] std::string note_on(const Row& row, std::size_t first, LineWidth limit) const {
        const std::string indent(least_indent, ' ');
        std::string lines;
        std::string note;
        for (std::size_t i = first; i < row.size(); ++i) {
            if (row[i] == none) continue;
            const std::string fact = headings()[i] + ": " + row[i];
            if (!note.empty() && least_indent + width(note) + gap + width(fact) > limit.value_or(unlimited))
                lines += wrapped(indent, std::exchange(note, {}), limit);
            note += std::string(note.empty() ? 0 : gap, ' ') + fact;
        }
        return note.empty() ? lines : lines + wrapped(indent, note, limit);
    }

    std::vector<Row> rows_;
};

}  // namespace kunci::command
