#pragma once

#include <kunci/clock.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/engine/protocol/acquire/gaps/own_gaps.hpp>
#include <kunci/engine/protocol/acquire/gaps/repeated_tries.hpp>
#include <kunci/engine/protocol/acquire/lock_notes.hpp>
#include <kunci/engine/protocol/acquire/queue/channel.hpp>
#include <kunci/engine/protocol/acquire/queue/queue_findings.hpp>
#include <kunci/engine/protocol/acquire/queue/queue_news.hpp>
#include <kunci/engine/protocol/acquire/queue/recent_queues.hpp>
#include <kunci/engine/protocol/acquire/wait/caller.hpp>
#include <kunci/engine/protocol/acquire/wait/claim_plan.hpp>
#include <kunci/engine/protocol/acquire/wait/line.hpp>
#include <kunci/engine/protocol/acquire/wait/line_member.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

namespace kunci::detail::tasks {

/// Holds the `protocol::Line`s of a client, one for each lock key and limit, and guards them with one mutex. A forked
/// child has its own lines. Thread-safe.
///
/// The order of the mutexes is: the subscriber's, that of the lines, the releaser's.
class Lines {
    /// A lock key and a limit.
    using Name = std::pair<std::string_view, std::int64_t>;
    struct ByName {
        using is_transparent = void;  // NOLINT(readability-identifier-naming): as std::map wants it
        bool operator()(const Name& a, const Name& b) const { return a < b; }
    };

    struct Table {
        void leave_to_parent() noexcept {}

        /// The channel is named late, because most clients never wait.
        [[nodiscard]] protocol::QueueNews& news() {
            if (made_news.channel.empty()) made_news.channel = protocol::Channel{RandomToken{}.view()};
            return made_news;
        }

        std::mutex mutex;  // guards all
        protocol::QueueNews made_news;
        std::map<std::pair<std::string, std::int64_t>, protocol::Line, ByName> of_name;
    };

  public:
    /// Marks the time that a caller spends in an acquire, from before its first try.
    class Visit {
      public:
        explicit Visit(Lines& lines) : lines_{lines} {
            ++lines_.present_;
            releases_before_ = lines_.releases_;
        }
        Visit(const Visit&) = delete;
        Visit& operator=(const Visit&) = delete;
        ~Visit() { --lines_.present_; }

        [[nodiscard]] Lines& lines() const { return lines_; }
        /// Whether this client may have released a lock since the visit began.
        [[nodiscard]] bool has_seen_a_release() const { return lines_.releases_ != releases_before_; }

      private:
        Lines& lines_;
        std::uint64_t releases_before_ = 0;
    };

    /// A caller's way to its line. The destructor leaves the line, however the wait ends. For use by that caller only.
    class Membership {
      public:
        /// `seed`: for a new line. All other arguments must outlive this.
        Membership(const Visit& visit, std::string_view key, protocol::Caller& caller, std::uint64_t seed)
            : visit_{visit},
              lines_{visit.lines()},
              name_{key, caller.terms().limit},
              member_{caller},
              seed_{seed} {}
        Membership(const Membership&) = delete;
        Membership& operator=(const Membership&) = delete;
        ~Membership() { leave(); }

        /// See `protocol::Line::enter`. Does nothing if the client knows of nobody else who waits.
        void enter(const std::optional<protocol::RecentQueue>& recent) {
            Table& table = lines_.table_.get();
            const std::lock_guard lock{table.mutex};
            if (!recent && !table.of_name.contains(name_)) return;
            with_line(table, [&](protocol::Line& line) { line.enter(member_, recent, lines_.clock_.now()); });
        }

        /// See `protocol::Line::note`. Returns false if the server has refused the script of the queue.
        [[nodiscard]] bool note() {
            const bool joins = !is_in_line();
            if (!member_.needs_line()) return true;
            Table& table = lines_.table_.get();
            const std::lock_guard lock{table.mutex};
            with_line(table, [&](protocol::Line& line) {
                const bool is_new = joins && line.empty();
                line.note(member_, lines_.clock_.now());
                // A release right after the try has found no line. That of another lock costs one needless try.
                if (is_new && visit_.has_seen_a_release()) line.note_release(false, lines_.clock_.now());
            });
            return line_->entry().state() != protocol::QueueEntry::State::unsupported;
        }

