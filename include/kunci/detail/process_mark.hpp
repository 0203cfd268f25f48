#pragma once

#include <kunci/detail/immortal.hpp>

#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <new>

namespace kunci::detail {

/// Remembers the process that constructed it. Use it to detect a forked child, which lacks the parent's
/// threads and connections. Thread-safe.
///
/// A check costs one load. The process's number is stored in a page that the kernel zeroes in the child
/// (madvise(2), MADV_WIPEONFORK).
class ProcessMark {
  public:
    ProcessMark() : number_{current()} {}

    [[nodiscard]] bool is_of_this_process() const { return number_ == current(); }

  private:
    using Number = std::atomic<std::uint32_t>;

    struct Page {
        Number* number = wiped_by_fork();
    };

    [[nodiscard]] static std::uint32_t current() {
        const Number* const page = known_page.load(std::memory_order_acquire);
        const std::uint32_t number = page != nullptr ? page->load(std::memory_order_acquire) : 0;
        return number != 0 ? number : find_current();
    }

    /// For the first check of a process.
    [[nodiscard, gnu::cold]] static std::uint32_t find_current() {
        Number* const page = immortal<Page>().number;
        if (page == nullptr) return static_cast<std::uint32_t>(::getpid());  // a kernel before 4.14
        known_page.store(page, std::memory_order_release);
        return enter_process(*page);
    }

    /// Maps a page that is zeroed in a forked child. Returns null if the kernel does not support that. The
    /// page is never unmapped.
    [[nodiscard]] static Number* wiped_by_fork() {
        constexpr std::size_t size = sizeof(Number);  // the kernel rounds it up to a page
        void* page = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        if (page == MAP_FAILED) return nullptr;
        constexpr int wipe_on_fork = 18;  // MADV_WIPEONFORK, which old headers do not define
        if (::madvise(page, size, wipe_on_fork) != 0) {
            ::munmap(page, size);
            return nullptr;
        }
        return new (page) Number{0};
    }

    /// Assigns a number to a new process at its first check. The number is larger than the parent's.
    [[nodiscard]] static std::uint32_t enter_process(Number& page) {
        static Number last{0};
        std::uint32_t seen = 0;
        const std::uint32_t next = last.fetch_add(1) + 1;
        return page.compare_exchange_strong(seen, next) ? next : seen;
    }

    static inline constinit std::atomic<const Number*> known_page{nullptr};

    std::uint32_t number_;
};

}  // namespace kunci::detail
