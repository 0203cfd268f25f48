#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/algo.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/is_locked.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/detail/scheduler.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/release/owed_releases.hpp>
#include <kunci/engine/protocol/release/release_queue.hpp>
#include <kunci/engine/tasks/lines.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::tasks {

/// The task that sends the releases for which no caller waits. It holds the `protocol::OwedReleases`, and runs a
/// `protocol::ReleaseQueue` while there are any. Thread-safe, except where it says otherwise.
class BackgroundReleaser final {
  public:
    /// Awaits the releases of one key that some nodes have not answered, but no later ones. For use by one task.
    class Follower {
      public:
        /// `waker` is signalled at each outcome of such a release. All arguments must outlive this.
        Follower(BackgroundReleaser& releaser, Waker& waker, std::string_view key, NodeSet nodes)
            : releaser_{releaser}, waker_{waker}, key_{key}, nodes_{nodes} {
            const std::lock_guard lock{releaser_.mutex_};
            additions_ = releaser_.owed_.additions();
            batches_ = releaser_.batches_;
            next_ = std::exchange(releaser_.followers_, this);
        }
        Follower(const Follower&) = delete;
        Follower& operator=(const Follower&) = delete;
        ~Follower() {
            const std::lock_guard lock{releaser_.mutex_};
            Follower** link = &releaser_.followers_;
            while (*link != this) link = &(*link)->next_;
            *link = next_;
        }

        /// `unknown` if an attempt has failed.
        [[nodiscard]] protocol::LeaseRelease state() const {
            const std::lock_guard lock{releaser_.mutex_};
            if (!releaser_.owed_.owed_on(key_, additions_).meets(nodes_))
                return protocol::LeaseRelease::released;
            return has_failed_ || !releaser_.is_running_ ? protocol::LeaseRelease::unknown
                                                         : protocol::LeaseRelease::pending;
        }

      private:
        friend BackgroundReleaser;

        BackgroundReleaser& releaser_;
        Waker& waker_;
        const std::string_view key_;
        const NodeSet nodes_;
        Follower* next_;
        std::uint64_t additions_;
        std::uint64_t batches_;  // a failure in one of these is older than the follower
        bool has_failed_ = false;
    };

    /// `timeout`: for one command. One of `lines` hears when its lock may be free. All references
    /// must outlive this.
    BackgroundReleaser(Pump& pump, const Clock& clock, Lines& lines, std::size_t nodes, Duration timeout)
        : pump_{pump}, clock_{clock}, lines_{lines}, queue_{nodes, timeout}, owed_{timeout} {}

    /// See `protocol::OwedReleases::add`.
    void take(protocol::Lease&& lease, protocol::HolderIs holder) noexcept {
        try {
            const std::lock_guard lock{mutex_};
            if (!owed_.add(std::move(lease), holder, clock_.now())) return;
            if (Scheduler* simulation = Scheduler::current()) simulation->note_owed_releases(owed_.size());
            has_unfinished_ = true;
            if (!is_running_) pump_.start();
            is_running_ = true;
        } catch (...) {  // NOLINT(bugprone-empty-catch): no memory or no thread; the key will expire
        }
        pump_.signal();
    }

    /// Takes no mutex.
    [[nodiscard]] bool has_unfinished() const { return has_unfinished_; }

    /// See `protocol::ReleaseQueue::backlogged_nodes`. Takes no mutex.
    [[nodiscard]] NodeSet backlogged_nodes() const { return backlogged_.load(std::memory_order_relaxed); }

    /// See `protocol::OwedReleases::owed_on`.
    [[nodiscard]] NodeSet owed_on(std::string_view key) const {
        if (!has_unfinished()) return {};
        const std::lock_guard lock{mutex_};
        return owed_.owed_on(key);
    }

    /// See `protocol::ReleaseQueue::put_first`.
    void put_first(std::string_view key, NodeSet nodes) {
        if (!owed_on(key).meets(nodes)) return;
        const std::lock_guard lock{mutex_};
        if (!algo::contains(wanted_keys_, key)) wanted_keys_.emplace_back(key);
        wanted_nodes_ = wanted_nodes_ | nodes;
        pump_.signal();
    }

    /// See `protocol::OwedReleases::writers_on`.
    [[nodiscard]] std::vector<std::int64_t> writers_on(protocol::NodeIndex node, std::string_view key) const {
        if (!has_unfinished()) return {};
        const std::lock_guard lock{mutex_};
        return owed_.writers_on(node, key);
    }

    /// See `protocol::ReleaseQueue::note_failover`.
    void retry_now() noexcept {
        wants_retry_ = true;
        pump_.signal();
    }

    /// Gives the unfinished releases their last round. See `protocol::ReleaseQueue::stop`.
    void stop() noexcept {
        const std::lock_guard lock{mutex_};
        if (!is_running_ || stopped_at_) return;
        stopped_at_ = clock_.now();
        pump_.signal();
    }
    /// Shortens the last round, if one comes.
    void end_by(Deadline latest) noexcept { ends_by_ = latest; }

    [[nodiscard]] bool is_stopping() const {
        const std::lock_guard lock{mutex_};
        return stopped_at_.has_value();
    }

