// What becomes of a message while stderr is full, as it is behind a long table in `kunci break ... 2>&1 | tee log`.
#include "fixtures.hpp"
#include "program.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <string>
#include <string_view>

namespace kunci::test::error_output {

using namespace std::chrono_literals;

class FullErrorOutput : public ::testing::Test {
  protected:
    void SetUp() override {
        ASSERT_EQ(::mkfifo(path_.c_str(), 0600), 0);
        pipe_ = ::open(path_.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC);
        ASSERT_GE(pipe_, 0);
        while (::write(pipe_, ".", 1) == 1) {
        }
    }
    void TearDown() override { ::close(pipe_); }

    [[nodiscard]] Program start(const Arguments& arguments) const {
        Arguments line{"-c", R"(exec "$@" 2>"$0")", path_, command_path, "--operation-timeout=10s"};
        line.insert(line.end(), arguments.begin(), arguments.end());
        return Program{line, {.url = server_.url(), .input = terminal_.path(), .program = "sh"}};
    }

    /// Empties the pipe, and returns whether `text` has come out of it so far.
    [[nodiscard]] bool has_read(std::string_view text) {
        std::array<char, 4096> part{};
        for (ssize_t got = 0; (got = ::read(pipe_, part.data(), part.size())) > 0;)
            read_.append(part.data(), static_cast<std::size_t>(got));
        return contains(read_, text);
    }

    /// Waits until the main thread of kunci is blocked, or until it has exited.
    [[nodiscard]] static bool comes_to_rest(const Program& program) {
        const std::string status = "/proc/" + std::to_string(program.pid()) + "/stat";
        return poll_until(
            [&] {
                const std::string fields = content_of(status);
                return contains(fields, "(kunci) S") || contains(fields, "(kunci) Z");
            },
            60s);
    }

    const RedisServer server_;
    const PseudoTerminal terminal_;

  private:
    const TemporaryDirectory directory_;
    const std::string path_ = directory_.file("pipe");
    int pipe_ = -1;
    std::string read_;
};

TEST_F(FullErrorOutput, gets_the_warning_and_the_question_of_a_break) {
    server_.command({"SET", "lock:job", std::string(32, 'a'), "EX", "600"});
    Program breaker = start({"break", "--all", "--notice=0"});
    static_cast<void>(breaker.line("job"));
    ASSERT_TRUE(comes_to_rest(breaker));
    ASSERT_TRUE(poll_until([&] { return has_read("[y/N]"); }, 60s));
    EXPECT_TRUE(has_read("a live holder may still work"));
    terminal_.type("y\n");
    EXPECT_EQ(breaker.exit_code(), 0);
}

TEST_F(FullErrorOutput, gets_an_error) {
    Program program = start({"release", "job"});
    ASSERT_TRUE(comes_to_rest(program));
    EXPECT_TRUE(poll_until([&] { return has_read("release needs the holder's --token"); }, 60s));
    EXPECT_EQ(program.exit_code(), 64);
}

TEST_F(FullErrorOutput, does_not_hold_up_a_run_and_gets_its_warning_later) {
    Program program = start(run_arguments("job", {"--once-per", "0"}, endless_job));
    static_cast<void>(program.line("running"));
    EXPECT_FALSE(has_read("--once-per 0"));
    ::kill(program.pid(), SIGTERM);
    EXPECT_EQ(program.exit_code(), 128 + SIGTERM);
    EXPECT_TRUE(has_read("with --once-per 0 the job runs each time"));
}

}  // namespace kunci::test::error_output
