#pragma once

#include "cluster_schedule.hpp"
#include "failover_schedule.hpp"
#include "world.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

// The schedules of the class `neighbours`. At most one address is foreign at a time, since a client must be able to
// outvote it. The seed alone decides the faults.
namespace kunci::campaign {

/// Adds visits of the neighbour to the schedule `Base`.
template <typename Base>
class WithVisits : public Base {
  protected:
    template <typename Installation>
    WithVisits(World& world, Installation& first, std::uint64_t seed) : Base{first, seed}, world_{world} {}

    [[nodiscard]] World& world() { return world_; }

    /// Gives the port of the killed `member` to the neighbour while `meanwhile` runs. One process begins anew then,
    /// so it meets the visitor before it knows its own installation.
    void visit(const std::string& member, int port, const std::function<void()>& meanwhile) {
        const std::int64_t from = Base::now();
        const std::size_t seat = this->random()() % world_.seats();
        world_.neighbour().visit(port, this->random()(), [&] {
            world_.replace_worker(seat);
            meanwhile();
        });
        this->note_fault("a neighbour on the address of " + member, from);
    }

  private:
    World& world_;
};

/// Each round has a foreign sentinel in the place of one of the three, and one failover. That happens during the visit
/// in the first round and in two of three others. Otherwise it follows at once.
class NeighbourGroupSchedule : public WithVisits<FailoverSchedule> {
  public:
    NeighbourGroupSchedule(World& world, std::uint64_t seed)
        : WithVisits{world, world.watched_group(), seed} {}

  private:
    void play_round(Cause cause, std::size_t troubled) override {
        const bool is_during_visit = std::exchange(is_first_round_, false) || random()() % 3 != 0;
        test::Sentinel& sentinel = world().watched_group().group().sentinel(troubled);
        sentinel.kill();
        visit("sentinel " + std::to_string(troubled), sentinel.port(), [&] {
            pass(1200, 2000);  // no failover excuses anything in this time
            if (is_during_visit) fail_over(cause);
        });
        sentinel.restart();
        if (!is_during_visit) fail_over(cause);
    }

    bool is_first_round_ = true;
};

/// Each round has a foreign node in the place of a replica, of a former master, and of a master that has just died.
/// All of them are hosts of the URL.
class NeighbourClusterSchedule : public WithVisits<ClusterSchedule> {
  public:
    NeighbourClusterSchedule(World& world, std::uint64_t seed)
        : WithVisits{world, world.recorded_cluster(), seed} {}

  private:
    [[nodiscard]] std::vector<Action> round() override {
        return {[this] { visit_replica(); }, [this] { visit_former_master(); },
                [this] { visit_dead_master(); }};
    }

    /// Slots move or another master fails meanwhile, so the clients look for a new table. The failure takes longer,
    /// and is left to every second round.
    void visit_replica() {
        const test::Cluster& cluster = world().recorded_cluster().cluster();
        const Node& master = some_master();
        const bool has_failure = replicas_visited_++ % 2 == 1;
        replace_for_a_while(cluster.replica_of(master),
                            [&] { has_failure ? fail_master(some_master_beside(master)) : reshard(); });
    }

    void visit_former_master() {
        Node& master = some_master();
        fail_over_by_hand(master);
        replace_for_a_while(master, [] {});
    }

    /// Every table names the foreign node's address as a master's until the replica has taken over.
    void visit_dead_master() {
        Node& master = some_master();
        const Failure how = random()() % 2 == 0 ? Failure::killed : Failure::killed_ahead_of_replica;
        fail_master(master, how, [&](const Action& replace) { visit_node(master, replace); });
    }

    void replace_for_a_while(Node& replica, const Action& meanwhile) {
        await_record(replica);
        replica.kill();
        visit_node(replica, [&] {
            pass(400, 800);
            meanwhile();
            pass(400, 800);
        });
        replica.restart();
    }

    void visit_node(const Node& node, const Action& meanwhile) {
        visit("server " + std::to_string(world().recorded_cluster().number_of(node)), node.port(), meanwhile);
    }

    [[nodiscard]] Node& some_master_beside(const Node& master) {
        Node* other = &some_master();
        while (other == &master) other = &some_master();
        return *other;
    }

    std::size_t replicas_visited_ = 0;
};

}  // namespace kunci::campaign
