#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/hiredis/channel.hpp>
#include <kunci/engine/hiredis/client.hpp>
#include <kunci/engine/hiredis/dispatcher.hpp>
#include <kunci/engine/hiredis/outage.hpp>
#include <kunci/engine/hiredis/slot.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/engine/hiredis/waker.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <list>
#include <memory>
#include <new>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::hiredis_detail {

/// The calls of one thread to one server that it does not wait for one by one. While it waits for any of them, it does for
/// others what every caller does, except to wait for a connection: that takes a thread of its own.
/// For that one thread; what others touch is guarded by the client's mutex.
class Multiplexer {
    /// Made before the slot, which refers to it.
    struct Parcel {
        Command own_command;
        std::uint64_t own_tag;
    };

  public:
    class Call;
    using Calls = std::list<std::unique_ptr<Call>>;

    class Call final : private Parcel, public Slot {
      public:
        Call(Multiplexer& multiplexer, const Command& command, Deadline deadline, std::uint64_t tag)
            : Parcel{command, tag},
              Slot{own_command, nullptr, deadline, &multiplexer},
              multiplexer_{multiplexer} {}

        /// REQUIRES: it is settled. Where there was no memory for the outcome, it is unknown.
        [[nodiscard]] Completion take() {
            return {own_tag, outcome() ? *std::move(outcome()) : Outcome{Fault{}}};
        }

        [[nodiscard]] std::uint64_t tag() const noexcept { return own_tag; }

        bool call(Hold& /*hold*/) noexcept override {
            multiplexer_.next_end_ = (std::min)(multiplexer_.next_end_, patience());  // that may be why
            return multiplexer_.waker_.call();
        }

        Calls::iterator place;

      private:
        void on_settled(Hold& /*hold*/) noexcept override {
            multiplexer_.settled_.splice(multiplexer_.settled_.end(), multiplexer_.open_, place);
            multiplexer_.waker_.call();
        }

        Multiplexer& multiplexer_;
    };

    /// The client outlives the calls, the waker all of this.
    Multiplexer(Client& client, Waker& waker) : client_{client}, waker_{waker} {}
    Multiplexer(const Multiplexer&) = delete;
    Multiplexer& operator=(const Multiplexer&) = delete;
    /// Nobody waits for what is under way any more; what has not been sent never will be.
    ~Multiplexer() {
        if (under_way_ == 0) return;
        Hold hold{traffic().mutex};
        for (const auto& each : open_) {
            if (each->channel() != nullptr) each->channel()->abandon(*each);
        }
        traffic().queue.take_out([this](const Slot& each) { return each.party() == this; });
        traffic().hand_on(hold);
    }

    [[nodiscard]] const Client& client() const noexcept { return client_; }
    /// Calls whose outcome has not been given out by `tend()`. While there are none, the client is not needed.
    [[nodiscard]] std::size_t under_way() const noexcept { return under_way_; }

    /// Lets the command wait to be sent, together with others, when its thread waits.
    void add(const Command& command, Deadline deadline, std::uint64_t tag) {
        fresh_.push_back(std::make_unique<Call>(*this, command, deadline, tag));
        fresh_.back()->place = std::prev(fresh_.end());
        ++under_way_;
    }

    /// Ends those that have not been sent, or those of them with that tag.
    void withdraw(std::optional<std::uint64_t> tag) {
        if (under_way_ == 0) return;
        Hold hold{traffic().mutex};
        queue_fresh_ones(hold);
        traffic().queue.take_out([&](Slot& each) {
            const bool meant = each.party() == this && (!tag || static_cast<const Call&>(each).tag() == *tag);
            if (meant) traffic().withdraw(each, hold);
            return meant;
        });
    }

    // ---- while its thread waits -----------------------------------------------------------------------

    /// Does what can be done without waiting, and adds the calls that have ended to `ended`.
    void tend(TimePoint now, Calls& ended) {
        Hold hold{traffic().mutex};
        in_charge_ = true;
        lay_down_parts();
        queue_fresh_ones(hold);
        while (Channel* channel = traffic().sessions.find(&Channel::has_news)) {
            traffic().deliver(*channel, no_time, hold);
        }
        if (now >= next_end_) end_late_ones(now, hold);
        send(now, hold);
        under_way_ -= settled_.size();
        ended.splice(ended.end(), settled_);
    }

    /// Takes over to wait for replies, and for room, where nobody does. Adds to `polls` for what, and returns until when.
    [[nodiscard]] Deadline watch(std::vector<pollfd>& polls) {
        const Hold hold{traffic().mutex};
        Deadline until = (std::min)(next_end_, retry_at_);
        watches_.reserve(traffic().sessions.count());  // from here on nothing may fail
        polls.reserve(polls.size() + traffic().sessions.count());
        traffic().sessions.for_each([&](Channel& channel) {
            if (channel.is_finished()) until = (Deadline::min)();
            // Who connects also waits for the first reply: he has the time to find out why there is none.
            const bool is_tried = !channel.proven && !channel.retired && client_.is_connecting_for_others();
            const bool reads = !channel.reading && channel.awaited() != 0 && !is_tried;
            const bool needs_room = channel.is_blocked() && channel.wants_writer();
            if (!reads && !needs_room) return;
            const int events = (reads ? POLLIN : 0) | (needs_room ? POLLOUT : 0);
            (reads ? channel.reading : channel.writing) = true;
            watches_.push_back({&channel, polls.size(), reads});
            polls.push_back({channel.session().fd(), static_cast<short>(events), 0});
        });
        return until;
    }

