#pragma once

#include <kunci/adapters/admin/types.hpp>
#include <kunci/adapters/hiredis/connection.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/slot_owner.hpp>
#include <kunci/engine/admin/cursor.hpp>
#include <kunci/engine/admin/own_keys.hpp>
#include <kunci/engine/admin/readings.hpp>
#include <kunci/engine/admin/servers.hpp>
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

/// Reads one page of a list of locks. It searches one master after the other: the servers of a Redlock in their order,
/// and those of a cluster in the order of their first slots.
class Listing {
  public:
    /// Both must outlive this. Throws `std::invalid_argument` if an option is invalid.
    Listing(const Servers& servers, const ListOptions& options)
        : servers_{servers}, options_{options}, cursor_{Cursor::from(options.cursor, servers.size())} {
        if (options.page_size == 0) throw std::invalid_argument("kunci: page_size must be positive");
        if (servers.size() > Cursor::most_servers)
            throw std::invalid_argument("kunci: too many servers for a list");
        cursor_.count =
            cursor_.count == 0 ? usual_size() : (std::min)(cursor_.count, largest_count * usual_size());
    }

    /// Call once.
    [[nodiscard]] LockPage read_page() {
        const TimePoint ends_at = saturating_add(SteadyClock::now(), options_.time_limit);
        do {
            take_step();
        } while (!is_done() && size() < options_.page_size && SteadyClock::now() < ends_at);
        if (!is_done()) page_.next = cursor_.text();
        std::ranges::sort(page_.locks, {}, &LockStatus::key);
        return std::move(page_);
    }

  private:
    /// A SCAN of so many keys keeps the server busy for about 4 ms. Fewer would leave most of the time to the network.
    static constexpr std::size_t largest_count = 5000;

    [[nodiscard]] bool is_done() const { return cursor_.server == servers_.size(); }
    [[nodiscard]] std::size_t size() const { return page_.locks.size() + page_.jobs.size(); }
    [[nodiscard]] HiredisConnection& server() const { return servers_[cursor_.server]; }

    /// Sends one SCAN, or moves on to the next server.
    void take_step() {
        if (!owners_) {
            if (const auto fault = server().find_slot_owners(owners_.emplace(), servers_.deadline())) {
                note_failure(Error{fault->code, fault->message});
                return go_to_next_server();
            }
        }
        const auto owner = std::ranges::lower_bound(*owners_, cursor_.slot, {}, &SlotOwner::first_slot);
        if (owner == owners_->end()) return go_to_next_server();
        cursor_.slot = owner->first_slot;
        if (const std::optional<Error> error = scan(*owner)) {
            note_failure(*error);
        } else if (cursor_.of_scan != "0") {
            return;
        }
        cursor_.of_scan = "0";
        ++cursor_.slot;
        if (owner + 1 == owners_->end()) go_to_next_server();
    }

    void go_to_next_server() {
        cursor_ = {.server = cursor_.server + 1, .skipped = cursor_.skipped, .count = cursor_.count};
        owners_.reset();
    }

    /// A held lock is on a quorum, so the list is whole if a quorum was searched.
    void note_failure(const Error& error) {
        page_.errors.push_back(error);
        cursor_.skip_server();
        if (servers_.size() - static_cast<std::size_t>(std::popcount(cursor_.skipped)) >= servers_.quorum())
            return;
        if (!options_.allow_partial) fail("kunci: cannot list the locks", page_.errors);
        page_.is_partial = true;
    }

    [[nodiscard]] std::optional<Error> scan(const SlotOwner& owner) {
        if (owner.is_unknown())
            return Error{Errc::cluster_down, "no address is known for the master of slots " +
                                                 std::to_string(owner.first_slot) + '-' +
                                                 std::to_string(owner.last_slot)};
        const std::size_t count = count_for_rest_of_page();
        Outcome outcome = send_scan(owner, count);
        // Only after a command does a connection to sentinels know its master.
        if (outcome.has_reply() && cursor_.of_scan != "0" && owner.can_fail_over &&
            cursor_.master != crc16(address_of(owner))) {
            cursor_.of_scan = "0";
            outcome = send_scan(owner, count);
        }
        if (!outcome.has_reply()) return Error{outcome.fault().code, outcome.fault().message};
        if (outcome.reply().is(Reply::Kind::error)) return error_of(address_of(owner), outcome.reply());
        const std::vector<Reply>& parts = outcome.reply().elements();
        if (parts.size() != 2 || !Cursor::is_of_scan(parts[0].text()))
            return Error{Errc::bad_reply,
                         "redis at " + address_of(owner) + ": the answer to SCAN is not understood"};

        if (cursor_.of_scan == "0" && !owner.is_in_cluster && servers_.size() == 1) require_all_slots();
        cursor_.of_scan = parts[0].text();
        cursor_.master = crc16(address_of(owner));
        const std::size_t before = size();
        add(parts[1].elements());
        note_density(size() - before, count);
        return std::nullopt;
    }

