#pragma once

#include <dirent.h>
#include <malloc.h>
#include <sys/resource.h>
#include <sys/types.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <cstddef>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <string_view>

namespace kunci::test {

namespace support_detail {

[[nodiscard]] inline std::size_t entries_of(const std::string& path) {
    std::size_t count = 0;
    const std::unique_ptr<DIR, int (*)(DIR*)> directory{::opendir(path.c_str()), ::closedir};
    while (const auto* entry = ::readdir(directory.get())) count += entry->d_name[0] != '.' ? 1U : 0U;
    return count;
}

[[nodiscard]] inline std::string proc(pid_t pid, const char* name) {
    return "/proc/" + std::to_string(pid) + "/" + name;
}

}  // namespace support_detail

[[nodiscard]] inline std::size_t threads_of(pid_t pid) {
    return support_detail::entries_of(support_detail::proc(pid, "task"));
}
[[nodiscard]] inline std::size_t threads_of_this_process() {
    return threads_of(::getpid());
}

/// Waits for the end of a child that was forked by hand. How it ended, as waitpid(2) tells it: 0 if it has exited with 0.
[[nodiscard]] inline int end_of(pid_t child) {
    int status = -1;
    ::waitpid(child, &status, 0);
    return status;
}

/// Whether `check` returns true in a forked child. A child that hangs is ended after 20 s.
[[nodiscard]] bool holds_in_child(const auto& check) {
    const pid_t child = ::fork();
    if (child == 0) {
        ::alarm(20);
        [&]() noexcept { ::_exit(check() ? 0 : 1); }();
    }
    return child > 0 && end_of(child) == 0;
}

/// Whether a thread of this process sleeps in the kernel (then it waits for something), or has ended.
[[nodiscard]] inline bool sleeps(pid_t thread) {
    std::ifstream stat{"/proc/self/task/" + std::to_string(thread) + "/stat"};
    std::string text;
    std::getline(stat, text);  // a stream iterator would throw if the thread ends meanwhile
    const auto name_end = text.rfind(')');
    return name_end == std::string::npos || text.substr(name_end + 2, 1) == "S";
}

/// How often each thread of this process has gone to sleep so far.
[[nodiscard]] inline std::map<pid_t, long> sleeps_of_threads() {
    std::map<pid_t, long> sleeps;
    for (const auto& task : std::filesystem::directory_iterator{"/proc/self/task"}) {
        std::ifstream status{task.path() / "status"};
        constexpr std::string_view name = "voluntary_ctxt_switches:";
        for (std::string line; std::getline(status, line);) {
            if (line.starts_with(name)) {
                sleeps[static_cast<pid_t>(std::stoi(task.path().filename()))] =
                    std::stol(line.substr(name.size()));
            }
        }
    }
    return sleeps;
}

[[nodiscard]] inline std::size_t open_descriptors(pid_t pid) {
    return support_detail::entries_of(support_detail::proc(pid, "fd"));
}
/// Of this process, without the one that the question takes.
[[nodiscard]] inline std::size_t open_descriptors() {
    return open_descriptors(::getpid()) - 1;
}

/// Whether a child can go on that was forked while other threads were at work: AddressSanitizer's allocator has mutexes of its
/// own, which may be held at the fork, and then for ever.
/// A macro, so that a test which needs it is left out, and does not count as passed. With the parentheses, an `#if`
/// fails without this header.
#ifdef __SANITIZE_ADDRESS__
#define KUNCI_TEST_CAN_FORK_AMONG_THREADS() 0
#else
#define KUNCI_TEST_CAN_FORK_AMONG_THREADS() 1
#endif

/// Whether such a child can also start threads, which ThreadSanitizer cannot follow.
#ifdef __SANITIZE_THREAD__
#define KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS() 0
#else
#define KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS() KUNCI_TEST_CAN_FORK_AMONG_THREADS()
#endif
inline constexpr bool children_can_have_threads = KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS();

/// What this process has allocated and not freed. How much of it is resident besides is the allocator's affair, and chance.
/// A sanitizer has an allocator of its own: under it the number stays as it is. So it does with musl, which keeps no count.
[[nodiscard]] inline std::size_t allocated_bytes() {
#ifdef __GLIBC__
    const auto usage = ::mallinfo2();
    return usage.uordblks + usage.hblkhd;
#else
    return 0;
#endif
}

[[nodiscard]] inline std::size_t resident_bytes(pid_t pid = ::getpid()) {
    std::ifstream statm{support_detail::proc(pid, "statm")};
    std::size_t total = 0;
    std::size_t resident = 0;
    statm >> total >> resident;
    return resident * static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
}

/// What the threads of this process have used so far, in user space and in the kernel.
[[nodiscard]] inline std::chrono::microseconds cpu_time() {
    rusage usage{};
    ::getrusage(RUSAGE_SELF, &usage);
    const auto of = [](const timeval& time) {
        return std::chrono::seconds{time.tv_sec} + std::chrono::microseconds{time.tv_usec};
    };
    return of(usage.ru_utime) + of(usage.ru_stime);
}

}  // namespace kunci::test
