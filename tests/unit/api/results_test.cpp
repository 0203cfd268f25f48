// What the results of the calls do at run time. compile_fail/misleading_tests.cpp has what they refuse to compile.
#include <kunci/kunci.hpp>

#include "support/mentions.hpp"
#include "support/model_bench.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <any>
#include <optional>
#include <sstream>
#include <stdexcept>

namespace kunci::test::results {

TEST(MaybeGuard, says_whether_the_lock_was_free_and_gives_it_back) {
    ModelBench bench;
    EXPECT_TRUE(bench.locks.try_lock("k").was_free() && bench.stranger.try_lock("k").was_free());
    const std::optional<LockGuard> held = bench.stranger.try_lock("k");
    EXPECT_FALSE(bench.locks.try_lock("k").was_free());
    const std::optional<LockGuard> busy{bench.locks.try_lock("k")};
    EXPECT_TRUE(held && !busy);
    const auto second = bench.locks.try_lock("k").or_else([&] { return bench.locks.try_lock("second"); });
    EXPECT_EQ(second.value().token().key(), "lock:second");
}

/// Can be made of anything, and can be true or false, as a JSON value.
struct Greedy {
    Greedy(const auto& /*anything*/) {}
    explicit operator bool() const { return false; }
};

/// `work` returns a false value.
template <typename Work>
void expect_that_copies_tell_a_busy_lock_from_a_failure(Work work) {
    using Plain = std::optional<decltype(work())>;
    ModelBench bench;
    auto failed = bench.locks.try_with_lock("k", {}, work);
    const LockGuard held = bench.stranger.lock("k");
    auto busy = bench.locks.try_with_lock("k", {}, work);
    const auto copy = busy;
    const Plain initialised = busy;
    Plain assigned{failed};
    EXPECT_TRUE(failed.has_value() && assigned.has_value());
    assigned = busy;
    EXPECT_FALSE(copy.has_value() || initialised.has_value() || assigned.has_value() ||
                 Plain{busy}.has_value());
}

TEST(MaybeResult, keeps_its_meaning_in_a_plain_optional) {
    expect_that_copies_tell_a_busy_lock_from_a_failure([] { return false; });
    expect_that_copies_tell_a_busy_lock_from_a_failure([] { return std::optional<int>{}; });
    expect_that_copies_tell_a_busy_lock_from_a_failure([] { return std::optional<bool>{}; });
    expect_that_copies_tell_a_busy_lock_from_a_failure([] { return std::optional<std::any>{}; });
    expect_that_copies_tell_a_busy_lock_from_a_failure([] { return Greedy{0}; });
}

TEST(MaybeResult, compares_as_an_optional) {
    const MaybeResult<bool> busy;
    const MaybeResult<bool> failed{false};
    EXPECT_TRUE(busy == std::nullopt && failed == false && busy != false && busy != failed);
    EXPECT_TRUE(busy == std::optional<bool>{} && std::optional<bool>{} == busy &&
                busy == MaybeResult<bool>{});
    EXPECT_FALSE(busy != std::optional<bool>{} || std::optional<bool>{} != busy);
    EXPECT_TRUE(busy == std::optional<int>{} && std::optional<int>{} == busy);
#if !defined(_GLIBCXX_RELEASE) || \
    _GLIBCXX_RELEASE >= 14  // older ones cannot order what derives from an optional
    EXPECT_TRUE(busy < failed && busy <= std::optional<bool>{} && std::optional<bool>{} >= busy &&
                failed < true);
    EXPECT_FALSE(std::optional<bool>{} < busy);
#endif
}

TEST(EmptyFencingToken, has_no_number) {
    ModelBench bench;
    const FencingToken forgotten = bench.locks.lock("k").fencing_token();
    EXPECT_TRUE(
        mentions(thrown_by<std::logic_error>([&] { return forgotten.value(); }).what(), ".fencing = true"));
    std::ostringstream text;
    text << forgotten << ' ' << FencingToken{7};
    EXPECT_EQ(text.str(), "none 7");
}

TEST(EmptyFencingToken, can_be_saved_from_a_gate) {
    FencingGate restored{FencingToken{FencingGate{}.newest().value_or(0)}};
    EXPECT_FALSE(restored.admit(FencingToken{}));
    EXPECT_TRUE(restored.admit(FencingToken{7}));
    EXPECT_EQ(restored.newest().value_or(0), 7U);
}

}  // namespace kunci::test::results
