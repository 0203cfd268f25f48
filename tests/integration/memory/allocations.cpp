#include "integration/memory/allocations.hpp"

#include <malloc.h>

#include <cstddef>
#include <cstdlib>
#include <new>

namespace {

bool fails_now() {
    using kunci::test::failing_allocation;
    return failing_allocation > 0 && --failing_allocation == 0;
}

/// With what glibc puts in front of it.
long size_of(void* memory) {
    return memory == nullptr ? 0 : static_cast<long>(::malloc_usable_size(memory) + sizeof(std::size_t));
}

}  // namespace

// Inlined, they look to g++ like an allocation of one kind that is freed as another.
[[gnu::noinline]] void* operator new(std::size_t size) {
    ++kunci::test::allocations;
    kunci::test::bytes_allocated += size;
    void* memory = fails_now() ? nullptr : std::malloc(size);
    if (memory == nullptr) throw std::bad_alloc{};
    kunci::test::bytes_in_use += size_of(memory);
    return memory;
}
[[gnu::noinline]] void operator delete(void* memory) noexcept {
    kunci::test::bytes_in_use -= size_of(memory);
    std::free(memory);
}
[[gnu::noinline]] void operator delete(void* memory, std::size_t) noexcept {
    ::operator delete(memory);
}
