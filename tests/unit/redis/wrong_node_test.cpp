// Clients with one cluster URL beside one wrong node, while failovers happen at random. Each seed is one history.
#include "support/model_cluster.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <expected>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

enum class Flaw { dead, hung, stale, foreign, half_set_up, misannouncing, lying };

/// Three masters with a replica each. All nodes but one know of each failover at once.
class History {
  public:
    static constexpr TimePoint begin{1h};
    static constexpr Duration length = 30s;

    History(Flaw flaw, unsigned seed) : flaw_{flaw}, random_{seed}, wrong_{"ABCabc"[random_() % 6]} {
        std::string words = "Aa Bb Cc";
        for (TimePoint at = begin; at < begin + length; at += 2s + random_() % 5000 * 1ms) {
            const std::size_t shard = 3 * (random_() % 3);
            if (at != begin && words[shard + 1] != wrong_) std::swap(words[shard], words[shard + 1]);
            states_.push_back({at, words, layout_of(words)});
        }
        seeds_ = "ABCabc";
        std::ranges::shuffle(seeds_, random_);
        std::swap(seeds_[seed % 4], seeds_[seeds_.find(wrong_)]);  // in each place of the URL, or in none
        seeds_.resize(3);
    }

    /// Runs one client. Each of its masters must be right, or have been so within `bound`.
    ::testing::AssertionResult is_followed(Duration bound) {
        const ModelSearch* clock = nullptr;
        ModelSearch model{seeds_, [&](char node) { return answer_of(node, clock->now); }, random_()};
        clock = &model;
        model.now = begin + random_() % 15'000 * 1ms;
        const bool is_busy = random_() % 2 == 0;
        std::string masters;
        while (model.now < begin + length) {
            if (is_busy) model.search.note_trouble(nullptr);
            model.round();
            const std::string before = std::exchange(masters, model.masters());
            if (masters.size() != 3) return failure(model, "has no whole table");
            for (std::size_t shard = 0; shard < before.size(); ++shard) {
                if (!was_master(before[shard], shard, model.now - bound, model.now))
                    return failure(model, "has used " + before + " for too long");
            }
            for (std::size_t shard = 0; shard < 3; ++shard) {
                const bool is_new = before.empty() || before[shard] != masters[shard];
                if (is_new && !was_master(masters[shard], shard, model.now - 500ms, model.now))
                    return failure(model, "has turned to " + masters);
            }
        }
        return ::testing::AssertionSuccess();
    }

  private:
    struct State {
        TimePoint from;
        std::string words;
        cluster::Layout layout;
    };

    [[nodiscard]] const State& state_at(TimePoint at) const {
        const auto next = std::ranges::upper_bound(states_, std::max(at, begin), {}, &State::from);
        return *(next - 1);
    }

    [[nodiscard]] bool was_master(char node, std::size_t shard, TimePoint from, TimePoint to) const {
        return state_at(from).words[3 * shard] == node || state_at(to).words[3 * shard] == node;
    }

    [[nodiscard]] std::optional<cluster::Answer> answer_of(char node, TimePoint now) {
        if (node == 'Z') return std::unexpected{kunci::detail::Trouble{}};
        if (node != wrong_) return state_at(now).layout;
        if (flaw_ == Flaw::dead) return std::unexpected{kunci::detail::Trouble{}};
        if (flaw_ == Flaw::hung) return std::nullopt;
        if (flaw_ == Flaw::stale) return states_.front().layout;
        if (flaw_ == Flaw::foreign) return layout_of("X Y Z");
        if (flaw_ == Flaw::half_set_up) return layout_of(std::string{wrong_} + " - -");
        if (flaw_ == Flaw::lying) {
            std::string nodes = "ABCabcX";
            std::ranges::shuffle(nodes, random_);
            return layout_of(nodes.substr(0, 2) + ' ' + nodes.substr(2, 2) + ' ' + nodes.substr(4, 2));
        }
        cluster::Layout layout = state_at(now).layout;
        layout.members.at(std::string{wrong_}).node.address.host = "Z";
        return layout;
    }

    [[nodiscard]] ::testing::AssertionResult failure(const ModelSearch& model,
                                                     const std::string& what) const {
        return ::testing::AssertionFailure()
               << "with the URL " << seeds_ << " and the wrong node " << wrong_ << ", a client " << what
               << " after " << (model.now - begin) / 1ms << " ms, in " << state_at(model.now).words;
    }

    Flaw flaw_;
    std::mt19937 random_;
    char wrong_;
    std::string seeds_;
    std::vector<State> states_;
};

TEST(OneWrongNode, never_misleads_a_client_and_never_hides_a_failover_for_a_second) {
    for (const Flaw flaw : {Flaw::dead, Flaw::hung, Flaw::stale, Flaw::foreign, Flaw::half_set_up,
                            Flaw::misannouncing, Flaw::lying}) {
        // A stale node does harm only if it is the one that an idle client asks.
        for (unsigned seed = 0; seed < (flaw == Flaw::stale ? 40U : 12U); ++seed) {
            History history{flaw, seed};
            for (int client = 0; client < 2; ++client)
                ASSERT_TRUE(history.is_followed(1s))
                    << "flaw " << static_cast<int>(flaw) << ", seed " << seed;
        }
    }
}

}  // namespace
}  // namespace kunci::test
