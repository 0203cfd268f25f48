// The main function of the GoogleTest programs. Its exit code tells repeat-after-stall.sh whether to run them again.
#include "repetition.hpp"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <chrono>
#include <cstddef>
#include <map>
#include <string>

namespace kunci::test {
namespace {

/// Tells the failures that `repeat_if_stalled` has marked from all others. GoogleTest reports one failure at a time.
class Failures : public ::testing::EmptyTestEventListener {
  public:
    [[nodiscard]] bool all_follow_stalls() const { return !has_unmarked_ && !first_marked_.empty(); }

    void note_repetitions() const {
        for (const auto& [test, failure] : first_marked_) note_repetition(test, failure);
    }

  private:
    void OnTestStart(const ::testing::TestInfo& test) override {
        test_ = std::string{test.test_suite_name()} + '.' + test.name();
        if (::getenv("KUNCI_TEST_TLS") != nullptr) test_ += " over TLS";
        test_begun = std::chrono::steady_clock::now();
    }

    void OnTestPartResult(const ::testing::TestPartResult& result) override {
        if (!result.failed()) return;
        const std::string message = result.message();
        const std::size_t mark = message.find(stall_mark);
        if (mark == std::string::npos || result.file_name() == nullptr) {  // an exception has no file
            has_unmarked_ = true;
            return;
        }
        const std::string place =
            std::string{result.file_name()} + ':' + std::to_string(result.line_number());
        first_marked_.try_emplace(test_,
                                  place + ' ' + message.substr(mark, message.find(']', mark) + 1 - mark));
    }

    std::string test_;
    std::map<std::string, std::string> first_marked_;  // by test
    bool has_unmarked_ = false;
};

}  // namespace
}  // namespace kunci::test

#if defined(__SANITIZE_THREAD__) && _GLIBCXX_RELEASE >= 16
#include <sanitizer/tsan_interface.h>

#include <atomic>

// std::latch, std::barrier and std::atomic::wait load the awaited value inside libstdc++.so, which is not instrumented.
// ThreadSanitizer would miss that acquire, and now and then report a race. So the linker puts this around the wait.
decltype(std::__detail::__wait_impl) real_wait asm(
    "__real__ZNSt8__detail11__wait_implEPKvRNS_16__wait_args_baseE");
decltype(real_wait) wait_and_acquire asm("__wrap__ZNSt8__detail11__wait_implEPKvRNS_16__wait_args_baseE");

std::__detail::__wait_result_type wait_and_acquire(const void* address,
                                                   std::__detail::__wait_args_base& arguments) {
    const auto result = real_wait(address, arguments);
    __tsan_acquire(const_cast<void*>(address));
    return result;
}
#endif

int main(int argc, char** argv) {
    ::setenv("KUNCI_RESTART_GRACE", "off", 0);  // as under ctest: nearly each test starts a server
    ::testing::InitGoogleTest(&argc, argv);
    auto* const failures = new kunci::test::Failures;  // GoogleTest deletes it
    ::testing::UnitTest::GetInstance()->listeners().Append(failures);
    const int status = RUN_ALL_TESTS();
    if (!failures->all_follow_stalls()) return status;
    failures->note_repetitions();
    return kunci::test::failed_after_stall;
}
