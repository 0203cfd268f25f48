#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/hiredis/caller.hpp>
#include <kunci/engine/hiredis/channel.hpp>
#include <kunci/engine/hiredis/connect_time.hpp>
#include <kunci/engine/hiredis/connector.hpp>
#include <kunci/engine/hiredis/idle_link.hpp>
#include <kunci/engine/hiredis/login.hpp>
#include <kunci/engine/hiredis/outage.hpp>
#include <kunci/engine/hiredis/session.hpp>
#include <kunci/engine/hiredis/slot.hpp>
#include <kunci/engine/hiredis/socket_mark.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::hiredis_detail {

/// The sessions with one server: one that takes commands, or none, and those that are retired, on which somebody still
/// waits for a reply. Guarded by the mutex of its client, except where it says otherwise.
class Sessions {
  public:
    explicit Sessions(const Target& target) : connector_{target} {}

    /// In a forked child, instead of destroying it; without the mutex.
    void leave_to_parent() noexcept {
        for (SocketMark& mark : marks_) mark.close_inherited();
    }

    /// Who the server is, and what its refusals mean. Needs no mutex.
    [[nodiscard]] const Connector& server() const noexcept { return connector_; }

    /// The one that takes commands; null if there is none.
    [[nodiscard]] Channel* current() const noexcept { return current_; }

    /// Calls `use` with each.
    template <typename Use>
    void for_each(Use use) {
        for (const auto& channel : channels_) use(*channel);
    }

    [[nodiscard]] std::size_t count() const noexcept { return channels_.size(); }

    /// One that is so; null if none is.
    [[nodiscard]] Channel* find(bool (Channel::*predicate)() const noexcept) const noexcept {
        const auto found =
            std::ranges::find_if(channels_, [&](const auto& each) { return ((*each).*predicate)(); });
        return found != channels_.end() ? found->get() : nullptr;
    }

    // ---- connecting -----------------------------------------------------------------------------------

    /// Whether somebody does.
    [[nodiscard]] bool connecting() const noexcept { return connecting_; }
    /// Why there is no session, and when to try again.
    [[nodiscard]] const Outage& outage() const noexcept { return outage_; }
    [[nodiscard]] const ConnectTime& connect_time() const noexcept { return connect_time_; }

    /// Makes a session, without the mutex meanwhile, or tells why there is none. REQUIRES: nobody connects.
    [[nodiscard]] std::optional<Fault> connect(Caller& caller, const Limit& limit, ClientLock& lock) {
        const TimePoint begun = caller.now();
        // After an attempt that was too short, each address gets its share of the whole time.
        const Deadline wanted_by = (connect_time_.was_cut_off() ? limit : caller.limit()).deadline();
        std::unique_ptr<Session> session;
        std::optional<Fault> fault;
        std::unique_ptr<Channel> dead = take_dead();
        {
            const ScopedRole role{connecting_, lock};
            dead.reset();
            fault = connector_.connect(session, limit, wanted_by);
        }
        caller.update_now();
        if (fault) {
            outage_.failed(*fault, caller.now());
            connect_time_.failed(begun, limit.has_passed(caller.now()));
        } else {
            connect_time_.succeeded(caller.now() - begun);
            open(std::move(session), caller.now(), caller.now() - begun);
        }
        return fault;
    }

    /// Makes a session, without the mutex meanwhile, and retires the current one in its favour. Returns whether that worked. A
    /// failure is no outage, since the current session still serves. REQUIRES: nobody connects; the greeting is not empty.
    [[nodiscard]] bool replace_current(const Limit& limit, ClientLock& lock) {
        const TimePoint begun = SteadyClock::now();
        std::unique_ptr<Session> session;
        {
            const ScopedRole role{connecting_, lock};
            if (connector_.connect(session, limit, limit.deadline())) return false;
        }
        const TimePoint now = SteadyClock::now();
        if (current_ != nullptr) retire(*current_);
        open(std::move(session), now, now - begun);
        return true;
    }

    // ---- their health ---------------------------------------------------------------------------------

    /// What a reply says of the server and its session.
    void note_reply(Channel& channel, const Reply& reply) {
        // Some errors are a server's last words: it closes the connection behind them.
        channel.suspect = reply.is(Reply::Kind::error);
        if (channel.suspect) note_error(channel, reply.text());
        if (!std::exchange(channel.proven, true)) {
            outage_.ended();
            connector_.served();
        }
    }

