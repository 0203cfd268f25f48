#pragma once

#include <kunci/detail/printable.hpp>
#include <kunci/detail/whole_number.hpp>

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

/// Where a list of locks goes on. As a text it needs no escapes in a URL, and any process can read it. Value type.
struct Cursor {
    /// So many servers fit into `skipped`.
    static constexpr std::size_t most_servers = 64;

    std::size_t server = 0;     ///< Of a Redlock.
    std::uint64_t skipped = 0;  ///< A bit for each server that has failed.
    std::uint16_t slot = 0;     ///< The masters of a cluster with a lower first slot are done.
    /// A checksum of the address that has given `of_scan`, which means nothing to another server.
    std::uint16_t master = 0;
    std::size_t count = 0;      ///< So many keys are expected to fill a page, or 0.
    std::string of_scan = "0";  ///< The server's own cursor.

    /// An empty `text` is the beginning. Throws `std::invalid_argument` unless it is one from `text()`.
    [[nodiscard]] static Cursor from(const std::string_view text, std::size_t servers) {
        Cursor cursor;
        if (text.empty()) return cursor;
        std::string_view rest = text;
        const bool has_numbers = take(rest, cursor.server) && take(rest, cursor.skipped) &&
                                 take(rest, cursor.slot) && take(rest, cursor.master) &&
                                 take(rest, cursor.count);
        if (!has_numbers || cursor.server >= servers ||
            std::cmp_greater(std::bit_width(cursor.skipped), servers) || !is_of_scan(rest)) {
            throw std::invalid_argument("kunci: the cursor " + printable(text) +
                                        " is not the `next` of a page from these servers");
        }
        cursor.of_scan = rest;
        return cursor;
    }

    /// A proxy may have longer numbers than Redis.
    [[nodiscard]] static bool is_of_scan(std::string_view text) {
        return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
    }

    [[nodiscard]] std::string text() const {
        std::string text;
        for (const std::uint64_t each :
             std::initializer_list<std::uint64_t>{server, skipped, slot, master, count})
            text += std::to_string(each) + '-';
        return text + of_scan;
    }

    [[nodiscard]] bool has_skipped(std::size_t any_server) const { return (skipped >> any_server & 1U) != 0; }
    void skip_server() { skipped |= std::uint64_t{1} << server; }

  private:
    /// Moves a number and its dash from the front of `rest` into `field`.
    template <typename Number>
    [[nodiscard]] static bool take(std::string_view& rest, Number& field) {
        const std::size_t dash = rest.find('-');
        const std::optional<Number> number = whole_number<Number>(rest.substr(0, dash));
        if (!number || dash == std::string_view::npos) return false;
        field = *number;
        rest.remove_prefix(dash + 1);
        return true;
    }
};

}  // namespace kunci::detail::admin
