// Clients with one Sentinel URL beside one wrong sentinel, while failovers happen at random. Each seed is one history.
#include <kunci/engine/redis/sentinel/master_choice.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <expected>
#include <random>
#include <string>

namespace kunci::detail::sentinel {
namespace {

using namespace std::chrono_literals;

enum class Flaw { dead, stale, foreign, set_up_apart, lying };

/// Three sentinels and three servers, with the ports 1 to 3. The server on port 4 is a master that is not theirs.
class History {
  public:
    History(Flaw flaw, unsigned seed) : flaw_{flaw}, random_{seed}, wrong_{random_() % 3} {
        for (Client& each : clients_) {
            each.choice.note_hosts(UrlHosts::of({address(0), address(1), address(2)}));
            const TimePoint start = now_ + random_() % 200 * step;
            for (TimePoint& at : each.asks_at) at = start + random_() % 3 * step;
        }
    }

    /// Two clients may use two masters, and a client any but the real one, for at most `bound` at a time.
    ::testing::AssertionResult keeps_one_master(Duration bound) {
        TimePoint agreed_at = now_;
        for (const TimePoint end = now_ + 60s; now_ < end; now_ += step) {
            if (now_ >= next_failover_) fail_over();
            if (random_() % 100 == 0) lie_ = {server(random_() % 4), random_() % 8};
            for (Client& each : clients_) run(each);
            if (is_right()) agreed_at = now_;
            if (now_ - agreed_at > bound || is_astray()) {
                return ::testing::AssertionFailure()
                       << "the master is " << truth_.master.port
                       << ", and a client has heard: " << clients_[0].choice.roster().answers();
            }
        }
        return ::testing::AssertionSuccess();
    }

  private:
    static constexpr Duration step = 100ms;

    struct Client {
        MasterChoice choice;
        std::array<TimePoint, 3> asks_at{};
        bool has_begun = false;
    };
    struct Word {
        HostAndPort master;
        std::uint64_t epoch = 0;
    };

    static HostAndPort address(std::size_t sentinel) { return {"s" + std::to_string(sentinel), 26379}; }
    static HostAndPort server(std::size_t index) { return {"h", static_cast<std::uint16_t>(index + 1)}; }

    /// The leader knows of it first. The old master stays a master for ten seconds.
    void fail_over() {
        before_ = truth_;
        truth_ = {server((truth_.master.port + random_() % 2) % 3), truth_.epoch + 1};
        for (TimePoint& at : knows_at_) at = now_ + random_() % 20 * step;
        knows_at_.at((wrong_ + 1 + random_() % 2) % 3) = now_;
        demoted_at_ = now_ + 10s;
        next_failover_ = demoted_at_ + random_() % 100 * step;
    }

    [[nodiscard]] bool is_master(const HostAndPort& one) const {
        return one == truth_.master || one == server(3) || (one == before_.master && now_ < demoted_at_);
    }

    [[nodiscard]] static Report report_of(std::size_t sentinel, const Word& word) {
        Report report{word.master, word.epoch, "id" + std::to_string(sentinel)};
        for (std::size_t i = 0; i < 3; ++i) {
            if (server(i) != word.master) report.replicas.push_back(server(i));
            if (i != sentinel) report.peers.push_back({address(i), "id" + std::to_string(i)});
        }
        return report;
    }

    [[nodiscard]] Answer answer_of(std::size_t sentinel) const {
        if (sentinel != wrong_) return report_of(sentinel, now_ >= knows_at_.at(sentinel) ? truth_ : before_);
        if (flaw_ == Flaw::dead) return std::unexpected{Trouble{}};
        if (flaw_ == Flaw::stale) return report_of(sentinel, {server(0), 0});
        if (flaw_ == Flaw::lying) return report_of(sentinel, lie_);
        return Report{server(3), flaw_ == Flaw::foreign ? 99 : 0, "stranger"};
    }

    void run(Client& client) const {
        const auto decide = [&] {
            static_cast<void>(client.choice.decide(now_));
            client.choice.remember(now_);
        };
        for (std::size_t i = 0; i < 3; ++i) {
            if (now_ < client.asks_at.at(i)) continue;
            client.asks_at.at(i) = now_ + 1s;
            client.has_begun = true;
            const Contact sentinel{address(i), address(i).host};
            const Answer answer = answer_of(i);
            client.choice.note(sentinel, answer, now_);
            const bool wants_role = client.choice.wants_role(sentinel, now_);
            decide();
            if (!wants_role) continue;
            const HostAndPort& named = answer.value().master;
            client.choice.note_role(named, is_master(named) ? Role::master : Role::replica);
            decide();
        }
        if (now_ >= client.choice.wake_at()) decide();
    }

    /// A liar can lead all clients to an old master that has not stepped down yet. That is still one master.
    [[nodiscard]] bool is_right() const {
        const HostAndPort* common = flaw_ == Flaw::lying ? nullptr : &truth_.master;
        for (const Client& each : clients_) {
            const HostAndPort* master = each.choice.master();
            if (!each.has_begun) continue;
            if (master == nullptr || !is_master(*master) || (common != nullptr && *master != *common))
                return false;
            common = master;
        }
        return true;
    }

    [[nodiscard]] bool is_astray() const {
        return std::ranges::any_of(clients_, [](const Client& each) {
            return each.choice.master() != nullptr && *each.choice.master() == server(3);
        });
    }

    Flaw flaw_;
    std::mt19937 random_;
    std::size_t wrong_;
    TimePoint now_{1h};
    Word truth_{server(0)};
    Word before_ = truth_;
    Word lie_ = truth_;
    std::array<TimePoint, 3> knows_at_{};
    TimePoint demoted_at_;
    TimePoint next_failover_ = now_ + 5s;
    std::array<Client, 3> clients_;
};

// The clients here hear no events, and so learn of a failover only with their next question.
TEST(OneWrongSentinel, never_leads_to_a_foreign_master_and_never_hides_a_failover) {
    for (const Flaw flaw : {Flaw::dead, Flaw::stale, Flaw::foreign, Flaw::set_up_apart}) {
        for (unsigned seed = 0; seed < 8; ++seed)
            ASSERT_TRUE(History(flaw, seed).keeps_one_master(1s))
                << "flaw " << static_cast<int>(flaw) << ", seed " << seed;
    }
}

TEST(OneWrongSentinel, that_lies_parts_two_clients_only_until_the_others_have_outvoted_it) {
    for (unsigned seed = 0; seed < 30; ++seed)
        ASSERT_TRUE(History(Flaw::lying, seed).keeps_one_master(MasterChoice::patience + 3s))
            << "seed " << seed;
}

}  // namespace
}  // namespace kunci::detail::sentinel
