#pragma once

#include <kunci/adapters/admin/impl/cursor.hpp>
#include <kunci/adapters/admin/impl/key_filter.hpp>
#include <kunci/adapters/admin/impl/own_keys.hpp>
#include <kunci/adapters/admin/impl/readings.hpp>
#include <kunci/adapters/admin/impl/search_order.hpp>
#include <kunci/adapters/admin/impl/searched_master.hpp>
#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/adapters/admin/impl/tenures.hpp>
#include <kunci/adapters/admin/types.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/slot_owner.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::admin {

/// Reads one page of a list of locks. It searches one master after the other: the servers of a Redlock as search_order.hpp
/// says, and those of a cluster in the order of their first slots.
///
/// SCAN finds each key that a server has all along. So a search counts only if the server has not restarted meanwhile,
/// no slot has moved, and the masters have kept their order. Otherwise it begins anew.
class Listing {
  public:
    /// A caller that collects all pages can drop repeated names itself, and then misses none.
    enum class Repeated { left_out, listed };

    /// The references must outlive this. Throws `std::invalid_argument` if an option is invalid.
    Listing(const Servers& servers, const ListOptions& options, Repeated repeated = Repeated::left_out)
        : servers_{servers},
          options_{options},
          leaves_out_repeats_{servers.size() > 1 && repeated == Repeated::left_out},
          cursor_{Cursor::from(options.cursor, servers.size())} {
        if (options.page_size == 0) throw std::invalid_argument("kunci: page_size must be positive");
        cursor_.count =
            cursor_.count == 0 ? usual_size() : std::min(cursor_.count, largest_count * usual_size());
    }

    /// Call once.
    [[nodiscard]] LockPage read_page() {
        const TimePoint ends_at = saturating_add(SteadyClock::now(), options_.time_limit);
        if (const std::optional<Error> twins = servers_.find_twins()) fail(what_fails, {*twins});
        if (options_.cursor.empty()) {
            go_to_next_server();
        } else {
            static_cast<void>(confirm_key_count());
        }
        do {
            take_step();
        } while (!is_done() && size() < options_.page_size && SteadyClock::now() < ends_at);
        if (!is_done()) {
            static_cast<void>(confirm_key_count());  // the keys may be back before the next page
            page_.next = cursor_.text();
        }
        std::ranges::sort(page_.locks, {}, &LockStatus::key);
        return std::move(page_);
    }

  private:
    /// A SCAN of so many keys keeps the server busy for about 4 ms. Fewer would leave most of the time to the network.
    static constexpr std::size_t largest_count = 5000;
    /// A step reads about so many locks at most, so that a page ends soon after its time limit.
    static constexpr std::size_t locks_per_step = 2 * locks_per_round_trip;
    /// A server may restart again and again, and a cluster may move slots for hours. One move may cost two repeats:
    /// when the masters know of it, and when the connection does.
    static constexpr std::uint32_t most_repeats = 6;
    static constexpr const char* what_fails = "kunci: cannot list the locks";

    /// The keys of one SCAN that may belong on the page.
    struct Found {
        std::vector<std::string> locks = {};
        std::vector<std::string> jobs = {};
        std::vector<std::string> run_every_jobs = {};
        std::vector<std::string> contended = {};

        /// The other names cost no request, and must not crowd the locks out of a page.
        [[nodiscard]] std::size_t size() const { return locks.size() + jobs.size(); }
    };

    [[nodiscard]] bool is_done() const { return cursor_.server == servers_.size(); }
    [[nodiscard]] bool is_redlock() const { return servers_.size() > 1; }
    [[nodiscard]] std::size_t size() const { return page_.locks.size() + page_.jobs.size(); }

    /// Sends one SCAN, or moves on to the next server.
    void take_step() {
        if (!owners_) {
            if (const auto fault =
                    servers_[cursor_.server].find_slot_owners(owners_.emplace(), servers_.deadline())) {
                note_failure(Error{fault->code, fault->message});
                return go_to_next_server();
            }
        }
        const auto found = std::ranges::lower_bound(*owners_, cursor_.slot, {}, &SlotOwner::first_slot);
        const SearchedMaster master{servers_, cursor_.server,
                                    found != owners_->end() ? *found : owners_->back()};
        const bool is_last = master.owner().first_slot == owners_->back().first_slot;
        try {
            if (std::exchange(is_first_step_, false) && !confirm_cursor(master)) return;
            const bool is_searched = found == owners_->end() || search(master);
            if (!confirm_order() || !is_searched || !confirm_layout(master)) return;
        } catch (const MasterFailed& failure) {
            note_failure(failure);
        }
        cursor_.of_scan = "0";
        cursor_.slot = static_cast<std::uint16_t>(master.owner().first_slot + 1);
        if (!is_last || !confirm_key_count()) return;
        cursor_.end_server();
        go_to_next_server();
    }

