#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/time.hpp>

#include "cast.hpp"
#include "clock_record.hpp"
#include "history.hpp"
#include "load_watch.hpp"
#include "log.hpp"
#include "neighbour.hpp"
#include "recorded_cluster.hpp"
#include "server_record.hpp"
#include "support/child_process.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "support/wall_clock.hpp"
#include "watched_group.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// How large a campaign is.
struct Scale {
    int processes = 4;
    int threads = 4;
    int locks = 3;
    std::chrono::milliseconds ttl{400};
    std::chrono::seconds min_uptime{
        0};  ///< Before that a server has no vote: for those that lose their data.
    std::size_t servers = 1;
    std::chrono::milliseconds longest_stay = 3 * ttl;
    bool sentinels = false;  ///< The one server is a master with replicas and sentinels.
    int acknowledged_by = 0;
    bool cluster = false;      ///< The one server is a cluster.
    bool unequal = false;      ///< The processes are those of the `cast`.
    bool neighbours = false;   ///< A second group with sentinels, or a second cluster, runs beside the first.
    bool mixes_kinds = false;  ///< The processes are `KindsWorker`s.
};

/// The programs that workers run.
struct Programs {
    std::string tree;
    std::string release = {};  ///< For every second seat, or one of the `cast`. If empty, all run the tree.
};

/// What faults are injected into: a server, or several that make a quorum, and worker processes that reach each of them
/// through a relay of their own. Or a group with sentinels or a cluster, which the workers reach directly.
class World {
  public:
    World(Programs programs, const Scale& scale, std::uint64_t seed)
        : programs_{std::move(programs)},
          scale_{scale},
          seed_{seed},
          log_path_{directory_.file("log")},
          log_{log_path_} {
        // Each installation takes seconds to start, so both do that at once.
        auto neighbour = std::async(std::launch::async, make_neighbour, scale);
        if (scale.sentinels) watched_ = std::make_unique<WatchedGroup>(scale.acknowledged_by);
        if (scale.cluster) cluster_ = std::make_unique<RecordedCluster>();
        neighbour_ = neighbour.get();
        for (std::size_t i = 0; i < scale.servers && !watched_ && !cluster_; ++i) {
            servers_.push_back(std::make_unique<test::RedisServer>(recording_server()));
        }
        for (int i = 0; i < scale.processes; ++i) {
            auto& relays = relays_.emplace_back();
            for (const auto& server : servers_)
                relays.push_back(std::make_unique<test::Relay>(server->port()));
            if (scale.unequal && part_of(i).client_kind == ClientKind::slow_link)
                relays.front()->delay(test::Relay::Way::both, slow_round_trip / 2, slow_round_trip / 2);
            clocks_.push_back(std::make_unique<test::WallClock>());
            seats_.emplace_back();
            start_worker(static_cast<std::size_t>(i));
        }
    }

    [[nodiscard]] test::RedisServer& server(std::size_t number) { return *servers_.at(number); }
    [[nodiscard]] test::Relay& relay(std::size_t seat, std::size_t server) {
        return *relays_.at(seat).at(server);
    }
    /// REQUIRES: the scale has sentinels.
    [[nodiscard]] WatchedGroup& watched_group() { return *watched_; }
    /// REQUIRES: the scale has a cluster.
    [[nodiscard]] RecordedCluster& recorded_cluster() { return *cluster_; }
    /// REQUIRES: the scale has neighbours.
    [[nodiscard]] Neighbour& neighbour() { return *neighbour_; }
    [[nodiscard]] test::WallClock& clock(std::size_t seat) { return *clocks_.at(seat); }
    [[nodiscard]] std::size_t seats() const { return seats_.size(); }
    [[nodiscard]] const Scale& scale() const { return scale_; }
    [[nodiscard]] Log& log() const { return *log_; }
    /// The numbers of the processes that run the release, or ran it.
    [[nodiscard]] const std::set<int>& released() const { return released_; }

    /// Kills a server, and starts it again without its data. Returns when it has a vote again.
    void restart_without_data(std::size_t number) {
        test::RedisServer& server = *servers_.at(number);
        server.kill();
        {
            const std::lock_guard lock{forgotten_mutex_};
            forgotten_.add(read_server_record(server.directory()), static_cast<int>(number));
        }
        std::filesystem::remove_all(server.directory() + "/appendonlydir");
        server.restart();
        HiredisConnection client{server.url(), {.min_uptime = scale_.min_uptime}};
        const auto votes = [&] {
            return client.execute(Command{"PING"}, SteadyClock::now() + operation_timeout).has_reply();
        };
        if (!test::poll_until(votes, scale_.min_uptime + std::chrono::seconds{10})) {
            throw std::runtime_error("a server that has restarted gets no vote");
        }
    }

