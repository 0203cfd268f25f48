// A line goes to the standard error or nowhere, and never waits or raises a signal.
#include "support/standard_error.hpp"

#include <kunci/detail/os/standard_error.hpp>

#include "support/own_descriptors.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>
#include <sys/resource.h>

#include <array>
#include <optional>
#include <string>

namespace kunci::detail::os::standard_error_test {

using test::CapturedErrors;
using test::ErrorPipe;
using test::StandardErrorReplaced;

TEST(OsStandardError, appends_to_what_the_program_writes) {
    const CapturedErrors errors;
    const StandardError stream;
    ASSERT_EQ(::write(STDERR_FILENO, "a\n", 2), 2);
    EXPECT_TRUE(stream.write("b\n"));
    ASSERT_EQ(::write(STDERR_FILENO, "c\n", 2), 2);
    EXPECT_EQ(errors.text(), "a\nb\nc\n");
}

TEST(OsStandardError, drops_a_line_while_its_pipe_is_full_and_leaves_the_pipe_blocking) {
    const ErrorPipe pipe;
    const StandardError stream;
    ErrorPipe::fill();
    EXPECT_FALSE(stream.write("a\n"));
    EXPECT_FALSE(pipe.read().contains('a'));
    EXPECT_TRUE(stream.write("b\n"));
    EXPECT_EQ(pipe.read(), "b\n");
    EXPECT_EQ(::fcntl(STDERR_FILENO, F_GETFL) & O_NONBLOCK, 0);
}

TEST(OsStandardError, raises_no_signal_if_its_pipe_has_no_reader) {
    const auto before = ::signal(SIGPIPE, SIG_DFL);
    ErrorPipe pipe;
    const StandardError stream;
    pipe.close_reader();
    errno = EDOM;
    EXPECT_FALSE(stream.write("a\n"));
    EXPECT_EQ(errno, EDOM);
    static_cast<void>(::signal(SIGPIPE, before));
}

TEST(OsStandardError, raises_no_signal_at_the_limit_of_a_file) {
    const CapturedErrors errors;
    const StandardError stream;
    rlimit usual{};
    ::getrlimit(RLIMIT_FSIZE, &usual);
    const rlimit none{0, usual.rlim_max};
    ::setrlimit(RLIMIT_FSIZE, &none);
    const bool is_written = stream.write("a\n");
    ::setrlimit(RLIMIT_FSIZE, &usual);
    EXPECT_FALSE(is_written);
}

TEST(OsStandardError, writes_to_a_local_socket_as_that_of_a_journal) {
    std::array<int, 2> ends{};
    ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()), 0);
    const StandardErrorReplaced replaced{ends[1]};
    const StandardError stream;
    const std::string line(1000, 'x');
    int lines = 0;
    while (stream.write(line)) ++lines;  // it is full in the end
    EXPECT_GT(lines, 0);
    ::close(ends[0]);
    EXPECT_FALSE(stream.write(line));
}

TEST(OsStandardError, leaves_alone_a_file_that_has_taken_its_place) {
    const CapturedErrors first;
    const StandardError stream;
    const CapturedErrors data;
    EXPECT_FALSE(stream.write("a\n"));
    EXPECT_EQ(first.text() + data.text(), "");
}

TEST(OsStandardError, stays_silent_if_it_was_closed_at_first) {
    std::optional<test::StandardStreamsClosed> closed{std::in_place};
    const StandardError stream;
    closed.reset();
    const CapturedErrors data;
    EXPECT_FALSE(stream.exists() || stream.write("a\n"));
    EXPECT_EQ(data.text(), "");
}

TEST(OsStandardError, is_no_descriptor_that_a_library_has_opened_for_itself) {
    const CapturedErrors data;
    const StandardError earlier;
    ::fcntl(STDERR_FILENO, F_SETFD, FD_CLOEXEC);
    EXPECT_FALSE(StandardError{}.exists() || earlier.write("a\n"));
}

TEST(OsStandardError, is_no_connection_to_a_local_server) {
    const test::TemporaryDirectory folder;
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    folder.file("socket").copy(address.sun_path, sizeof address.sun_path - 1);
    const int server = ::socket(AF_UNIX, SOCK_STREAM, 0);
    const int client = ::socket(AF_UNIX, SOCK_STREAM, 0);
    ASSERT_EQ(::bind(server, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    ASSERT_EQ(::listen(server, 1), 0);
    ASSERT_EQ(::connect(client, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    const StandardErrorReplaced replaced{client};
    EXPECT_FALSE(StandardError{}.exists());
    ::close(server);
}

TEST(OsStandardError, is_no_network_socket_and_no_input) {
    for (const int each : {::socket(AF_INET, SOCK_STREAM, 0), ::open("/dev/null", O_RDONLY | O_CLOEXEC)}) {
        const StandardErrorReplaced replaced{each};
        EXPECT_FALSE(StandardError{}.exists());
    }
}

}  // namespace kunci::detail::os::standard_error_test
