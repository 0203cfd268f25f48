#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/os/standard_error.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/detail/scheduler.hpp>
#include <kunci/detail/small_mutex.hpp>
#include <kunci/engine/protocol/client/log_lines.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <mutex>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::tasks {

/// Writes to the standard error what a client without an observer would keep to itself. Thread-safe.
class DefaultLog {
  public:
    explicit DefaultLog(bool has_observer) {
        if (has_observer) return;
        if (const os::StandardError file; file.exists()) output_.emplace(file);
    }
    DefaultLog(const DefaultLog&) = delete;
    DefaultLog& operator=(const DefaultLog&) = delete;
    ~DefaultLog() {
        Throttles* throttles = output_ ? output_->throttles.find() : nullptr;
        const std::size_t omitted = throttles != nullptr ? throttles->losses.take_omitted() : 0;
        try {
            if (omitted != 0)
                static_cast<void>(
                    output_->file.write(protocol::line_of(protocol::words_of_omitted_losses(omitted))));
        } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the line is missed
        }
    }

    /// A simulation loses locks on purpose, and has its own reports. It may make its clients before it runs.
    [[nodiscard]] bool is_on() const noexcept { return output_ && Scheduler::current() == nullptr; }

    // Each has a throttle of its own, so that waits crowd out no loss. REQUIRES: `is_on()`.
    void write_loss(std::string_view words, TimePoint now) noexcept { write(&Throttles::losses, words, now); }
    void write_outage(std::string_view words, TimePoint now) noexcept {
        write(&Throttles::outages, words, now);
    }

  private:
    struct Throttles {
        static void leave_to_parent() noexcept {}

        SmallMutex mutex;  // not held during a write
        protocol::LineThrottle losses;
        protocol::LineThrottle outages;
    };

    struct Output {
        explicit Output(os::StandardError standard_error) : file{std::move(standard_error)} {}

        const os::StandardError file;
        PerProcess<Throttles> throttles;
    };

    [[gnu::cold]] void write(protocol::LineThrottle Throttles::* which, std::string_view words,
                             TimePoint now) noexcept try {
        KUNCI_ASSERT(is_on());
        Throttles& throttles = output_->throttles.get();
        std::unique_lock lock{throttles.mutex};
        const std::optional<protocol::LineThrottle::Pass> pass = (throttles.*which).admit(now);
        lock.unlock();
        if (!pass || output_->file.write(protocol::line_of(words, *pass))) return;
        lock.lock();
        (throttles.*which).note_failure(*pass);
    } catch (...) {  // NOLINT(bugprone-empty-catch): out of memory; the line is missed
    }

    std::optional<Output> output_;  // empty with an observer, or without a standard error
};

}  // namespace kunci::detail::tasks
