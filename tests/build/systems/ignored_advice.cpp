// An emulator may report success for every madvise(2), and do nothing. A forked child must still be noticed.
#include <kunci/detail/process_mark.hpp>

#include "support/process_facts.hpp"

#include <cstddef>
#include <cstdlib>

namespace {
int ignored = 0;
}

extern "C" int madvise(void* /*address*/, std::size_t /*size*/, int /*advice*/) {
    ++ignored;
    return 0;
}

int main() {
    const kunci::detail::ProcessMark mark;
    const bool notices = kunci::test::holds_in_child([&] { return !mark.is_of_this_process(); });
    return ignored != 0 && notices && mark.is_of_this_process() ? EXIT_SUCCESS : EXIT_FAILURE;
}
