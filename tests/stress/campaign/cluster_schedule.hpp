#pragma once

#include "history.hpp"
#include "lock_names.hpp"
#include "recorded_cluster.hpp"
#include "schedule.hpp"
#include "support/cluster.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// Disturbs a cluster in rounds, and lets it recover after each fault. A round moves slots in each of the four
/// ways, and has one master fail. The first round is always completed. The seed alone decides the faults.
class ClusterSchedule : protected Schedule {
  public:
    ClusterSchedule(RecordedCluster& recorded, std::uint64_t seed)
        : Schedule{seed}, recorded_{recorded}, cluster_{recorded.cluster()}, failures_{seed} {}

    [[nodiscard]] std::vector<Injected> run(std::chrono::milliseconds time) {
        const auto end = std::chrono::steady_clock::now() + time;
        await_repair();
        await_workers();
        std::vector<Action> faults = round();
        for (std::size_t i = 0; i < faults.size() || std::chrono::steady_clock::now() < end; ++i) {
            if (i % faults.size() == 0) std::ranges::shuffle(faults, random());
            pass(100, 300);
            faults.at(i % faults.size())();
            await_repair();
        }
        return injected();
    }

  protected:
    using Node = test::ClusterNode;
    using Action = std::function<void()>;
    enum class Failure { killed, killed_ahead_of_replica, stopped };

    /// Returns the faults of one round.
    [[nodiscard]] virtual std::vector<Action> round() {
        return {[this] { fail_over_by_hand(some_master()); }, [this] { reshard(); },
                [this] { leave_half_moved(); }, [this] { migrate_atomically(); },
                [this] { fail_master(some_master()); }};
    }

    /// Slots that are to go from one master to another.
    struct Plan {
        const Node& from;
        const Node& to;
        std::set<int> homes;
        std::int64_t begun = now();
    };

    // ---- moves, which must lose nothing ----

    void fail_over_by_hand(const Node& master) {
        const Plan plan{master, cluster_.replica_of(master), recorded_.homes_on(master)};
        cluster_.fail_over(plan.to);
        note(Move::Kind::failover, plan);
    }

    void reshard() {
        const Plan plan = some_plan();
        for (const int home : plan.homes) cluster_.reshard({slot_of(home), slot_of(home)}, plan.to);
        note(Move::Kind::reshard, plan);
    }

    void leave_half_moved() {
        const Plan plan = some_plan();
        for (const int home : plan.homes) cluster_.open_slot(slot_of(home), plan.to);
        for (int step = 0; step < 40; ++step) {
            pass(10, 60);
            for (const int home : plan.homes) move_some_key(home, plan.from);
        }
        for (const int home : plan.homes) cluster_.close_slot(slot_of(home));
        note(Move::Kind::half_moved, plan);
    }

    void migrate_atomically() {
        const Plan plan = some_plan();
        for (const int home : plan.homes) {
            if (!cluster_.migrate_atomically({slot_of(home), slot_of(home)}, plan.to)) return;
        }
        note(Move::Kind::atomic, plan);
    }

    /// Mostly takes a key of the contended lock, because its counter and its queue can be torn from it.
    void move_some_key(int home, const Node& from) {
        const std::string key = key_of_home(home);
        const std::array own_keys{key, "fence:{" + key + '}', "waiters:{" + key + '}',
                                  "waiters-order:{" + key + '}', "waiters-alive:{" + key + '}'};
        const std::size_t drawn = random()() % (4 * own_keys.size());
        if (drawn < own_keys.size()) return move_key(own_keys.at(drawn));
        const Reply left = from.require({"CLUSTER", "GETKEYSINSLOT", std::to_string(slot_of(home)), "1000"});
        if (!left.elements().empty()) move_key(left.elements()[drawn % left.elements().size()].text());
    }

    /// Throws if both masters have the key. That would stop `redis-cli --cluster reshard`, too.
    void move_key(const std::string& key) const {
        try {
            cluster_.move_key(key);
        } catch (const std::runtime_error& error) {
            throw std::runtime_error("cannot move " + key + ": " + error.what());
        }
    }