    void pause_worker(std::size_t seat) {
        seats_[seat].paused_at = now();
        seats_[seat].process->pause();
    }
    void resume_worker(std::size_t seat) {
        seats_[seat].process->resume();
        pauses_.push_back({seats_[seat].number, seats_[seat].paused_at, now()});
    }
    /// Kills it, and lets another process take its place.
    void replace_worker(std::size_t seat) {
        if (next_number_ >= static_cast<int>(max_processes)) return;
        seats_[seat].process->kill();
        log_->clients_ended.at(static_cast<std::size_t>(seats_[seat].number)) = now();
        killed_.push_back(seats_[seat].number);
        start_worker(seat);
    }

    /// Ends all faults of the relays, and waits until every worker has had its turns and ended.
    void settle() {
        for (auto& relays : relays_) {
            for (auto& relay : relays) relay->heal();
        }
        log_->phase = Phase::settle;
        for (auto& seat : seats_) {
            constexpr std::chrono::seconds patience{90};
            const auto code = seat.process->wait_for_exit(patience);
            if (code == 0) continue;
            broken_.push_back("process " + std::to_string(seat.number) +
                              (code ? " ended with " + std::to_string(*code) : " did not end"));
        }
    }

    /// What happened. REQUIRES: settle() was called, and this was not.
    [[nodiscard]] History history() {
        History history{.tenures = read_tenures(*log_),
                        .commands = read_commands(*log_),
                        .server = std::move(forgotten_),
                        .servers = static_cast<int>(scale_.servers),
                        .pauses = pauses_,
                        .killed = killed_};
        history.ttl = std::chrono::nanoseconds{scale_.ttl}.count();
        history.operation_timeout =
            std::chrono::nanoseconds{scale_.unequal ? operation_timeout_of_cast : operation_timeout}.count();
        for (int number = 0; number < next_number_; ++number) {
            const std::int64_t ended = log_->clients_ended.at(static_cast<std::size_t>(number));
            if (ended != 0) history.clients_ended[number] = ended;
        }
        history.clients_begun = clients_begun_;
        if (log_->is_full()) broken_.push_back("the log is full: what is not in it is not checked");
        history.server_clock = clock_watch_.end();
        history.overloads = load_watch_.end();
        history.without_turn = broken_;
        history.needless_errors = log_->needless_errors;
        history.mixes_kinds = scale_.mixes_kinds;
        read_lock_delays(*log_, history);
        history.waits.assign(log_->waits.data(), log_->waits.data() + log_->wait_count());
        if (!scale_.unequal) {
            for (const auto& seat : seats_) note_turns(seat.number, history);
        }
        for (std::size_t i = 0; i < servers_.size(); ++i) {
            test::RedisServer& server = *servers_[i];
            note_keys_left(server, history);
            server.kill();
            history.server.add(read_server_record(server.directory()), static_cast<int>(i));
        }
        if (watched_) {
            note_keys_left(watched_->group().server(watched_->master()), history);
            watched_->end(history);
        }
        if (cluster_) {
            for (test::ClusterNode* master : cluster_->masters()) note_keys_left(*master, history);
            cluster_->end(history);
        }
        if (neighbour_) neighbour_->end(history);
        return history;
    }

  private:
    struct Seat {
        int number = 0;
        std::int64_t paused_at = 0;
        std::unique_ptr<test::ChildProcess> process;
    };

    [[nodiscard]] static std::int64_t now() { return SteadyClock::now().time_since_epoch().count(); }

    [[nodiscard]] static std::unique_ptr<Neighbour> make_neighbour(const Scale& scale) {
        if (!scale.neighbours) return nullptr;
        if (scale.cluster) return std::make_unique<NeighbourCluster>();
        return std::make_unique<NeighbourGroup>();
    }

