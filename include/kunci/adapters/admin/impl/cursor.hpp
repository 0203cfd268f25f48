#pragma once

#include <kunci/detail/printable.hpp>
#include <kunci/detail/whole_number.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>

#include <bit>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::admin {

/// Returns a checksum that is the same in each process, and never 0.
[[nodiscard]] inline std::uint32_t checksum_of(std::string_view text) {
    return static_cast<std::uint32_t>(scripts::holder_digest(text)) | 1U;
}

/// Where a list of locks goes on. As a text it needs no escapes in a URL, and any process can read it. Value type.
///
/// The text is five numbers and the server's cursor, with dashes between them. Six more numbers follow, each behind a
/// point. The first two are 0; they keep the others where 2.0.0 reads them. A seventh is `searched`,
/// unless those are the servers before `server`.
struct Cursor {
    std::size_t server = 0;     ///< Of a Redlock.
    std::uint64_t skipped = 0;  ///< A bit for each server that has failed.
    std::uint16_t slot = 0;     ///< The masters of a cluster with a lower first slot are done.
    /// A checksum of the address that has given `of_scan`, which means nothing to another server.
    std::uint16_t master = 0;
    std::size_t count = 0;      ///< So many keys are expected to fill a page, or 0.
    std::string of_scan = "0";  ///< The server's own cursor. It need not be a number.

    /// A checksum of the run ID that the master had when its search began, or 0. A restart changes the order of its keys.
    std::uint32_t run = 0;
    /// A checksum of which master had which slots when the search of a cluster began, or 0.
    std::uint32_t layout = 0;
    /// How often a search has begun anew because `run`, `layout` or `order` had changed.
    std::uint32_t repeats = 0;
    /// A checksum of the masters' first slots, as the connection knew them when `layout` was set. `slot` relies on them.
    std::uint32_t order = 0;
    /// A bit for each server whose search is complete.
    std::uint64_t searched = 0;

    /// An empty `text` is the beginning. Throws `std::invalid_argument` unless it is one from `text()`.
    [[nodiscard]] static Cursor from(const std::string_view text, std::size_t servers) {
        Cursor cursor;
        if (text.empty()) return cursor;
        if (!cursor.read(text) || cursor.server >= servers || cursor.was_searched(cursor.server) ||
            std::cmp_greater(std::bit_width(cursor.skipped | cursor.searched), servers)) {
            throw std::invalid_argument("kunci: the cursor " + printable(text) +
                                        " is not the `next` of a page from these servers");
        }
        return cursor;
    }

    [[nodiscard]] std::string text() const {
        std::string text;
        for (const std::uint64_t each :
             std::initializer_list<std::uint64_t>{server, skipped, slot, master, count})
            text += std::to_string(each) + '-';
        for (const char each : of_scan) {
            const auto byte = static_cast<unsigned char>(each);
            text += is_digit(each) ? std::string{each} : std::string{'x', hex[byte / 16U], hex[byte % 16U]};
        }
        for (const std::uint32_t each : {0U, 0U, run, layout, repeats, order})
            text += '.' + std::to_string(each);
        if (searched != searched_in_order()) text += '.' + std::to_string(searched);
        return text;
    }

    [[nodiscard]] static std::uint64_t bit_of(std::size_t index) {
        return index < 64 ? std::uint64_t{1} << index : 0;
    }
    void skip_server() { skipped |= bit_of(server); }
    void end_server() { searched |= bit_of(server) & ~skipped; }
    [[nodiscard]] bool was_searched(std::size_t index) const { return (searched & bit_of(index)) != 0; }
    /// Whether that server has neither been searched nor failed.
    [[nodiscard]] bool is_left(std::size_t index) const {
        return ((searched | skipped) & bit_of(index)) == 0;
    }

  private:
    static constexpr std::string_view hex = "0123456789abcdef";

    [[nodiscard]] static bool is_digit(char c) { return c >= '0' && c <= '9'; }

    [[nodiscard]] std::uint64_t searched_in_order() const { return (bit_of(server) - 1) & ~skipped; }

    [[nodiscard]] bool read(std::string_view text) {
        const std::string whole = std::string{text} + '.';
        std::string_view rest = whole;
        const auto take = [&rest]<typename Number>(Number& field, char end) {
            const std::optional<Number> number = whole_number<Number>(rest.substr(0, rest.find(end)));
            if (!number) return false;
            field = *number;
            rest.remove_prefix(rest.find(end) + 1);
            return true;
        };
        if (!(take(server, '-') && take(skipped, '-') && take(slot, '-') && take(master, '-') &&
              take(count, '-') && take_of_scan(rest)))
            return false;
        searched = searched_in_order();
        std::uint32_t unused = 0;
        for (std::uint32_t* each : {&unused, &unused, &run, &layout, &repeats, &order}) {
            if (!take(*each, '.')) return false;
        }
        return rest.empty() || (take(searched, '.') && rest.empty());
    }

    /// Each byte that is no digit is written as 'x' and two hexadecimal digits. REQUIRES: `rest` ends with a point.
    [[nodiscard]] bool take_of_scan(std::string_view& rest) {
        of_scan.clear();
        while (rest.front() != '.') {
            const bool is_escaped = rest.size() > 3 && rest[0] == 'x' &&
                                    rest.substr(1, 2).find_first_not_of(hex) == std::string_view::npos;
            if (!is_escaped && !is_digit(rest[0])) return false;
            of_scan += is_escaped ? static_cast<char>(16 * hex.find(rest[1]) + hex.find(rest[2])) : rest[0];
            rest.remove_prefix(is_escaped ? 3 : 1);
        }
        rest.remove_prefix(1);
        return !of_scan.empty();
    }
};

}  // namespace kunci::detail::admin