    /// The master with the most locks gives some away, and keeps at least one.
    [[nodiscard]] Plan some_plan() {
        std::vector<Node*> masters = recorded_.masters();
        std::ranges::shuffle(masters, random());
        std::ranges::stable_sort(masters, {},
                                 [&](const Node* each) { return recorded_.homes_on(*each).size(); });
        const std::set<int> all = recorded_.homes_on(*masters.back());
        std::set<int> homes;
        std::ranges::sample(all, std::inserter(homes, homes.end()), 2, random());
        return {*masters.back(), *masters.at(random()() % (masters.size() - 1)), std::move(homes)};
    }

    void note(Move::Kind kind, const Plan& plan) {
        recorded_.note(Move{kind, plan.homes, plan.begun, now()});
        note(std::string{name_of(kind)}, plan);
    }

    void note(const std::string& fault, const Plan& plan) {
        std::string name = fault + ", from server " + std::to_string(recorded_.number_of(plan.from)) +
                           " to server " + std::to_string(recorded_.number_of(plan.to)) + ", locks";
        for (const int home : plan.homes) name += ' ' + std::to_string(home);
        note_fault(std::move(name), plan.begun);
    }

    // ---- failures, which may lose what the replica lacks ----

    /// The three ways take turns. Seed 1 begins with the one that loses the most locks.
    void fail_master(Node& master) {
        fail_master(master, static_cast<Failure>(failures_++ % 3), [](const Action& replace) { replace(); });
    }

    /// `while_down` must call its argument, which lets the replica take over.
    void fail_master(Node& master, Failure how, const std::function<void(const Action&)>& while_down) {
        const bool hangs = how == Failure::stopped;
        const bool is_ahead = how == Failure::killed_ahead_of_replica;
        const Plan plan{master, cluster_.replica_of(master), recorded_.homes_on(master)};
        if (is_ahead) cut_off_replica(plan);
        hangs ? master.pause() : master.kill();
        std::int64_t switched = 0;
        while_down([&] {
            switched = promote_replica(plan);
            pass(400, 800);  // so that the end of the fault does not help a client that is late
        });
        hangs ? master.resume() : master.restart();
        await("the old master steps down", [&] { return !master.is_master(); });
        recorded_.note(Failover{recorded_.number_of(master), recorded_.number_of(plan.to), plan.begun,
                                switched, switched, now(), plan.homes, is_ahead});
        note(hangs      ? "the master stopped"
             : is_ahead ? "the replica cut off, then the master killed"
                        : "the master killed",
             plan);
    }

    /// With a wrong password, the replica cannot connect again. So it misses the next locks.
    void cut_off_replica(const Plan& plan) {
        plan.to.require({"CONFIG", "SET", "masterauth", "wrong"});
        plan.from.require({"CLIENT", "KILL", "TYPE", "replica"});
        pass(400, 800);
    }

    /// Returns when all nodes that are up had agreed.
    [[nodiscard]] std::int64_t promote_replica(const Plan& plan) const {
        plan.to.require({"CONFIG", "SET", "masterauth", "", "cluster-replica-no-failover", "no"});
        cluster_.await_master_after(plan.from, slot_of(*plan.homes.begin()));
        const std::int64_t switched = now();
        plan.to.require({"CONFIG", "SET", "cluster-replica-no-failover", "yes"});
        return switched;
    }

    // ---- in between ----

    void await_workers() const {
        for (int home = 0; home < locks_in_cluster; ++home) {
            const std::vector<std::string> count{"CLUSTER", "COUNTKEYSINSLOT", std::to_string(slot_of(home))};
            await("the workers hold locks",
                  [&] { return recorded_.master_of(home).require(count).integer() > 4; });
        }
    }

    void await_repair() const {
        cluster_.await_healthy();
        for (std::size_t i = 0; i < cluster_.size(); ++i) await_record(cluster_.node(i));
    }

    [[nodiscard]] Node& some_master() {
        return recorded_.master_of(static_cast<int>(random()() % std::uint64_t{locks_in_cluster}));
    }
    [[nodiscard]] static int slot_of(int home) { return test::slot_of_key(key_of_home(home)); }

  private:
    RecordedCluster& recorded_;
    test::Cluster& cluster_;
    std::uint64_t failures_;  // counts on from the seed
};

}  // namespace kunci::campaign