    /// A queue remembers a killed waiter for 15 s, and a group a used gap for a minute. Their keys' TTL shows that
    /// they go, so no run has to wait for that.
    [[nodiscard]] static bool may_stay(test::RedisServer& server, const std::string& key) {
        if (!is_of_a_queue(key)) return is_fencing_counter(key);
        const std::chrono::milliseconds left{server.command({"PTTL", key}).integer()};
        const bool is_of_group = server.command({"HGET", key, "quiet"}).is(Reply::Kind::string);
        return left.count() >= 0 && left <= std::chrono::seconds{is_of_group ? 60 : 15};
    }

    /// All but those that may stay.
    [[nodiscard]] static std::string keys_on(test::RedisServer& server) {
        const Reply all = server.command({"KEYS", "*"});
        std::string keys;
        for (const Reply& key : all.elements()) {
            if (!may_stay(server, key.text())) keys += (keys.empty() ? "" : ", ") + key.text();
        }
        return keys;
    }

    void note_keys_left(test::RedisServer& server, History& history) const {
        const auto empty = [&server] { return keys_on(server).empty(); };
        if (!test::poll_until(empty, scale_.ttl + std::chrono::seconds{4})) {
            history.keys_left.push_back(keys_on(server));
        }
    }

    void start_worker(std::size_t seat) {
        const int number = next_number_++;
        const bool is_for_release =
            scale_.unequal ? part_of(number).client_kind == ClientKind::waits_plainly : seat % 2 == 1;
        const bool is_released = is_for_release && !programs_.release.empty();
        if (is_released) released_.insert(number);
        std::vector<std::string> arguments{is_released ? programs_.release : programs_.tree,
                                           "--worker",
                                           log_path_,
                                           std::to_string(number),
                                           std::to_string(scale_.threads),
                                           std::to_string(scale_.locks),
                                           std::to_string(scale_.ttl.count()),
                                           std::to_string(seed_ * 131 + static_cast<std::uint64_t>(number)),
                                           std::to_string(scale_.min_uptime.count()),
                                           std::to_string(scale_.longest_stay.count()),
                                           std::to_string(scale_.acknowledged_by),
                                           scale_.unequal       ? "unequal"
                                           : scale_.mixes_kinds ? "kinds"
                                                                : "equal"};
        if (watched_) arguments.push_back(watched_->group().url());
        if (cluster_) arguments.push_back(cluster_->cluster().url());
        for (const auto& relay : relays_[seat]) arguments.push_back(relay->url());
        seats_[seat].number = number;
        clients_begun_[number] = now();
        // Piped, so that its last words are heard.
        seats_[seat].process = std::make_unique<test::ChildProcess>(
            std::move(arguments),
            test::ChildSettings{.environment = clocks_[seat]->environment(), .piped = true});
    }

    void note_turns(int process, History& history) const {
        for (int thread = 0; thread < scale_.threads; ++thread) {
            for (int lock = 0; lock < scale_.locks; ++lock) {
                const int turn = log_->turns_in_settling.at(static_cast<std::size_t>(process))
                                     .at(static_cast<std::size_t>(thread))
                                     .at(static_cast<std::size_t>(lock));
                if (turn == 1) continue;
                history.without_turn.push_back("process " + std::to_string(process) + ", thread " +
                                               std::to_string(thread) + ", lock " + std::to_string(lock));
            }
        }
    }

    Programs programs_;
    Scale scale_;
    std::uint64_t seed_;
    test::TemporaryDirectory directory_;
    std::string log_path_;
    SharedLog log_;
    std::vector<std::unique_ptr<test::RedisServer>> servers_;
    std::unique_ptr<WatchedGroup> watched_;     // instead of servers_
    std::unique_ptr<RecordedCluster> cluster_;  // likewise
    std::unique_ptr<Neighbour> neighbour_;
    std::mutex forgotten_mutex_;
    ServerRecord forgotten_;  // what servers wrote that have lost their data; guarded by forgotten_mutex_
    std::vector<std::vector<std::unique_ptr<test::Relay>>> relays_;  // by seat, then by server
    std::vector<std::unique_ptr<test::WallClock>> clocks_;
    std::vector<Seat> seats_;
    int next_number_ = 0;
    std::vector<Pause> pauses_;
    std::vector<int> killed_;
    std::map<int, std::int64_t> clients_begun_;
    std::set<int> released_;
    std::vector<std::string> broken_;
    ClockWatch clock_watch_;
    LoadWatch load_watch_;
};

}  // namespace kunci::campaign