    /// Goes on with the search of `master`, and returns whether it is complete. Throws `MasterFailed`.
    [[nodiscard]] bool search(const SearchedMaster& master) {
        cursor_.slot = master.owner().first_slot;
        if (cursor_.of_scan == "0") begin_search(master);
        return scan(master) && confirm_run(master);
    }

    void begin_search(const SearchedMaster& master) {
        cursor_.run = master.run();
        if (master.owner().is_in_cluster && cursor_.layout == 0) {
            cursor_.layout = master.layout().checksum;
            cursor_.order = order_of(*owners_);
        }
        if (!master.owner().is_in_cluster && !is_redlock()) require_all_slots();
    }

    /// Returns whether the cursor of the last page holds for `master`. A check at the end of the search is not enough: a
    /// slot may move away and come back, and the reader of one page may lag behind a failover.
    [[nodiscard]] bool confirm_cursor(const SearchedMaster& master) {
        if (master.owner().is_in_cluster) return confirm_layout(master);
        return cursor_.of_scan == "0" || confirm_run(master);
    }

    /// Returns whether `master` may be the process whose search has begun. Otherwise, that search begins anew.
    [[nodiscard]] bool confirm_run(const SearchedMaster& master) {
        if (cursor_.run == 0) return true;
        const std::uint32_t run = master.run();
        if (run == cursor_.run || run == 0) return true;  // the reader of this page may lack INFO
        if (has_failed_over(master, crc16(master.address()))) {
            cursor_.of_scan = "0";
        } else {
            repeat("redis at " + master.address() + " keeps restarting", master.owner().first_slot);
        }
        return false;
    }

    /// The address needs no INFO. But it is that of the newest master, and the last reply may be from the one before.
    [[nodiscard]] bool has_failed_over(const SearchedMaster& master, std::uint16_t address) const {
        return master.owner().can_fail_over && cursor_.master != address;
    }

    /// Returns whether no slot has moved. Otherwise, the search of the cluster begins anew.
    [[nodiscard]] bool confirm_layout(const SearchedMaster& master) {
        if (!master.owner().is_in_cluster || cursor_.layout == 0) return true;
        // A master knows best which slots it has. The connection may not yet know a new master.
        const SearchedMaster::LayoutSummary layout = master.layout();
        if (layout.checksum == cursor_.layout && layout.masters <= owners_->size()) return true;
        repeat_cluster();
        return false;
    }

    /// Returns whether the masters still have the first slots that the cursor relies on. Otherwise, the search of the
    /// cluster begins anew. A connection learns of a move after the masters do, so `confirm_layout` cannot tell.
    [[nodiscard]] bool confirm_order() {
        if (cursor_.layout == 0) return true;
        // `owners_` has chosen the slot of the last step, and the current table has routed that slot to a master.
        std::vector<SlotOwner> current;
        if (!servers_[cursor_.server].find_slot_owners(current, servers_.deadline()) &&
            order_of(current) == cursor_.order && (!owners_ || order_of(*owners_) == cursor_.order))
            return true;
        repeat_cluster();
        return false;
    }

    [[nodiscard]] static std::uint32_t order_of(const std::vector<SlotOwner>& owners) {
        std::string text;
        for (const SlotOwner& each : owners) text += std::to_string(each.first_slot) + ' ';
        return checksum_of(text);
    }

    void repeat_cluster() {
        repeat("the slots of the cluster keep moving", 0);
        cursor_.layout = 0;
    }

    /// Searches again from the master of `slot` on. Throws `MasterFailed` with `why` if it has done that too often.
    void repeat(const std::string& why, std::uint16_t slot) {
        if (cursor_.repeats >= most_repeats) throw MasterFailed{Error{Errc::server_refused, why}};
        ++cursor_.repeats;
        cursor_.of_scan = "0";
        cursor_.slot = slot;
        owners_.reset();
    }

    /// Whether the search of this server decides which keys of the others are left out.
    [[nodiscard]] bool is_first_server() const { return leaves_out_repeats_ && cursor_.searched == 0; }

