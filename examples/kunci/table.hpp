#pragma once

// Lines up columns of text.

#include <algorithm>
#include <cstddef>
#include <string>
#include <vector>

namespace kunci::command {

using Row = std::vector<std::string>;

/// Estimates the columns that UTF-8 text takes on a terminal. East Asian scripts and emoji take two.
[[nodiscard]] inline std::size_t width(const std::string& text) {
    std::size_t columns = 0;
    for (const char each : text) {
        const auto byte = static_cast<unsigned char>(each);
        if (byte < 0x80 || byte >= 0xC0) columns += (byte >= 0xE3 && byte <= 0xED) || byte >= 0xF0 ? 2 : 1;
    }
    return columns;
}

/// REQUIRES: there is a row, and all have the same number of cells.
[[nodiscard]] inline std::string table_of(const std::vector<Row>& rows) {
    std::vector<std::size_t> widths(rows.front().size() - 1);
    for (const Row& row : rows) {
        for (std::size_t i = 0; i < widths.size(); ++i) widths[i] = (std::max)(widths[i], width(row[i]));
    }
    std::string table;
    for (const Row& row : rows) {
        for (std::size_t i = 0; i < widths.size(); ++i)
            table += row[i] + std::string(widths[i] + 2 - width(row[i]), ' ');
        table += row.back() + '\n';
    }
    return table;
}

}  // namespace kunci::command
