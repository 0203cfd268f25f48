#pragma once

#include <kunci/engine/async/pump.hpp>
#include <kunci/engine/async/tasks.hpp>
#include <kunci/engine/protocol/admission.hpp>

#include <list>
#include <optional>
#include <utility>

namespace kunci::async {

/// The waiters whose poll is due, but has no room. They poll in the order in which they became due.
class PollQueue {
  public:
    /// The place of one waiter. It is taken only while that waiter is held back.
    class Place {
      public:
        /// Both arguments must outlive the place.
        Place(PollQueue& queue, Task& waiter) : queue_{queue}, waiter_{waiter} {}
        Place(const Place&) = delete;
        Place& operator=(const Place&) = delete;
        ~Place() {
            if (position_) queue_.places_.erase(*position_);
        }

        /// Returns false if the poll has to wait. The waiter is then signalled when it has room.
        [[nodiscard]] bool may_poll() {
            if (std::exchange(is_called_, false) || (queue_.places_.empty() && queue_.has_room()))
                return true;
            if (!position_) position_ = queue_.places_.insert(queue_.places_.end(), this);
            return false;
        }

      private:
        friend PollQueue;

        PollQueue& queue_;
        Task& waiter_;
        std::optional<std::list<Place*>::iterator> position_;
        bool is_called_ = false;
    };

    /// `commands` must outlive this.
    explicit PollQueue(const Commands& commands) : commands_{commands} {}

    /// Signals the first waiter if there is room for its poll. Returns false otherwise.
    [[nodiscard]] bool call_next() noexcept {
        if (places_.empty() || !has_room()) return false;
        Place& first = *places_.front();
        places_.pop_front();
        first.position_.reset();
        first.is_called_ = true;
        first.waiter_.signal();
        return true;
    }

  private:
    [[nodiscard]] bool has_room() const { return commands_.has_room(protocol::Lane::polls); }

    const Commands& commands_;
    std::list<Place*> places_;
};

}  // namespace kunci::async