    /// Returns whether the first server still has its keys. Otherwise, the list begins anew with another server.
    [[nodiscard]] bool confirm_key_count() {
        if (!is_first_server()) return true;
        const KeyCounts counts{servers_, cursor_};
        if (!counts.is_short(cursor_.server) || !lacks_locks_of(*counts.fullest())) return true;
        go_to(*counts.fullest());
        return false;
    }

    /// Whether the cursor's server lacks most locks in a sample of `other`. The counts alone prove nothing: they include
    /// keys that have expired, and the search has deleted those on this server.
    [[nodiscard]] bool lacks_locks_of(std::size_t other) const {
        std::vector<std::string> sample;
        try {
            const SearchedMaster master{servers_, other, {}};
            // Where few locks lie among many other keys, most replies of SCAN are empty.
            std::string position = "0";
            do {
                const Outcome outcome = master.scan(position, filter_.pattern_of_locks(), largest_count);
                const std::vector<Reply>& parts = outcome.reply().elements();
                if (parts.size() != 2 || parts[0].text().empty()) return false;
                position = parts[0].text();
                sample = wanted_among(parts[1].elements());
            } while (sample.empty() && position != "0");
        } catch (const MasterFailed&) {
            return false;  // the search of that server will report it
        }
        const Cursor as_if_done{.server = other, .searched = Cursor::bit_of(cursor_.server)};
        return 2 * not_yet_found(servers_, as_if_done, sample).size() > sample.size();
    }

    void go_to_next_server() {
        std::size_t next = 0;
        while (next < servers_.size() && !cursor_.is_left(next)) ++next;
        go_to(is_first_server() ? KeyCounts{servers_, cursor_}.fullest().value_or(next) : next);
    }

    void go_to(std::size_t server) {
        cursor_ = {.server = server,
                   .skipped = cursor_.skipped,
                   .count = cursor_.count,
                   .searched = cursor_.searched};
        owners_.reset();
    }

    /// A held lock is on a quorum, so the list is whole if a quorum was searched.
    void note_failure(const Error& error) {
        page_.errors.push_back(error);
        cursor_.skip_server();
        if (servers_.size() - static_cast<std::size_t>(std::popcount(cursor_.skipped)) >= servers_.quorum())
            return;
        if (!options_.allow_partial) fail(what_fails, page_.errors);
        page_.is_partial = true;
    }

    /// Sends one SCAN, and adds its locks. Returns whether it was the last.
    [[nodiscard]] bool scan(const SearchedMaster& master) {
        const std::size_t count = count_for_step();
        const Outcome outcome = master.scan(cursor_.of_scan, pattern_, count);
        const std::uint16_t address = crc16(master.address());
        if (cursor_.of_scan != "0" && has_failed_over(master, address)) {
            cursor_.of_scan = "0";
            return false;
        }
        const std::vector<Reply>& parts = outcome.reply().elements();
        if (parts.size() != 2 || parts[0].text().empty()) master.refuse(outcome.reply(), "SCAN");
        const Found found = sort_out(parts[1].elements());
        // The locks may lie densely behind many other keys. The same cursor then gets a lower COUNT.
        const bool is_too_many = found.size() > size_of_step() + size_of_step() / 2 + 20;
        note_density(found.size(), count);
        if (is_too_many && count_for_step() < count) return false;
        page_.keys_searched += count;
        cursor_.of_scan = parts[0].text();
        cursor_.master = address;
        add(found);
        return cursor_.of_scan == "0";
    }

    /// The COUNT grows only in steps, because a few keys say little about the next ones.
    void note_density(std::size_t found, std::size_t searched) {
        const std::size_t most = std::min(4 * cursor_.count, largest_count * usual_size());
        // Half a key more than was found, since none would promise that the next ones have none either.
        cursor_.count = std::clamp<std::size_t>(2 * searched * usual_size() / (2 * found + 1), 1, most);
    }

    [[nodiscard]] std::size_t usual_size() const { return std::min(options_.page_size, largest_count); }
    [[nodiscard]] std::size_t size_of_step() const {
        return std::min(options_.page_size - size(), options_.names_only ? largest_count : locks_per_step);
    }
    /// It aims a little higher, because a page that just falls short costs further round trips.
    [[nodiscard]] std::size_t count_for_step() const {
        const std::size_t wanted = size_of_step() + size_of_step() / 4;
        return std::clamp<std::size_t>(cursor_.count * wanted / usual_size(), 1, largest_count);
    }

