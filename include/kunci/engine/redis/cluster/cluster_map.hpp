#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/is_locked.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/os/condition_variable.hpp>
#include <kunci/detail/slot_owner.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/cluster/layout.hpp>
#include <kunci/engine/redis/cluster/redirect.hpp>
#include <kunci/engine/redis/cluster/slot_table.hpp>
#include <kunci/engine/redis/cluster/table_answer.hpp>
#include <kunci/engine/redis/cluster/table_link.hpp>
#include <kunci/engine/redis/cluster/table_search.hpp>
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/host_names.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::detail::redis {

/// The routing table of a cluster, and the thread that keeps it up to date for all callers. The thread starts
/// when the table is first awaited. Thread-safe.
class ClusterMap {
  public:
    using Place = cluster::Place;
    /// Called on the map's thread after the first table, and whenever masters have `left` their places. It must
    /// not throw.
    using OnChange = std::function<void(const std::vector<Place>& left)>;

    struct Masters {
        std::vector<Place> places;
        std::stop_token changed;  ///< Is stopped when a master has come or gone.
    };

    /// `target` must outlive this.
    ClusterMap(const Target& target, OnChange on_change)
        : target_{target}, on_change_{std::move(on_change)}, link_{target} {}
    ClusterMap(const ClusterMap&) = delete;
    ClusterMap& operator=(const ClusterMap&) = delete;
    ~ClusterMap() { stop(); }

    /// Ends the thread for good.
    void stop() noexcept {
        const os::CancellationDeferred deferred;
        {
            const std::lock_guard lock{mutex_};
            stop_.request_stop();
        }
        wanted_.notify_one();
        if (thread_.joinable()) thread_.join();
        names_.stop();
    }

    [[nodiscard]] Place place_of(std::uint16_t slot) const {
        const std::lock_guard lock{mutex_};
        return table_.place_of(slot);
    }

    [[nodiscard]] std::size_t count_masters() const {
        const std::lock_guard lock{mutex_};
        return table_.masters().size();
    }

    /// Learns from the MOVED or ASK that the master at `from` has replied. Sets `to` unless it returns nothing.
    [[nodiscard]] std::optional<cluster::Redirect> follow(std::string_view error, Place from, Place& to) {
        const std::lock_guard lock{mutex_};
        const HostAndPort* asked = table_.master_at(from);
        auto redirect = cluster::parse_redirect(error, asked != nullptr ? asked->host : target_.url.host);
        if (!redirect) return redirect;
        to = table_.place_for(redirect->node);
        if (!redirect->is_once && to != cluster::nowhere && table_.place_of(redirect->slot) != to) {
            table_.note_moved(redirect->slot, to, SteadyClock::now());
            search_.note_trouble(nullptr);
            wanted_.notify_one();
        }
        return redirect;
    }

    /// Waits for the first table. Returns no places if none comes.
    [[nodiscard]] Masters await_masters(const Limit& limit) {
        std::unique_lock lock{mutex_};
        if (await_table(lock, limit)) return {};
        return {table_.masters(), masters_changed_.get_token()};
    }

    /// Waits for the first table. Returns a fault if none comes. It also waits for a second node's opinion, because no
    /// MOVED corrects a command without a key that a stale table has sent astray.
    [[nodiscard]] std::optional<Fault> find_slot_owners(std::vector<SlotOwner>& owners, const Limit& limit) {
        std::unique_lock lock{mutex_};
        if (std::optional<Fault> fault = await_table(lock, limit)) return fault;
        while (search_.awaits_second_opinion() && !limit.has_passed(SteadyClock::now()))
            sleep_on(answered_, lock, limit);
        owners = table_.slot_owners();
        return std::nullopt;
    }

    // ---- `MasterFinder`, for each place ---------------------------------------------------------------

    /// For a place without a master it returns a fault, as soon as the table can tell a better place.
    [[nodiscard]] std::optional<Fault> await_master(Place place, MasterFinder::Master& master,
                                                    const Limit& limit) {
        std::unique_lock lock{mutex_};
        if (std::optional<Fault> fault = await_table(lock, limit)) return fault;
        const HostAndPort* address = table_.master_at(place);
        if (address == nullptr)
            return target_.unsent(Errc::cluster_down, "the table of slots has just changed");
        master = {*address, replaced_[place].get_token()};
        // A node that announces no host has the name that it was asked by. That name may stand for other nodes, too.
        const Contact* way = search_.order().way_to(address->host);
        if (way != nullptr && !target_.options.map_address)
            master.listed_as = std::exchange(master.address.host, way->address.host);
        return std::nullopt;
    }

    [[nodiscard]] std::optional<Fault> not_yet() const {
        const std::lock_guard lock{mutex_};
        return table_.is_known() ? std::nullopt : std::optional{without_table(Errc::connect_timeout)};
    }

    /// Another cluster may have the address of a master by now, and would grant its locks again.
    [[nodiscard]] std::optional<Fault> check(Session& session, Connector& connector,
                                             const Limit& limit) const {
        const cluster::Answer answer =
            ask_for_table(session, connector, target_.url.host, seems_foreign_, limit);
        if (answer && !seems_foreign_(*answer)) return std::nullopt;
        Trouble trouble =
            answer.error_or(Trouble{Errc::cluster_down, "a node of another cluster has this address"});
        if (trouble.code == Errc::no_answer) trouble.code = Errc::connect_timeout;
        if (group_of(trouble.code) == Errc::maybe_executed) trouble.code = Errc::unreachable;
        // A server that is no node of a cluster has taken the address, and the cluster may yet replace that master.
        if (trouble.code == Errc::misconfigured) trouble.code = Errc::cluster_down;
        return Fault::not_sent(trouble.code, connector.where() + trouble.why);
    }

    void look_again(Place suspect) noexcept {
        const std::lock_guard lock{mutex_};
        search_.note_trouble(table_.master_at(suspect));
        wanted_.notify_one();
    }

  private:
    using Lock = std::unique_lock<std::mutex>;

    [[nodiscard]] Fault without_table(Errc code) const {
        KUNCI_ASSERT(is_locked(mutex_));
        const char* what = code == Errc::witnesses_disagree
                               ? "the hosts of the URL are in different clusters ("
                               : "no node has told where the slots are (";
        return target_.unsent(code, what + search_.answers() + ")");
    }

    [[nodiscard]] std::optional<Fault> await_table(Lock& lock, const Limit& limit) {
        if (table_.is_known()) return std::nullopt;
        try {
            if (stop_.stop_requested()) return without_table(Errc::unreachable);
            names_.refresh(HostNames::Urgency::awaited);
            search_.note_hosts(names_.hosts());
            if (!thread_.joinable()) thread_ = start_thread([this] { run(); });
        } catch (const std::system_error& error) {
            return target_.unsent(Errc::unreachable,
                                  std::string{"no thread to ask for the slots: "} + error.what());
        }
        search_.note_trouble(nullptr);
        wanted_.notify_one();
        for (const std::uint64_t before = search_.failed_rounds(); !table_.is_known();) {
            if (search_.failed_rounds() != before) return without_table(search_.failure());
            if (limit.has_passed(SteadyClock::now())) return without_table(Errc::connect_timeout);
            sleep_on(answered_, lock, limit);
        }
        return std::nullopt;
    }

    void on_addresses() noexcept {
        const std::lock_guard lock{mutex_};
        try {
            search_.note_hosts(names_.hosts());
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the next look-up makes up for it
        }
        wanted_.notify_one();
    }

    // ---- the thread -----------------------------------------------------------------------------------

    void run() noexcept {
        Lock lock{mutex_};
        while (!stop_.stop_requested()) {
            if (SteadyClock::now() < search_.due_at()) {
                sleep_on(wanted_, lock, search_.due_at());
                continue;
            }
            try {
                fetch(lock);
            } catch (const std::exception&) {  // memory or threads have run out
                link_.close();
                if (!lock) lock.lock();
                constexpr Duration pause = std::chrono::milliseconds{100};
                sleep_on(wanted_, lock, SteadyClock::now() + pause);
            }
        }
    }

    void fetch(Lock& lock) {
        const std::stop_token stop = stop_.get_token();
        const TimePoint begun = SteadyClock::now();
        const std::uint64_t sound_rounds = search_.sound_rounds();
        if (const auto question = search_.next(begun)) {
            const bool has_table = table_.is_known();
            lock.unlock();
            cluster::Answer answer =
                link_.ask(question->node, seems_foreign_, {begun + question->timeout, &stop}, has_table);
            lock.lock();
            return search_.note(std::move(answer), SteadyClock::now());
        }
        answered_.notify_all();
        const bool is_sound = search_.sound_rounds() != sound_rounds;
        const cluster::Layout* layout = is_sound ? search_.layout() : nullptr;
        if (layout != nullptr && (*layout != installed_ || table_.has_moves())) install(*layout, lock);
        if (!table_.is_known() || stop.stop_requested()) return;
        names_.refresh(is_sound ? HostNames::Urgency::calm : HostNames::Urgency::trouble);
    }

    void install(cluster::Layout layout, Lock& lock) {
        // All that can run out of memory comes first, so that no change goes unannounced.
        cluster::SlotTable table = table_;
        const std::vector<Place> left = table.replace(layout, SteadyClock::now());
        std::vector<Place> masters = table.masters();
        std::stop_source for_new_masters;
        installed_ = std::move(layout);
        const bool is_first = !std::exchange(table_, std::move(table)).is_known();
        for (const Place each : left) {
            if (auto entry = replaced_.extract(each)) entry.mapped().request_stop();
        }
        if (!left.empty() || masters != announced_)
            std::exchange(masters_changed_, for_new_masters).request_stop();
        announced_.swap(masters);
        if (left.empty() && !is_first) return;
        lock.unlock();
        on_change_(left);
        lock.lock();
    }

    const Target& target_;
    const OnChange on_change_;
    const SeemsForeign seems_foreign_ = [this](const cluster::Layout& layout) {
        const std::lock_guard lock{mutex_};
        return table_.is_known() && !layout.is_same_cluster(installed_);
    };
    TableLink link_;  // owned by the thread
    std::stop_source stop_;

    // Guards what follows. Taken after a client's mutex. Stop callbacks run with it.
    mutable std::mutex mutex_;
    os::ConditionVariable wanted_;
    os::ConditionVariable answered_;
    cluster::SlotTable table_;
    cluster::TableSearch search_{
        static_cast<std::size_t>(SteadyClock::now().time_since_epoch().count() / 1000)};
    cluster::Layout installed_;  // the source of table_
    std::map<Place, std::stop_source> replaced_;
    std::vector<Place> announced_;  // the masters when `masters_changed_` was made
    std::stop_source masters_changed_;
    HostNames names_{target_, [this] { on_addresses(); }};
    std::thread thread_;
};

}  // namespace kunci::detail::redis