    /// Takes in what has come, after poll(2).
    void receive(const std::vector<pollfd>& polls) {
        for (Watch& each : watches_) {
            const short ready = polls[each.poll].revents;
            each.has_room = each.reads ? (ready & POLLOUT) != 0 : ready != 0;
            if (each.reads && (ready & ~POLLOUT) != 0) each.channel->receive();
        }
    }

    /// Its thread ceases to wait: what it did for others somebody else must do now.
    void hand_on() noexcept {
        if (!std::exchange(in_charge_, false)) return;
        Hold hold{traffic().mutex};
        lay_down_parts();
        traffic().hand_on(hold);
    }

  private:
    /// What it waits for on one session, for all: it plays the part of the reader there, or else of the writer.
    struct Watch {
        Channel* channel;
        std::size_t poll;  // its place among those that are polled
        bool reads;
        bool has_room = false;
    };

    /// It never waits for anything but in poll(2).
    static constexpr Deadline no_time = (Deadline::min)();

    [[nodiscard]] Dispatcher& traffic() const noexcept { return client_.traffic(); }

    void queue_fresh_ones(Hold& hold) noexcept {
        while (!fresh_.empty()) {
            Call& call = *fresh_.front();
            open_.splice(open_.end(), fresh_, call.place);
            next_end_ = (std::min)(next_end_, call.limit().deadline());
            try {
                traffic().queue.add(call);
            } catch (const std::bad_alloc&) {
                call.settle_without_memory(hold);
            }
        }
    }

    void lay_down_parts() noexcept {
        for (const Watch& each : watches_) {
            (each.reads ? each.channel->reading : each.channel->writing) = false;
            if (each.has_room) each.channel->note_room();
        }
        watches_.clear();
    }

    void end_late_ones(TimePoint now, Hold& hold) {
        traffic().give_up_unsent(now, hold);
        Deadline next_end = (Deadline::max)();
        for (auto next = open_.begin(); next != open_.end();) {
            Call& each = **next++;
            if (each.is_late(now)) {
                traffic().give_up(each, now, hold);
            } else {
                next_end = (std::min)({next_end, each.limit().deadline(), each.patience()});
            }
        }
        next_end_ = next_end;
    }

    void send(TimePoint now, Hold& hold) {
        Sessions& sessions = traffic().sessions;
        while (Channel* finished = sessions.find(&Channel::is_finished)) {
            traffic().look(*finished, now, no_time, hold);  // for its last words
        }
        while (!traffic().queue.is_empty()) {
            Channel* channel = sessions.current();
            if (channel == nullptr || !channel->can_send()) break;
            if (channel->wants_a_look(now)) {
                traffic().look(*channel, now, no_time, hold);
            } else if (channel->is_overdue(now) && sessions.may_replace_one()) {
                sessions.retire(*channel);
            } else {
                traffic().send(*channel, now, hold);
            }
        }
        while (Channel* channel = sessions.find(&Channel::should_send)) traffic().send(*channel, now, hold);
        retry_at_ = (Deadline::max)();
        if (sessions.current() == nullptr) reach_server(now, hold);
    }

    void reach_server(TimePoint now, Hold& hold) {
        const Outage& outage = traffic().sessions.outage();
        traffic().queue.take_out([&](Slot& each) {
            const Fault* last = outage.answer(now, each.limit().deadline());
            if (last != nullptr) each.settle(*last, hold);
            return last != nullptr;
        });
        if (traffic().sessions.connecting()) return;  // who does so sends these
        Deadline longest = (Deadline::min)();
        for (const auto& each : open_) {
            if (each->channel() == nullptr) longest = (std::max)(longest, each->limit().deadline());
        }
        if (longest == (Deadline::min)()) return;
        if (now < outage.retry_at()) {
            retry_at_ = outage.retry_at();
        } else if (const std::optional<Fault> fault = client_.connect_for_others(longest)) {
            traffic().queue.take_out([&](Slot& each) {
                const bool own = each.party() == this;  // others can connect by themselves
                if (own) each.settle(*fault, hold);
                return own;
            });
        }
    }

    Client& client_;
    Waker& waker_;
    std::size_t under_way_ = 0;
    bool in_charge_ = false;  // somebody may rely on it
    Calls fresh_;             // yet to be queued
    std::vector<Watch> watches_;
    Deadline retry_at_ = (Deadline::max)();  // when to connect again
    Deadline next_end_ = (Deadline::max)();  // no call is late before; guarded by the mutex
    Calls open_;                             // guarded by the mutex
    Calls settled_;                          // guarded by the mutex
};

}  // namespace kunci::hiredis_detail
