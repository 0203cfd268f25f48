// An edit lock: others see who is editing a document, and an administrator can take the lock away.
#include <kunci/admin.hpp>

#include <chrono>
#include <cstdio>
#include <optional>
#include <string>

using namespace std::chrono_literals;

namespace {

// [edit]
/// The token goes into the user's session. The editor's page refreshes it for as long as it is open.
std::optional<kunci::LockToken> begin_editing(kunci::LockOperations& locks, const std::string& document,
                                              const std::string& user) {
    return locks.try_acquire("edit:" + document,
                             {.ttl = 2min, .label = kunci::LockLabel::fit("user " + user)});
}

std::string banner(kunci::LockOperations& locks, const std::string& document) {
    const kunci::LockHolders holders = locks.holders("edit:" + document);
    return holders.list.empty() ? "" : "being edited by " + holders.list.front().label;
}
// [/edit]

// [list]
/// Returns one page of the admin's table, and the cursor for its link to the next one.
kunci::LockPage open_edits(const kunci::LockAdmin& admin, const std::string& cursor) {
    return admin.list({.prefix = "edit:", .cursor = cursor, .page_size = 50});
}

/// `key` and `tenure` come back from the form in a row of that table.
bool take_away(const kunci::LockAdmin& admin, const std::string& key, const std::string& tenure) {
    return static_cast<bool>(admin.break_lock(key, tenure, {.notice = 0s}));
}
// [/list]

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    kunci::RedisLock locks{url};
    const kunci::LockAdmin admin{url};

    // The first name has a tab, which no label may have.
    std::optional<kunci::LockToken> first = begin_editing(locks, "budget", "42\t(sales)");
    if (!first || begin_editing(locks, "budget", "7")) return 1;
    std::printf("user 7 sees: %s\n", banner(locks, "budget").c_str());

    std::optional<kunci::LockStatus> row;
    std::string cursor;
    do {
        const kunci::LockPage page = open_edits(admin, cursor);
        for (const kunci::LockStatus& lock : page.locks) {
            std::printf("the administrator sees: %s, held by %s\n", lock.key.c_str(), lock.label.c_str());
            if (lock.key == "edit:budget") row = lock;
        }
        cursor = page.next;
    } while (!cursor.empty());
    if (!row || !take_away(admin, row->key, row->tenure)) return 1;

    if (locks.refresh(*first, 2min)) return 1;
    std::puts("user 42 is told that the lock is gone");
    const std::optional<kunci::LockToken> second = begin_editing(locks, "budget", "7");
    if (!second || take_away(admin, row->key, row->tenure)) return 1;
    std::printf("a second click does no harm: %s\n", banner(locks, "budget").c_str());
    return locks.release(*second) ? 0 : 1;
}
