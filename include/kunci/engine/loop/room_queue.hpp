#pragma once

#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/runner.hpp>
#include <kunci/engine/protocol/admission.hpp>

#include <list>
#include <optional>
#include <utility>

namespace kunci::detail::loop {

/// The acquires that have begun, and whose next command has no room in its lane. They go on in the order in which
/// they came here.
class RoomQueue {
  public:
    /// The place of one task. It is taken only while that task is held back.
    class Place {
      public:
        /// Both arguments must outlive the place.
        Place(RoomQueue& queue, Runner& task) : queue_{queue}, task_{task} {}
        Place(const Place&) = delete;
        Place& operator=(const Place&) = delete;
        ~Place() {
            if (position_) queue_.places_.erase(*position_);
        }

        /// Returns false if the command has to wait. The task is then signalled when it has room.
        [[nodiscard]] bool may_send() {
            if (std::exchange(is_called_, false) || (queue_.places_.empty() && queue_.has_room()))
                return true;
            if (!position_) position_ = queue_.places_.insert(queue_.places_.end(), this);
            return false;
        }

      private:
        friend RoomQueue;

        RoomQueue& queue_;
        Runner& task_;
        std::optional<std::list<Place*>::iterator> position_;
        bool is_called_ = false;
    };

    /// `commands` must outlive this.
    RoomQueue(const Commands& commands, protocol::Lane lane) : commands_{commands}, lane_{lane} {}

    /// Signals the first task if there is room for it. Returns false otherwise.
    [[nodiscard]] bool call_next() noexcept {
        if (places_.empty() || !has_room()) return false;
        Place& first = *places_.front();
        places_.pop_front();
        first.position_.reset();
        first.is_called_ = true;
        first.task_.signal();
        return true;
    }

  private:
    [[nodiscard]] bool has_room() const { return commands_.has_room(lane_); }

    const Commands& commands_;
    const protocol::Lane lane_;
    std::list<Place*> places_;
};

}  // namespace kunci::detail::loop
