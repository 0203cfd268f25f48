#include <kunci/detail/assert.hpp>
#include <kunci/detail/is_locked.hpp>
#include <kunci/detail/small_mutex.hpp>

#include <gtest/gtest.h>

#include <mutex>
#include <string>
#include <thread>
#include <type_traits>

namespace {

constexpr int line_of_the_check = __LINE__ + 2;
void take_positive(int number) {
    KUNCI_ASSERT(number > 0);
}

TEST(AssertDeathTest, names_the_file_the_line_the_function_and_the_condition) {
    EXPECT_DEATH(take_positive(0), "assert_test\\.cpp:" + std::to_string(line_of_the_check) +
                                       ": kunci: assertion failed in take_positive: number > 0");
}

TEST(Assert, lets_a_true_condition_pass_even_with_a_comma_in_it) {
    take_positive(1);
    KUNCI_ASSERT(std::is_same_v<int, signed>);
}

template <typename Mutex>
void expect_is_locked_only_while_held() {
    using kunci::detail::is_locked;
    Mutex mutex;
    EXPECT_FALSE(is_locked(mutex));
    EXPECT_FALSE(is_locked(mutex)) << "asking must leave it unlocked";
    {
        const std::lock_guard lock{mutex};
        EXPECT_TRUE(is_locked(mutex));
        std::thread{[&] { EXPECT_TRUE(is_locked(mutex)); }}.join();
    }
    EXPECT_FALSE(is_locked(mutex));
}

TEST(IsLocked, tells_whether_any_thread_holds_a_standard_mutex) {
    expect_is_locked_only_while_held<std::mutex>();
}

TEST(IsLocked, tells_whether_any_thread_holds_a_small_mutex) {
    expect_is_locked_only_while_held<kunci::detail::SmallMutex>();
}

}  // namespace