    /// One node of a cluster has only some of the locks. Reading a few keys shows that, takes no further rights, and
    /// passes behind a proxy that hides the cluster.
    void require_all_slots() {
        std::vector<std::string> keys;
        for (const char name : std::string_view{"abcdefgh"}) keys.push_back(servers_.key_prefix() + name);
        for (const Copies& each : servers_.read(keys, {})) {
            if (!each.errors.empty() && each.errors.front().code() == Errc::wrong_node)
                return note_failure(each.errors.front());
        }
    }

    [[nodiscard]] std::vector<std::string> wanted_among(const std::vector<Reply>& scanned) const {
        std::vector<std::string> keys;
        for (const Reply& key : scanned) {
            if (filter_.accepts(key.text())) keys.push_back(key.text());
        }
        return keys;
    }

    [[nodiscard]] Found sort_out(const std::vector<Reply>& scanned) const {
        Found found;
        // A Redlock has each queue on one server only, so there are no repeats to leave out.
        for (const Reply& key : scanned) {
            if (auto name = filter_.lock_of_mark(key.text())) found.contended.push_back(*std::move(name));
        }
        if (options_.contended_only) return found;
        std::vector<std::string> keys = wanted_among(scanned);
        if (leaves_out_repeats_) keys = not_yet_found(servers_, cursor_, std::move(keys));
        for (const std::string& key : keys) {
            std::string name = filter_.name_of(key);
            if (!is_bookkeeping(key)) {
                found.locks.push_back(std::move(name));
            } else if (cut_suffix(name, last_runs_suffix)) {
                found.jobs.push_back(std::move(name));
            } else if (cut_suffix(name, next_run_suffix) || cut_suffix(name, run_request_suffix)) {
                found.run_every_jobs.push_back(std::move(name));
            }
        }
        return found;
    }

    /// Returns false, and changes nothing, unless `name` is some text and `suffix`.
    [[nodiscard]] static bool cut_suffix(std::string& name, std::string_view suffix) {
        if (!name.ends_with(suffix) || name == suffix) return false;
        name.resize(name.size() - suffix.size());
        return true;
    }

    void add(const Found& found) {
        const auto append = [](std::vector<std::string>& all, const std::vector<std::string>& more) {
            all.insert(all.end(), more.begin(), more.end());
        };
        append(page_.jobs, found.jobs);
        append(page_.run_every_jobs, found.run_every_jobs);
        append(page_.contended, found.contended);
        for (LockStatus& each : statuses_of(found.locks)) page_.locks.push_back(std::move(each));
    }

    /// Leaves out those that are no held lock, unless only names are wanted.
    [[nodiscard]] std::vector<LockStatus> statuses_of(const std::vector<std::string>& names) const {
        if (options_.names_only) return only_names_of(names);
        std::vector<LockStatus> locks;
        std::vector<Reading> readings = read_locks(servers_, names);
        std::erase_if(readings,
                      [](const Reading& each) { return each.status.is_free() || is_time_slot(each); });
        add_holders(servers_, readings, {});
        add_tenures(servers_, readings, Members::oldest);
        for (Reading& each : readings) {
            // A shared lock may have ended since its key was read.
            if (!each.status.is_free()) locks.push_back(std::move(each.status));
        }
        return locks;
    }

    /// Reads only the keys that may be time slots, since a frequent job has hundreds of those.
    [[nodiscard]] std::vector<LockStatus> only_names_of(const std::vector<std::string>& names) const {
        std::vector<LockStatus> locks;
        std::vector<std::string> like_time_slots;
        for (const std::string& name : names) {
            if (is_named_like_time_slot(name)) {
                like_time_slots.push_back(name);
            } else {
                locks.push_back({.key = name});
            }
        }
        for (const Reading& each : read_locks(servers_, like_time_slots)) {
            if (!is_time_slot(each)) locks.push_back({.key = each.status.key});
        }
        return locks;
    }

    [[nodiscard]] static bool is_time_slot(const Reading& lock) {
        return is_named_like_time_slot(lock.lock_key) && !lock.secrets.empty() &&
               lock.secrets.front().starts_with(time_slot_mark);
    }

    const Servers& servers_;
    const ListOptions& options_;
    const bool leaves_out_repeats_;
    const KeyFilter filter_{servers_.key_prefix(), options_.prefix};
    const std::string pattern_ =
        options_.contended_only ? filter_.pattern_of_marks() : filter_.pattern_of_both();
    Cursor cursor_;
    std::optional<std::vector<SlotOwner>> owners_;  // of the cursor's server
    bool is_first_step_ = true;
    LockPage page_;
};

}  // namespace kunci::detail::admin
