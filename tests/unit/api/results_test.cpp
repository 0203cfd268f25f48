// What the results of the calls do at run time. compile_fail/misleading_tests.cpp has what they refuse to compile.
#include <kunci/kunci.hpp>

#include "support/mentions.hpp"
#include "support/model_bench.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <any>
#include <functional>
#include <memory>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <type_traits>
#include <utility>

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
    EXPECT_TRUE(busy < failed && busy <= std::optional<bool>{} && std::optional<bool>{} >= busy &&
                failed < true);
    EXPECT_FALSE(std::optional<bool>{} < busy);
}

TEST(MaybeResult, or_else_tries_another_lock_only_if_the_work_has_not_run) {
    ModelBench bench;
    int charges = 0;
    const auto declined = [&] { return ++charges < 0; };
    const auto other = [&] { return bench.locks.try_with_lock("other", {}, declined); };
    const auto failed = bench.locks.try_with_lock("k", {}, declined).or_else(other);
    static_assert(std::is_same_v<decltype(failed), const MaybeResult<bool>>);
    EXPECT_TRUE(failed == false);
    EXPECT_EQ(charges, 1);
    const LockGuard held = bench.stranger.lock("k");
    EXPECT_TRUE(bench.locks.try_with_lock("k", {}, declined).or_else(other) == false);
    EXPECT_EQ(charges, 2);
}

template <typename Value>
void expect_that_or_else_takes_a_plain_optional() {
    using Plain = std::optional<Value>;
    const MaybeResult<Value> busy;
    EXPECT_FALSE(busy.or_else([] { return Plain{}; }).has_value());
    const auto failed = busy.or_else([] { return Plain{std::in_place}; });
    ASSERT_TRUE(failed.has_value());
    EXPECT_FALSE(static_cast<bool>(*failed));
}

TEST(MaybeResult, or_else_takes_a_plain_optional) {
    expect_that_or_else_takes_a_plain_optional<bool>();
    expect_that_or_else_takes_a_plain_optional<std::optional<int>>();
    expect_that_or_else_takes_a_plain_optional<std::optional<bool>>();
}

TEST(MaybeResult, or_else_copies_a_named_result_and_moves_a_temporary) {
    MaybeResult<std::shared_ptr<int>> named{std::make_shared<int>(7)};
    const auto copy = named.or_else([] { return std::optional<std::shared_ptr<int>>{}; });
    EXPECT_EQ(named->use_count(), 2);
    using Unique = MaybeResult<std::unique_ptr<int>>;
    const auto eight = [] { return Unique{std::make_unique<int>(8)}; };
    EXPECT_EQ(**Unique{std::make_unique<int>(7)}.or_else(eight), 7);
    EXPECT_EQ(**Unique{}.or_else(eight), 8);
}

/// Can be true or false, and cannot be moved.
struct Pinned {
    Pinned() = default;
    Pinned(Pinned&&) = delete;
    explicit operator bool() const { return false; }
};

TEST(MaybeResult, transform_gives_a_plain_optional_only_for_a_value_that_cannot_be_false) {
    const MaybeResult<bool> succeeded{true};
    const auto negated = succeeded.transform(std::logical_not{});
    static_assert(std::is_same_v<decltype(negated), const MaybeResult<bool>>);
    EXPECT_TRUE(negated == false);
    EXPECT_FALSE(MaybeResult<bool>{}.transform(std::logical_not{}).has_value());
    const auto counted = succeeded.transform([](bool) { return 7; });
    static_assert(std::is_same_v<decltype(counted), const std::optional<int>>);
    EXPECT_EQ(counted.value_or(0), 7);
    const auto nested = succeeded.transform([](bool) { return MaybeResult<bool>{}; });
    EXPECT_TRUE(nested.has_value() && !nested->has_value());
    EXPECT_TRUE(succeeded.transform([](bool) { return Pinned{}; }).has_value());
}

TEST(MaybeResult, transform_protects_a_reference_and_an_inner_result_too) {
    MaybeResult<bool> failed{false};
    const auto referred = failed.transform([](bool& value) -> bool& { return value; });
    static_assert(std::is_same_v<decltype(referred), const MaybeResult<bool>>);
    EXPECT_TRUE(referred == false);

    MaybeResult<MaybeResult<bool>> nested;
    nested.emplace(false);
    const auto inner = nested.transform([](auto result) { return result; });
    static_assert(!std::is_constructible_v<bool, decltype(inner)>);
    EXPECT_FALSE(inner.value().value());
}

TEST(MaybeResult, transform_and_and_then_move_a_value_that_cannot_be_copied) {
    using Pointer = std::unique_ptr<int>;
    const auto seven = [] { return MaybeResult<Pointer>{std::make_unique<int>(7)}; };
    EXPECT_EQ(**seven().transform([](Pointer value) { return value; }), 7);
    EXPECT_EQ(**seven().and_then([](Pointer value) { return std::optional{std::move(value)}; }), 7);
}

/// Checks that a function gets the value of a `Result` as an `Argument`.
template <typename Result, typename Argument>
void expect_argument() {
    const auto fits = []<typename Given>(Given&&) { return std::is_same_v<Given&&, Argument>; };
    const auto number = []<typename Given>(Given&&) { return std::is_same_v<Given&&, Argument> ? 1 : 0; };
    const auto maybe = []<typename Given>(Given&&) {
        return std::optional<bool>{std::is_same_v<Given&&, Argument>};
    };
    MaybeResult<bool> result{true};
    EXPECT_TRUE(static_cast<Result>(result).transform(fits) == true);
    EXPECT_TRUE(static_cast<Result>(result).transform(number) == 1);
    EXPECT_TRUE(static_cast<Result>(result).and_then(maybe) == true);
}

TEST(MaybeResult, passes_its_value_on_in_its_own_value_category) {
    expect_argument<MaybeResult<bool>&, bool&>();
    expect_argument<const MaybeResult<bool>&, const bool&>();
    expect_argument<MaybeResult<bool>&&, bool&&>();
    expect_argument<const MaybeResult<bool>&&, const bool&&>();
}

TEST(MaybeResult, and_then_keeps_the_type_that_its_function_returns) {
    ModelBench bench;
    const auto declined = [&](bool) { return bench.locks.try_with_lock("k", {}, [] { return false; }); };
    const MaybeResult<bool> succeeded{true};
    const auto chained = succeeded.and_then(declined);
    static_assert(std::is_same_v<decltype(chained), const MaybeResult<bool>>);
    EXPECT_TRUE(chained == false);
    EXPECT_FALSE(MaybeResult<bool>{}.and_then(declined).has_value());
    const auto plain = succeeded.and_then([](bool value) { return std::optional{value}; });
    static_assert(std::is_same_v<decltype(plain), const std::optional<bool>>);
    EXPECT_TRUE(plain == true);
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
