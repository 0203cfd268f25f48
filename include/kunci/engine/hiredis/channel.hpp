#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/cancellation.hpp>
#include <kunci/engine/hiredis/idle_link.hpp>
#include <kunci/engine/hiredis/session.hpp>
#include <kunci/engine/hiredis/slot.hpp>
#include <kunci/engine/hiredis/socket.hpp>
#include <kunci/engine/hiredis/socket_mark.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::hiredis_detail {

/// A session on which many commands are under way. Replies come in the order of the commands, so each command keeps its
/// place until its reply has come, also when nobody waits for it any more.
///
/// Guarded by the mutex of its client. Only `send()`, for the one thread that has `writing`, and `receive()`, for the one
/// that has `reading`, are called without it.
class Channel {
  public:
    /// `connecting`: how long it took to make the session. `mark`: null if there is none for it.
    Channel(std::unique_ptr<Session> session, SocketMark* mark, TimePoint now, Duration connecting)
        : session_{std::move(session)}, mark_{mark}, connecting_{connecting}, made_at_{now}, used_at_{now} {
        if (mark_ != nullptr) mark_->set(session_->fd());
    }
    Channel(const Channel&) = delete;
    Channel& operator=(const Channel&) = delete;
    /// What was sent is still delivered, and what was accepted is sent, as far as there is room.
    ~Channel() {
        const detail::CancellationDeferred deferred;
        try {
            // What is left over, and what has come since.
            for (int i = 0; i < 2 && !is_broken() && has_unsent(); ++i) {
                load();
                note_sent(send());
            }
            mark_.reset();
            session_->finish();
        } catch (const std::bad_alloc&) {  // for the text of an error: then it is just closed
        }
    }

    /// So long it may be idle without being doubted.
    Duration sound_for = link_is_sound_for;

    std::uint64_t number = 0;            ///< Among the sessions of its client, from 1.
    bool writing = false;                ///< A thread is sending.
    bool reading = false;                ///< A thread is waiting for replies, or taking them in.
    bool proven = false;                 ///< A command was answered.
    bool suspect = false;                ///< To be looked at before it is used again.
    bool polling = false;                ///< A thread finds out whether late replies have come.
    bool retired = false;                ///< It takes no further commands.
    std::unique_ptr<Channel> next_dead;  ///< For who collects those that are of no more use.

    [[nodiscard]] const Session& session() const noexcept { return *session_; }
    [[nodiscard]] TimePoint made_at() const noexcept { return made_at_; }
    [[nodiscard]] Duration connecting_took() const noexcept { return connecting_; }

    // ---- commands -------------------------------------------------------------------------------------

    /// Before commands are added, at the instant `now`.
    void open(TimePoint now) {
        if (in_flight() == 0) {
            const Duration unused = now - used_at_;
            maybe_dead_ = unused > sound_for && is_idle_link(session_->fd(), unused, sound_for);
            quiet_since_ = now;
        }
        used_at_ = now;
        last_batch_ = 0;
    }

    /// Takes the slot's command in behind the others. If it throws, nothing has changed.
    void add(Slot& slot) {
        append(slot.command(), &slot);
        ++awaited_;
        ++last_batch_;
        slot.enter(*this, first_number_ + pending_.size() - 1,
                   maybe_dead_ ? patience_on_idle_link(used_at_, slot.limit().deadline(), connecting_)
                               : (Deadline::max)());
    }

    /// The same, for a command whose reply interests nobody.
    void add(const Command& command) { append(command, nullptr); }

    /// Nobody waits for the slot's reply any more.
    void abandon(Slot& slot) noexcept {
        pending_[slot.number() - first_number_].slot = nullptr;
        --awaited_;
    }

    /// Commands without a reply, and how many of these are awaited.
    [[nodiscard]] std::size_t in_flight() const noexcept { return pending_.size() - answered_; }
    [[nodiscard]] std::size_t awaited() const noexcept { return awaited_; }
    /// Whether it has many callers at the moment, at a guess: those of one batch come back at the same time.
    [[nodiscard]] bool is_contended() const noexcept {
        constexpr std::size_t threshold = 4;
        return awaited_ >= threshold || last_batch_ >= threshold;
    }
    /// Calls the first of those who wait for replies and sleep, to see what there is to do.
    void notify_waiter(ClientLock& lock) const noexcept {
        for (std::size_t i = answered_; i < pending_.size(); ++i) {
            if (pending_[i].slot != nullptr && pending_[i].slot->notify(lock)) return;
        }
    }