    [[nodiscard]] Outcome send_scan(const SlotOwner& owner, std::size_t count) const {
        const Command command =
            Command{"SCAN"}.add(cursor_.of_scan).add("MATCH").add(pattern_).add("COUNT").add(count);
        return servers_.ask_one(cursor_.server, owner.first_slot, command);
    }

    [[nodiscard]] std::string address_of(const SlotOwner& owner) const {
        return owner.is_in_cluster ? owner.address : server().address();
    }

    /// The COUNT grows only in steps, because a few keys say little about the next ones.
    void note_density(std::size_t found, std::size_t searched) {
        page_.keys_searched += searched;
        const std::size_t most = (std::min)(4 * cursor_.count, largest_count * usual_size());
        // Half a key more than was found, since none would promise that the next ones have none either.
        cursor_.count = std::clamp<std::size_t>(2 * searched * usual_size() / (2 * found + 1), 1, most);
    }

    [[nodiscard]] std::size_t usual_size() const { return (std::min)(options_.page_size, largest_count); }
    /// It aims a little higher, because a page that just falls short costs further round trips.
    [[nodiscard]] std::size_t count_for_rest_of_page() const {
        const std::size_t rest = (std::min)(options_.page_size - size(), usual_size());
        return std::clamp<std::size_t>(cursor_.count * (rest + rest / 4) / usual_size(), 1, largest_count);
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

    void add(const std::vector<Reply>& keys) {
        std::vector<std::string> names;
        for (const Reply& key : keys) {
            if (key.text().size() <= servers_.key_prefix().size()) continue;
            std::string name = key.text().substr(servers_.key_prefix().size());
            if (!is_bookkeeping(key.text())) {
                names.push_back(std::move(name));
            } else if (name.ends_with(last_runs_suffix) && name != last_runs_suffix) {
                page_.jobs.push_back(name.substr(0, name.size() - last_runs_suffix.size()));
            }
        }
        if (options_.names_only) {
            for (std::string& name : names) page_.locks.push_back({.key = std::move(name)});
            return;
        }
        std::vector<Reading> readings = read_locks(servers_, names);
        std::erase_if(readings, [this](const Reading& each) {
            return each.status.is_free() || is_window(each) || was_listed(each);
        });
        add_holders(servers_, readings, {});
        for (Reading& each : readings) {
            // A shared lock may have ended since its key was read.
            if (!each.status.is_free()) page_.locks.push_back(std::move(each.status));
        }
    }

    /// A user's lock may have such a name too.
    [[nodiscard]] static bool is_window(const Reading& lock) {
        return is_window_key(lock.lock_key) && !lock.secrets.empty() &&
               lock.secrets.front().starts_with(window_mark);
    }
    /// Whether the search of an earlier server of a Redlock has found it.
    [[nodiscard]] bool was_listed(const Reading& lock) const {
        return std::ranges::any_of(lock.servers_with_key, [this](std::size_t each) {
            return each < cursor_.server && !cursor_.has_skipped(each);
        });
    }

    /// Escapes the characters that a glob pattern would interpret.
    [[nodiscard]] static std::string literally(std::string_view text) {
        std::string pattern;
        for (const char each : text) {
            if (std::string_view{"*?[]\\"}.find(each) != std::string_view::npos) pattern += '\\';
            pattern += each;
        }
        return pattern;
    }

    const Servers& servers_;
    const ListOptions& options_;
    const std::string pattern_ = literally(servers_.key_prefix() + options_.prefix) + '*';
    Cursor cursor_;
    std::optional<std::vector<SlotOwner>> owners_;  // of the cursor's server
    LockPage page_;
};

}  // namespace kunci::detail::admin