    // ---- call these only where `advance` is called ------------------------------------------------------

    /// After the end, another thread may run the task at once. So the caller must touch nothing more.
    [[nodiscard]] std::optional<TimePoint> advance() try {
        while (begin_batch()) {
            if (pump_.drive(*this)) return queue_.wake_at();
            if (const auto until = queue_.rest()) return until;
        }
        return std::nullopt;
    } catch (...) {
        if (!is_stopping()) throw;
        give_up();  // the client's end must not wait for memory
        return std::nullopt;
    }

    /// Leaves the keys of all unfinished releases to expire.
    void give_up() noexcept {
        pump_.forget();
        const std::lock_guard lock{mutex_};
        static_cast<void>(owed_.take_new());
        become_idle();
    }

    // See `protocol::ReleaseQueue`.
    [[nodiscard]] bool is_urgent() const {
        const std::lock_guard lock{mutex_};
        return owed_.has_new() || queue_.is_urgent();
    }
    [[nodiscard]] TimePoint freed_at() const { return queue_.freed_at(); }
    void hurry() {
        queue_.hurry();
        retry_now();
    }

  private:
    friend Pump;

    /// Returns false if there is no work. The queue hears of a stop only here, so that its last round is whole.
    [[nodiscard]] bool begin_batch() noexcept {
        if (wants_retry_.exchange(false)) queue_.note_failover(clock_.now());
        const std::lock_guard lock{mutex_};
        if (stopped_at_) queue_.stop(*stopped_at_, ends_by_);
        if (!queue_.begin_batch(owed_.take_new(), clock_.now())) {
            become_idle();
            return false;
        }
        ++batches_;
        note_finished();
        for (const std::string& key : wanted_keys_) {
            KUNCI_ASSERT(!queue_.has_finished());  // `owed_` would point to leases that have left the queue
            owed_.for_each_owed_on(key, wanted_nodes_, [this](protocol::ReleaseQueue::Entry& entry) {
                queue_.put_first(entry, wanted_nodes_, clock_.now());
            });
        }
        wanted_keys_.clear();
        wanted_nodes_ = {};
        return true;
    }

    void note_finished() {
        KUNCI_ASSERT(is_locked(mutex_));
        for (const auto& [position, lease] : queue_.take_finished()) {
            owed_.finish(lease);
            tell_followers(lease, {});
        }
    }

    /// `failed_on`: where the release of `lease` has just failed.
    void tell_followers(const protocol::Lease& lease, NodeSet failed_on) {
        KUNCI_ASSERT(is_locked(mutex_));
        for (Follower* each = followers_; each != nullptr; each = each->next_) {
            if (each->key_ != lease.key().view()) continue;
            each->has_failed_ |= each->batches_ < batches_ && each->nodes_.meets(failed_on);
            each->waker_.signal();
        }
    }

    /// After a last round, the keys are left to expire.
    void become_idle() noexcept {
        KUNCI_ASSERT(is_locked(mutex_));
        owed_.finish_all();
        queue_.start_anew();
        backlogged_.store({}, std::memory_order_relaxed);
        stopped_at_.reset();
        has_unfinished_ = is_running_ = false;
        for (Follower* each = followers_; each != nullptr; each = each->next_) each->waker_.signal();
    }

    void publish_backlog(TimePoint now) noexcept {
        backlogged_.store(queue_.backlogged_nodes(now), std::memory_order_relaxed);
    }

    // ---- the queue as the pump needs it -----------------------------------------------------------------

    [[nodiscard]] std::optional<protocol::Request> next_request(TimePoint now) {
        auto request = queue_.next_request(now);
        publish_backlog(now);
        if (queue_.has_finished()) {
            const std::lock_guard lock{mutex_};
            note_finished();
        }
        return request;
    }
    void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        const protocol::ReleaseQueue::Progress progress = queue_.on_outcome(node, id, outcome, now);
        publish_backlog(now);
        if (progress.lease == nullptr) return;
        if (progress.may_be_free) lines_.note_background_release(progress.lease->key().view());
        const std::lock_guard lock{mutex_};
        owed_.note_outcome(*progress.lease);
        tell_followers(*progress.lease, progress.has_failed ? NodeSet::of(node) : NodeSet{});
    }
    [[nodiscard]] bool awaits_outcomes() const { return queue_.awaits_outcomes(clock_.now()); }
    void forget_requests() { queue_.forget_requests(); }

    Pump& pump_;
    const Clock& clock_;
    Lines& lines_;
    protocol::ReleaseQueue queue_;
    std::atomic<bool> wants_retry_{false};
    std::atomic<Deadline> ends_by_{Deadline::max()};
    std::atomic<NodeSet> backlogged_{};  // Relaxed: an old value sends or withholds one more acquire.

    mutable std::mutex mutex_;  // guards all that follows
    protocol::OwedReleases owed_;
    Follower* followers_ = nullptr;
    std::vector<std::string> wanted_keys_;  // for the next batch
    NodeSet wanted_nodes_;
    std::uint64_t batches_ = 0;
    std::optional<TimePoint> stopped_at_;
    bool is_running_ = false;
    std::atomic<bool> has_unfinished_{false};  // may be read without the mutex
};

}  // namespace kunci::detail::tasks
