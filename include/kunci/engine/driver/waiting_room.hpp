#pragma once

#include <kunci/clock.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/waiting_line.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

namespace kunci::driver {

/// Where the threads of this process wait for the locks of one client: a line for each lock key. It only moves threads;
/// who of them looks at a lock, and when, is decided by the `protocol::WaitingLine`. A forked child has a room of its
/// own. Thread-safe.
class WaitingRoom {
    struct Lines {
        void leave_to_parent() noexcept {}

        std::mutex mutex;
        std::map<std::string, protocol::WaitingLine, std::less<>> of_key;  // guarded by mutex; none is empty
    };

  public:
    /// The seat of one who wants a lock, not taken at first. He leaves it with this object, whatever ends his wait. For
    /// his own thread.
    class Seat final : private protocol::WaitingLine::Place {
      public:
        /// `wakeup` ends the waiter's sleep when there is something to do. All arguments outlive the seat.
        Seat(WaitingRoom& room, std::string_view key, const protocol::Acquisition& acquisition,
             Wakeup& wakeup)
            : Place{acquisition.patience().retry_interval, acquisition.terms()},
              room_{room},
              key_{key},
              wakeup_{wakeup} {
            ++room_.present_;
            releases_before_ = room_.releases_;
        }
        Seat(const Seat&) = delete;
        Seat& operator=(const Seat&) = delete;
        ~Seat() {
            if (taken()) leave();
            --room_.present_;
        }

        /// In a child that was forked from within his wait the seat is not his any more: the lines are the parent's.
        [[nodiscard]] bool taken() const { return lines_ != nullptr && lines_ == room_.lines_.find(); }

        /// Takes it if others wait for that lock already. Otherwise he has to ask for it first.
        void take_behind_others(protocol::Acquisition& acquisition) {
            if (room_.size_ == 0) return;
            Lines& lines = room_.lines_.get();
            const std::lock_guard lock{lines.mutex};
            const auto line = lines.of_key.find(key_);
            if (line == lines.of_key.end() || !line->second.has_hope()) return;
            join(lines, line->second);
            line->second.welcome(acquisition, acquisition.patience().started);
        }

        /// Tells the others what he has found by a look of his own. Takes the seat if it is not taken.
        void share(const protocol::PollResult& poll) {
            Lines& lines = room_.lines_.get();
            const std::lock_guard lock{lines.mutex};
            if (lines_ != &lines) {
                const auto [line, is_first] = lines.of_key.try_emplace(std::string{key_});
                join(lines, line->second);
                room_.size_ = lines.of_key.size();
                // A release that came right after the look has found nobody to call. It may have been of another lock, which
                // costs a look in vain.
                if (is_first && room_.releases_ != releases_before_) line_->call(poll.at);
            }
            line_->note(*this, poll);
        }

        /// Has `acquisition` told what it has missed, and what to do. Returns whether that is to be done now. REQUIRES: no
        /// look is under way.
        [[nodiscard]] bool brief(protocol::Acquisition& acquisition) {
            if (lines_ == nullptr) return true;  // he asks by himself
            const TimePoint now = room_.clock_.now();
            if (!taken()) {
                lines_ = nullptr;
                acquisition.look_at(now);  // those he relied on are not there
                return true;
            }
            const std::lock_guard lock{lines_->mutex};
            line_->brief(*this, acquisition, now);
            return now >= acquisition.wake_at();
        }

      private:
        void wake() noexcept override { wakeup_.signal(); }

        void join(Lines& lines, protocol::WaitingLine& line) noexcept {
            line.join(*this);
            line_ = &line;
            lines_ = &lines;
        }

        void leave() noexcept {
            const std::lock_guard lock{lines_->mutex};
            line_->leave(*this, room_.clock_.now());
            if (!line_->empty()) return;
            lines_->of_key.erase(lines_->of_key.find(key_));
            room_.size_ = lines_->of_key.size();
        }

        WaitingRoom& room_;
        const std::string_view key_;
        Wakeup& wakeup_;
        std::uint64_t releases_before_ = 0;
        Lines* lines_ = nullptr;  // null: not taken
        protocol::WaitingLine* line_ = nullptr;
    };

    explicit WaitingRoom(const Clock& clock) : clock_{clock} {}

    /// Calls who has waited longest for this lock, which may have been released just now. Costs one load if nobody wants
    /// any.
    void call(std::string_view key) {
        if (present_ == 0) return;
        ++releases_;
        if (size_ == 0) return;
        Lines* lines = lines_.find();
        if (lines == nullptr) return;  // a forked child, in which nobody has waited yet
        const std::lock_guard lock{lines->mutex};
        const auto line = lines->of_key.find(key);
        if (line != lines->of_key.end()) line->second.call(clock_.now());
    }

  private:
    const Clock& clock_;
    // In a forked child they may go on to count its parent's waiters, which costs it a look in vain at most.
    std::atomic<std::size_t> present_{0};     // seats, taken or not
    std::atomic<std::size_t> size_{0};        // lines; written with their mutex held
    std::atomic<std::uint64_t> releases_{0};  // as far as somebody was present
    kunci::detail::PerProcess<Lines> lines_;
};

}  // namespace kunci::driver
