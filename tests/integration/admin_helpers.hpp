#pragma once

// What the tests of `LockAdmin` share.

#include <kunci/admin.hpp>

#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <functional>
#include <set>
#include <string>

namespace kunci::test::admin {

using Names = std::multiset<std::string>;
using State = LockStatus::State;

inline const std::string some_token(32, 'a');

inline bool is_broken_at_once(const BreakResult& result) {
    return result && !result.has_given_notice;
}

/// Reads all pages from `options.cursor` on. `reader_of` gets the number of a page, from 1 on.
inline Names names_read_by(const std::function<const LockAdmin&(int)>& reader_of, ListOptions options) {
    Names names;
    int pages = 0;
    do {
        const LockPage page = reader_of(++pages).list(options);
        EXPECT_LE(page.locks.size(), 2 * options.page_size + 30);
        for (const LockStatus& each : page.locks) names.insert(each.key);
        options.cursor = page.next;
    } while (!options.cursor.empty());
    return names;
}

inline Names names_in(const LockAdmin& admin, const ListOptions& options = {}) {
    return names_read_by([&admin](int /*page*/) -> const LockAdmin& { return admin; }, options);
}

/// After many keys were deleted, the server shrinks its table at some moment. A SCAN that is under way then repeats keys.
inline Names without_repeats(const Names& names) {
    const std::set<std::string> distinct{names.begin(), names.end()};
    return {distinct.begin(), distinct.end()};
}

/// Writes the keys `stem` 1 to `count`, each with a token. Returns their names as locks.
inline Names fill(const RedisServer& server, const std::string& stem, int count) {
    server.command({"EVAL",
                    "for i = 1, ARGV[2] + 0 do redis.call('set', ARGV[1] .. i, ARGV[3], 'ex', 3600) end", "0",
                    stem, std::to_string(count), some_token});
    Names names;
    for (int i = 1; i <= count; ++i) names.insert(stem.substr(stem.find(':') + 1) + std::to_string(i));
    return names;
}

}  // namespace kunci::test::admin