        /// See `protocol::Line::attend`. Returns whether the line needs the messages of the queue.
        [[nodiscard]] bool attend() {
            if (!is_in_line()) return false;
            const std::lock_guard lock{table_->mutex};
            line_->attend(member_, lines_.clock_.now());
            return line_->is_taken();
        }

        /// Runs `act`, which may be slow and may fork, without holding up the line. See `protocol::Line::step_aside`.
        void run_aside(const auto& act) noexcept {
            if (is_in_line()) {
                const std::lock_guard lock{table_->mutex};
                line_->step_aside(member_, lines_.clock_.now());
            }
            act();
            if (!is_in_line()) return;
            const std::lock_guard lock{table_->mutex};
            line_->step_back(member_);
        }

        void leave() noexcept {
            if (!is_in_line()) return;
            const std::lock_guard lock{table_->mutex};
            leave_line();
        }

      private:
        /// False in a child that was forked during the wait, because the lines belong to the parent.
        [[nodiscard]] bool is_in_line() {
            if (member_.is_in_line() && table_ != lines_.table_.find()) {
                member_.note_left();
                member_.caller.forget_line();
            }
            return member_.is_in_line();
        }

        /// Makes the line if necessary. No other thread finds an empty one, even after an exception.
        void with_line(Table& table, const auto& act) {
            if (!member_.is_in_line()) {
                const protocol::OwnGaps own_gaps =
                    name_.second == 1 ? lines_.gap_clocks_.take(name_.first) : protocol::OwnGaps{};
                line_ = &table.of_name
                             .try_emplace({std::string{name_.first}, name_.second}, table.news(),
                                          member_.caller.terms(), seed_, own_gaps, lines_.is_hot(name_.first))
                             .first->second;
                table_ = &table;
                lines_.size_ = table.of_name.size();
            }
            try {
                act(*line_);
            } catch (...) {
                leave_line();
                throw;
            }
        }

        void leave_line() noexcept {
            const TimePoint now = lines_.clock_.now();
            line_->leave(member_, now);
            if (!line_->empty()) return;
            if (line_->entry().ticket != 0) lines_.recent_.note(name_.first, line_->entry().ticket, now);
            const bool is_granted = member_.caller.state() == protocol::Caller::State::granted;
            if (is_granted) lines_.gap_clocks_.keep(name_.first, line_->own_gaps(), now);
            if (name_.second == 1) lines_.note_heat(name_.first, line_->claims(), is_granted, now);
            table_->of_name.erase(table_->of_name.find(name_));
            lines_.size_ = table_->of_name.size();
        }

        const Visit& visit_;
        Lines& lines_;
        const Name name_;
        protocol::LineMember member_;
        const std::uint64_t seed_;
        Table* table_ = nullptr;  // both are valid while the caller is in line
        protocol::Line* line_ = nullptr;
    };

    explicit Lines(const Clock& clock) : clock_{clock} {}

    /// Whether anybody waits for this lock. Costs one atomic load if nobody waits for any.
    [[nodiscard]] bool has_line(std::string_view key) {
        return size_ != 0 && any_line_of(key, [](const protocol::Line&) { return true; });
    }

    /// Returns nothing unless an acquire with this policy starts in the queue. See `protocol::RecentQueues`.
    [[nodiscard]] std::optional<protocol::RecentQueue> take_recent_queue(
        std::string_view key, const protocol::RetryPolicy& policy) {
        return policy.waits_for_holder() ? recent_.take(key, policy.started) : std::nullopt;
    }

    /// See `protocol::TryTerms::handed_over_on`.
    [[nodiscard]] std::optional<protocol::NodeIndex> node_of_recent_hand_over(std::string_view key,
                                                                              TimePoint now) {
        return recent_.node_of_hand_over(key, now);
    }

    /// Call when that node has vetoed a try, which shows that others want the lock.
    void note_veto(std::string_view key) { recent_.note(key, 0, clock_.now()); }

    [[nodiscard]] protocol::RepeatedTries& repeated_tries() { return repeated_tries_; }

    /// Makes the next wait for this lock start at the front of its line and of its queue.
    void give_first_position(std::string_view key) {
        recent_.note(key, protocol::first_ticket, clock_.now());
    }

