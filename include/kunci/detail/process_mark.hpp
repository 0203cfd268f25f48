#pragma once

#include <kunci/detail/immortal.hpp>
#include <kunci/detail/os/wiped_page.hpp>

#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <new>

namespace kunci::detail {

/// Remembers the process that constructed it. Use it to detect a forked child, which lacks the parent's
/// threads and connections. Thread-safe.
///
/// A check costs one load. The process's number is stored in a page that the kernel zeroes in the child. Where
/// the system has no such page, a check calls getpid(2).
class ProcessMark {
  public:
    ProcessMark() : number_{current()} {}

    [[nodiscard]] bool is_of_this_process() const { return number_ == current(); }

  private:
    using Number = std::atomic<std::uint32_t>;

    struct Page {
        void* memory = os::map_page_wiped_by_fork();
        Number* number = memory != nullptr ? new (memory) Number{0} : nullptr;
    };

    [[nodiscard]] static std::uint32_t current() {
        const Number* const page = known_page.load(std::memory_order_acquire);
        const std::uint32_t number = page != nullptr ? page->load(std::memory_order_acquire) : 0;
        return number != 0 ? number : find_current();
    }

    /// For the first check of a process, or for each if there is no page.
    [[nodiscard, gnu::cold]] static std::uint32_t find_current() {
        Number* const page = immortal<Page>().number;
        if (page == nullptr) return static_cast<std::uint32_t>(::getpid());
        known_page.store(page, std::memory_order_release);
        return enter_process(*page);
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
