// Linked into a test program, this notes how much stack each of kunci's threads has used. A thread that ends
// appends the number of bytes to the file that KUNCI_STACK_LOG names.
#include "stack.hpp"

#include <signal.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <new>

namespace {

/// kunci's threads block signals, and those of the tests do not.
bool is_thread_of_kunci() {
    sigset_t blocked;
    ::pthread_sigmask(SIG_BLOCK, nullptr, &blocked);
    return sigismember(&blocked, SIGWINCH) == 1 && ::gettid() != ::getpid();
}

struct NoteAtEnd {
    ~NoteAtEnd() {
        const char* const path = std::getenv("KUNCI_STACK_LOG");
        if (path == nullptr || !is_thread_of_kunci()) return;
        const std::ptrdiff_t used = kunci::test::deepest_stack_use();
        if (std::FILE* log = std::fopen(path, "ae")) {
            std::fprintf(log, "%td\n", used);
            std::fclose(log);
        }
    }
};

}  // namespace

// Every std::thread deletes its function when that has returned. So this is a hook for all threads.
// NOLINTNEXTLINE(misc-new-delete-overloads): the usual operator new calls malloc
void operator delete(void* memory) noexcept {
    static thread_local const NoteAtEnd note;
    std::free(memory);
}