    /// See `protocol::Line::note_release`. Costs two atomic loads if no thread is acquiring any lock of this client.
    /// `handed_over_at`: when the release was sent, if it has gone to the queue.
    void note_release(std::string_view key, std::optional<TimePoint> handed_over_at = std::nullopt) {
        // A clock that is still kept shows that nobody has waited behind this holder.
        gap_clocks_.forget(key, handed_over_at.value_or(TimePoint::max()));
        const bool handed_over = handed_over_at.has_value();
        tell_of_release(key, [&](protocol::Line& line) { line.note_release(handed_over, clock_.now()); });
    }

    /// The same, if the release that `lease` has ended may have freed the lock.
    void note_release(const protocol::Lease& lease) {
        const protocol::HandOver hand_over = protocol::hand_over_of(lease);
        if (hand_over.is_likely) recent_.note(lease.key().view(), 0, clock_.now());
        if (lease.terms().nodes > 1) recent_.note_release(lease.key().view(), hand_over.node, clock_.now());
        if (lease.release_state() == protocol::LeaseRelease::not_ours) return;
        const TimePoint sent_at = lease.nodes()[hand_over.node.value_or(0)].exchange.sent_at();
        note_release(lease.key().view(), hand_over.is_certain ? std::optional{sent_at} : std::nullopt);
    }

    /// See `protocol::Line::note_background_release`.
    void note_background_release(std::string_view key) {
        tell_of_release(key, [&](protocol::Line& line) { line.note_background_release(clock_.now()); });
    }

    // ---- for the subscriber ------------------------------------------------------------------------------

    [[nodiscard]] protocol::Channel channel() {
        Table& table = table_.get();
        const std::lock_guard lock{table.mutex};
        return table.news().channel;
    }

    /// See `protocol::QueueNews`.
    void note_subscription(std::uint64_t session, protocol::NodeIndex node) {
        Table* table = table_.find();
        if (table == nullptr) return;
        const std::lock_guard lock{table->mutex};
        table->news().session = session;
        table->news().node = node;
        for (auto& [name, line] : table->of_name) line.note_subscription(clock_.now());
    }

    /// Returns false if no line has the entry that the message names.
    [[nodiscard]] bool deliver(const protocol::QueueMessage& message) {
        return any_line_of(message.key,
                           [&](protocol::Line& line) { return line.hear(message, clock_.now()); });
    }

  private:
    /// Both need the table's mutex.
    [[nodiscard]] bool is_hot(std::string_view key) noexcept {
        const TimePoint now = clock_.now();
        return now >= claims_denied_until_ && hot_.find(key, now) != nullptr;
    }
    void note_heat(std::string_view key, const protocol::ClaimPlan& claims, bool is_granted,
                   TimePoint now) noexcept {
        if (claims.is_denied()) claims_denied_until_ = saturating_add(now, protocol::times::claims_denied);
        if (auto* note = hot_.find(key, now)) hot_.drop(*note);
        if (claims.is_hot() && is_granted)
            hot_.keep(hot_.oldest_for(key), key, saturating_add(now, protocol::times::recent_queue));
    }

    void tell_of_release(std::string_view key, const auto& tell) {
        if (present_ == 0) return;
        ++releases_;
        if (size_ == 0) return;
        any_line_of(key, [&](protocol::Line& line) {
            tell(line);
            return false;
        });
    }

    template <typename Predicate>
    [[gnu::noinline]] bool any_line_of(std::string_view key, Predicate is_so) {
        Table* table = table_.find();
        if (table == nullptr) return false;  // a forked child in which no thread has waited yet
        const std::lock_guard lock{table->mutex};
        auto line = table->of_name.lower_bound(Name{key, 0});
        for (; line != table->of_name.end() && line->first.first == key; ++line) {
            if (is_so(line->second)) return true;
        }
        return false;
    }

    const Clock& clock_;
    // In a forked child these may still count the parent's waiters. That costs at most a needless poll.
    std::atomic<std::size_t> present_{0};     // visits
    std::atomic<std::size_t> size_{0};        // lines; written with their mutex held
    std::atomic<std::uint64_t> releases_{0};  // counted only during a visit
    PerProcess<Table> table_;
    protocol::RecentQueues recent_;
    protocol::LockNotes<std::monostate, 4> hot_;  // see `protocol::ClaimPlan`
    TimePoint claims_denied_until_ = TimePoint::min();
    protocol::GapClocks gap_clocks_;
    protocol::RepeatedTries repeated_tries_;
};

}  // namespace kunci::detail::tasks
