#pragma once

#include <kunci/engine/admin/cursor.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <string>
#include <unordered_map>

namespace kunci::detail::admin {

/// The names on the pages of recent lists. Each server of a Redlock has the same locks, and only this tells for certain
/// which of them a list has shown: a server that has a key now may have lacked it when it was searched.
///
/// It is only a cache. A list that it has forgotten, or that another process has begun, shows locks again. Thread-safe.
class ListedNames {
  public:
    /// Call before each page. The same page may be read again, and then shows its locks again.
    void begin_page(const Cursor& cursor) {
        const std::lock_guard lock{mutex_};
        List& list = list_of(cursor);
        if (cursor.page <= list.last_page)
            std::erase_if(list.pages, [&](const auto& each) { return each.second >= cursor.page; });
        list.last_page = cursor.page;
    }

    [[nodiscard]] bool contains(const Cursor& cursor, const std::string& name) {
        const std::lock_guard lock{mutex_};
        return list_of(cursor).pages.contains(name);
    }

    void add(const Cursor& cursor, const std::string& name) {
        const std::lock_guard lock{mutex_};
        list_of(cursor).pages.emplace(name, cursor.page);
    }

  private:
    /// Most lists are never read to their end, and a last page may be read again. So only these limits free a list.
    static constexpr std::size_t most_lists = 64;
    static constexpr std::size_t most_names = 200'000;

    struct List {
        std::uint32_t id = 0;
        std::uint32_t last_page = 0;
        std::unordered_map<std::string, std::uint32_t> pages = {};  ///< The page of each name.
    };

    [[nodiscard]] List& list_of(const Cursor& cursor) {
        const auto found = std::ranges::find(lists_, cursor.list, &List::id);
        if (found != lists_.end()) return *found;
        std::size_t names = 0;
        for (const List& each : lists_) names += each.pages.size();
        for (; lists_.size() >= most_lists || names > most_names; lists_.pop_back())
            names -= lists_.back().pages.size();
        return lists_.emplace_front(List{cursor.list});
    }

    std::mutex mutex_;
    std::deque<List> lists_;  // the newest first; guarded by mutex_
};

}  // namespace kunci::detail::admin