    /// Takes the first command out whose reply is missing: who waits for it, or null.
    [[nodiscard]] Slot* take_first() noexcept {
        Slot* slot = pending_[answered_].slot;
        if (slot != nullptr) --awaited_;
        ++answered_;
        if (answered_ == pending_.size()) {
            pending_.clear();
        } else if (answered_ > 64 && answered_ > pending_.size() / 2) {
            pending_.erase(pending_.begin(), pending_.begin() + static_cast<std::ptrdiff_t>(answered_));
        } else {
            return slot;
        }
        first_number_ += std::exchange(answered_, 0);
        return slot;
    }

    /// Whether bytes of the first command whose reply is missing may have gone out.
    [[nodiscard]] bool has_sent_first() const noexcept { return pending_[answered_].begins_at < sent_; }

    // ---- its health -----------------------------------------------------------------------------------

    /// Whether to look if the server has hung up, before anything is sent: nobody has listened for a while.
    [[nodiscard]] bool needs_poll(TimePoint now) const noexcept {
        constexpr Duration trusted_for = std::chrono::milliseconds{100};
        if (reading || awaited_ != 0) return false;
        const TimePoint known_at = (std::max)(used_at_, polled_at_);
        return suspect || now - known_at > (in_flight() != 0 ? Duration::zero() : trusted_for);
    }
    void note_poll(TimePoint now) noexcept {
        suspect = false;
        polled_at_ = now;
    }

    /// Whether it has been idle, and the server has not been heard since.
    [[nodiscard]] bool may_be_forgotten(TimePoint now) const noexcept {
        return in_flight() != 0 ? maybe_dead_ : now - used_at_ > sound_for;
    }

    /// Whether a call has left without its answer, and the server has been silent for much longer than it takes to connect again.
    /// Behind a proxy, connecting is far quicker than any answer. So a short silence counts only after a missed deadline.
    [[nodiscard]] bool is_overdue(TimePoint now) const noexcept {
        if (in_flight() == awaited_ || polling) return false;
        constexpr Duration shortest = std::chrono::milliseconds{10};
        constexpr Duration usual = std::chrono::milliseconds{250};
        const Duration bound = std::clamp(usual, 2 * connecting_, 4 * connecting_);
        return now - quiet_since_ >=
               (std::max)(bound, missed_deadline_at_ >= quiet_since_ ? shortest : usual);
    }
    void note_missed_deadline(TimePoint now) noexcept { missed_deadline_at_ = now; }

    // ---- sending --------------------------------------------------------------------------------------

    [[nodiscard]] bool has_unsent() const noexcept { return unsent_ || !fresh_.empty(); }
    /// There was no room for all of it, and none has been seen since.
    [[nodiscard]] bool is_blocked() const noexcept { return blocked_; }
    void note_room() noexcept { blocked_ = false; }
    /// Nothing can be sent any more, or nobody knows how much of the stream has been used: a thread was stopped by an
    /// exception or cancelled while it did so.
    [[nodiscard]] bool is_broken() const noexcept {
        return broken_ || (!writing && sending_) || (!reading && receiving_);
    }
    /// It is broken, and nobody sees to those who rely on it.
    [[nodiscard]] bool needs_cleanup() const noexcept {
        return !reading && !writing && is_broken() && (!retired || in_flight() != 0);
    }
    /// Whether a thread may take over to send, or to wait for room: nobody does.
    [[nodiscard]] bool wants_writer() const noexcept { return !writing && !is_broken(); }
    /// The same, and there is room.
    [[nodiscard]] bool can_send() const noexcept { return wants_writer() && !is_blocked(); }
    /// The same, and there is something to send.
    [[nodiscard]] bool should_send() const noexcept { return has_unsent() && can_send(); }
    /// Nothing more is sent, though it was accepted.
    void mark_broken() noexcept { broken_ = true; }

