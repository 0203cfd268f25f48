#pragma once

#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/os/descriptor.hpp>
#include <kunci/detail/os/system.hpp>

#ifdef KUNCI_OS_LINUX_CALLS
#include <sys/eventfd.h>
#include <sys/syscall.h>
#endif
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstdint>

namespace kunci::detail::os {

/// A descriptor that any thread can make readable, to end a poll(2). On Linux it is an eventfd. macOS has
/// none, and uses a pipe. Only `set()` is thread-safe. No member blocks or is a cancellation point.
class WakeDescriptor {
  public:
    WakeDescriptor() = default;
    WakeDescriptor(const WakeDescriptor&) = delete;
    WakeDescriptor& operator=(const WakeDescriptor&) = delete;
    ~WakeDescriptor() { close(); }

    void close() noexcept {
        if (write_end_ != read_end_ && write_end_ >= 0) close_descriptor(write_end_);
        if (read_end_ >= 0) close_descriptor(read_end_);
        write_end_ = read_end_ = -1;
    }

    /// Returns the descriptor, and opens it first if necessary. Returns -1 if that fails.
    [[nodiscard]] int fd() noexcept {
        if (read_end_ < 0) open();
        return read_end_;
    }

    /// Makes it readable, if it is open.
    void set() const noexcept;
    /// Undoes all calls of `set()`.
    void clear() const noexcept;

  private:
    void open() noexcept;

    std::atomic<int> read_end_{-1};
    std::atomic<int> write_end_{-1};
};

#ifdef KUNCI_OS_LINUX_CALLS

inline void WakeDescriptor::open() noexcept {
    write_end_ = read_end_ = open_own_descriptor([] { return ::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK); });
}

// These are raw system calls, because the C library's write() and read() are cancellation points.
inline void WakeDescriptor::set() const noexcept {
    const std::uint64_t one = 1;
    ::syscall(SYS_write, write_end_.load(), &one, sizeof one);
}

inline void WakeDescriptor::clear() const noexcept {
    std::uint64_t calls = 0;
    ::syscall(SYS_read, read_end_.load(), &calls, sizeof calls);
}

#else

inline void WakeDescriptor::open() noexcept {
    const StandardStreamsReserved reserved;
    std::array<int, 2> ends{};
    if (::pipe(ends.data()) != 0) return;
    for (const int each : ends) set_descriptor_flags(each);
    read_end_ = above_standard_streams(ends[0]);
    write_end_ = above_standard_streams(ends[1]);
    if (read_end_ < 0 || write_end_ < 0) close();
}

inline void WakeDescriptor::set() const noexcept {
    const CancellationDeferred deferred;
    [[maybe_unused]] const ssize_t written = ::write(write_end_, "!", 1);  // a full pipe is readable anyway
}

inline void WakeDescriptor::clear() const noexcept {
    const CancellationDeferred deferred;
    std::array<char, 64> bytes{};
    while (::read(read_end_, bytes.data(), bytes.size()) == std::ssize(bytes)) {
    }
}

#endif

}  // namespace kunci::detail::os