    /// A session owes an answer for too long, or has ended. One that was never of any use is a failure to connect.
    void note_failure(const Channel& channel, const Fault& fault) {
        if (!channel.proven) outage_.failed(fault, channel.made_at());
    }

    /// A link that had been idle has not answered. The command is repeated only once, so it must not meet a successor of that link
    /// that has become idle meanwhile.
    void note_forgotten(const Channel& channel, TimePoint now) noexcept {
        network_forgets_ = true;
        const bool has_successor = current_ != nullptr && current_ != &channel;
        if (has_successor && current_->may_be_forgotten(now) && may_replace_one()) retire(*current_);
    }

    /// Lets further commands go to a new session.
    void retire(Channel& channel) noexcept {
        channel.retired = true;
        if (current_ == &channel) current_ = nullptr;
    }
    /// A server that stands still gets no more than so many, since another one would not help.
    [[nodiscard]] bool may_replace_one() const noexcept { return channels_.size() < most; }

    /// Why a session has ended that nobody has had a reply on, if no Redis can have seen what was sent there. To find out
    /// takes another connection, without the mutex.
    [[nodiscard]] std::optional<Fault> diagnose_not_redis(Channel& channel, const Ending& ending,
                                                          const Limit& limit, ClientLock& lock) {
        if (channel.proven || connecting_) return std::nullopt;
        const ScopedFlag still_reading{channel.reading};  // the others wait for what comes of this
        const ScopedRole role{connecting_, lock};
        return connector_.not_redis(channel.session(), ending, limit);
    }

    // ---- for who leaves -------------------------------------------------------------------------------

    /// Calls somebody to take in the replies, or to send what is left, where that is to be done and nobody does.
    void notify_waiters(ClientLock& lock) noexcept {
        for (const auto& channel : channels_) {
            if (channel->awaited() == 0) continue;
            if (!channel->reading || (channel->has_unsent() && !channel->writing))
                channel->notify_waiter(lock);
        }
    }

    /// Those that are retired and in use by nobody any more; to be destroyed without the mutex.
    [[nodiscard]] std::unique_ptr<Channel> take_dead() noexcept {
        std::unique_ptr<Channel> dead;
        for (auto& channel : channels_) {
            if (!channel->retired || channel->reading || channel->writing || channel->awaited() != 0)
                continue;
            channel->next_dead = std::move(dead);
            dead = std::move(channel);
        }
        if (dead) std::erase(channels_, nullptr);
        return dead;
    }

  private:
    static constexpr std::size_t most = 8;

    /// Gives the session up if the address may lead to another master by now.
    void note_error(Channel& channel, std::string_view text) {
        if (is_replica_error(text)) return retire(channel);
        if (channel.retired || !is_no_replicas_error(text)) return;
        // It may be the right server all the same, and must not get a new connection for each command then.
        constexpr Duration pause = std::chrono::seconds{1};
        const TimePoint now = SteadyClock::now();
        if (now < stay_with_lone_master_until_) return;
        stay_with_lone_master_until_ = now + pause;
        retire(channel);
    }

    void open(std::unique_ptr<Session> session, TimePoint now, Duration connecting) {
        auto* mark = std::ranges::find_if(marks_, &SocketMark::is_free);
        channels_.push_back(std::make_unique<Channel>(
            std::move(session), mark != marks_.end() ? mark : nullptr, now, connecting));
        current_ = channels_.back().get();
        current_->number = ++opened_;
        if (network_forgets_) current_->sound_for = forgettable_link_is_sound_for;
    }

    Connector connector_;                     // belongs to who is connecting, except for what is thread-safe
    std::array<SocketMark, 2 * most> marks_;  // more than sessions: dead ones are closed a little later
    Outage outage_;
    ConnectTime connect_time_;
    bool connecting_ = false;
    bool network_forgets_ = false;
    TimePoint stay_with_lone_master_until_ = (TimePoint::min)();
    std::uint64_t opened_ = 0;
    Channel* current_ = nullptr;
    std::vector<std::unique_ptr<Channel>> channels_;
};

}  // namespace kunci::hiredis_detail