    /// Gets ready what `send()` will send.
    void load() noexcept {
        if (!unsent_) {
            out_.swap(fresh_);
            fresh_.clear();
            at_ = 0;
        }
        sent_ = accepted_ - fresh_.size();  // until it is known better
    }
    [[nodiscard]] IoResult send() {
        sending_ = true;
        IoResult result = IoResult::done(0);
        while (at_ != out_.size() && result.status == IoResult::Status::done) {
            result = session_->send(std::string_view{out_.data() + at_, out_.size() - at_});
            at_ += result.bytes;
        }
        sending_ = false;
        return result;
    }
    /// After `send()`, with its result.
    void note_sent(const IoResult& result) {
        unsent_ = blocked_ = at_ != out_.size();
        sent_ = accepted_ - fresh_.size() - (out_.size() - at_);
        if (result.status == IoResult::Status::failed) {
            broken_ = true;
            write_error_ = result.error.str();
        } else if (!unsent_ && out_.capacity() > most_kept) {
            out_ = {};
            at_ = 0;
        }
    }

    // ---- receiving ------------------------------------------------------------------------------------

    /// Takes in what has come. Returns whether that was a reply, or the end.
    bool receive(Wait wait = Wait::no) {
        if (std::exchange(receiving_, true)) {
            ending_ = Ending{cut_short};
        } else {
            ending_ = session_->receive(replies_, wait);
        }
        receiving_ = false;
        return ending_ || !replies_.empty();
    }

    /// Something has been received, and nobody hands it out.
    [[nodiscard]] bool has_undelivered() const noexcept { return !reading && (ending_ || !replies_.empty()); }

    /// What `receive()` has brought, for the first command whose reply is missing and those behind it.
    [[nodiscard]] std::vector<Reply>& replies() noexcept { return replies_; }

    /// Why no further replies will come, if that is so.
    [[nodiscard]] std::optional<Ending> take_ending() {
        // With more bytes than the commands account for, nobody can tell which of them answer what.
        if (replies_.size() > in_flight() || (replies_.size() == in_flight() && session_->has_more())) {
            replies_.clear();
            ending_.reset();
            return Ending{"malformed reply: more than one", Errc::bad_reply};
        }
        if (!ending_ && is_broken()) return Ending{write_error_.empty() ? cut_short : write_error_};
        return std::exchange(ending_, std::nullopt);
    }

    /// The server has shown that it is there.
    void note_heard(TimePoint now) noexcept {
        quiet_since_ = now;
        if (!std::exchange(maybe_dead_, false)) return;
        for (std::size_t i = answered_; i < pending_.size(); ++i) {
            if (pending_[i].slot != nullptr) pending_[i].slot->clear_reply_deadline();
        }
    }

  private:
    struct PendingReply {
        Slot* slot;               // null: nobody waits for the reply
        std::uint64_t begins_at;  // in all that was ever accepted
    };

    /// So much room for what is to be sent is kept.
    static constexpr std::size_t most_kept = 1U << 16U;
    static constexpr const char* cut_short = "a thread was stopped while it used the connection";

    void append(const Command& command, Slot* slot) {
        const std::string_view wire = command.wire();
        pending_.push_back({slot, accepted_});
        try {
            fresh_.insert(fresh_.end(), wire.begin(), wire.end());
        } catch (const std::bad_alloc&) {
            pending_.pop_back();
            throw;
        }
        accepted_ += wire.size();
    }

    std::unique_ptr<Session> session_;
    HeldMark mark_;  // behind the session, so that it is cleared before the socket is closed
    Duration connecting_;
    TimePoint made_at_;
    TimePoint used_at_;  // when a command was last added
    TimePoint polled_at_ = (TimePoint::min)();
    TimePoint missed_deadline_at_ = (TimePoint::min)();
    TimePoint quiet_since_;    // while commands are under way
    bool maybe_dead_ = false;  // the link was idle, and has not been heard of since

    std::vector<PendingReply>
        pending_;  // in the order of the commands; the first answered_ have had their reply
    std::size_t answered_ = 0;
    std::uint64_t first_number_ = 0;  // of the first place, in the order of all that there ever were
    std::size_t awaited_ = 0;
    std::size_t last_batch_ = 0;  // slots that were added after the last open()

    std::vector<char> fresh_;     // accepted, and not looked at by send()
    std::uint64_t accepted_ = 0;  // bytes in all
    std::uint64_t sent_ = 0;      // bytes in all that may have gone out
    std::vector<char> out_;       // belongs to who is writing, with at_
    std::size_t at_ = 0;
    bool unsent_ = false;
    bool blocked_ = false;
    bool broken_ = false;
    bool sending_ = false;  // belongs to who is writing
    std::string write_error_;

    std::vector<Reply> replies_;  // belongs to who is reading, with ending_
    std::optional<Ending> ending_;
    bool receiving_ = false;  // belongs to who is reading
};

}  // namespace kunci::hiredis_detail
