#pragma once

// Takes locks away from their holders.
//
// A holder learns of that only from its next heartbeat or refresh. If the key were just deleted, a waiter would work
// beside it until then. So the key first gets a mark, and expires after the notice period.

#include <kunci/adapters/admin/impl/own_keys.hpp>
#include <kunci/adapters/admin/impl/readings.hpp>
#include <kunci/adapters/admin/impl/replacement.hpp>
#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/adapters/admin/impl/spared_keys.hpp>
#include <kunci/adapters/admin/impl/tenures.hpp>
#include <kunci/adapters/admin/types.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>
#include <kunci/error.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::admin {

/// One lock to break, and what has become of it.
struct Break {
    std::string key;
    /// Without a value, it is the tenure that the break finds.
    std::optional<std::string_view> tenure = std::nullopt;
    BreakResult result = {};
    /// If there are any, `result` means nothing.
    std::vector<Error> errors = {};

    /// REQUIRES: there are `errors`.
    [[nodiscard]] protocol::Failure failure(const Servers& servers) const {
        return failure_of("kunci: cannot break " + printable(servers.key_prefix() + key), errors);
    }
};

/// Runs one call that breaks locks. It replaces all their keys first, so that they share one notice period.
class Breaker {
  public:
    /// `single`: as `LockAdmin::break_lock()` does. `bulk`: as `LockAdmin::break_locks()` does.
    enum class Scope : bool { single, bulk };

    /// `options` must outlive this. Throws `std::invalid_argument` if they are invalid.
    Breaker(const Servers& servers, const BreakOptions& options, Scope scope)
        : servers_{servers.for_one_call()},
          options_{options},
          notice_{options.notice.value_or(BreakOptions::default_notice)},
          scope_{scope} {
        const bool is_valid = notice_ >= TimeSpan{} && (notice_ <= TimeSpan{std::chrono::years{100}} ||
                                                        notice_ == BreakOptions::until_lease_ends);
        if (!is_valid) throw std::invalid_argument("kunci: the notice must be from 0 to 100 years");
    }

    /// Call once. Throws `std::invalid_argument` for an invalid key, before it changes anything.
    void run(std::span<Break> all) {
        for (const Break& each : all) static_cast<void>(LockKey{servers_.key_prefix(), each.key});
        progress_.total = all.size();
        in_rounds(all, [this](std::span<Break> some) {
            if (options_.cancel.stop_requested()) return give_up(some);
            take_away(some);
            progress_.done += some.size();
            report_progress();
        });
        await_ends();
    }

  private:
    /// A lock that is broken, and may have waiters.
    struct Awaited {
        std::string lock_key;
        bool is_group;
    };

    static void give_up(std::span<Break> some) {
        for (Break& each : some) each.errors = {Error{Errc::cancelled, "the call was cancelled first"}};
    }

    void take_away(std::span<Break> some) {
        std::vector<std::string> names;
        for (const Break& each : some) names.push_back(each.key);
        const std::vector<Reading> locks =
            read_fully(servers_, names, scope_ == Scope::bulk ? Members::all : Members::oldest);
        std::vector<Replacement> replacements;
        std::vector<Break*> replaced;
        for (std::size_t i = 0; i < some.size(); ++i) {
            std::optional<Replacement> replacement = plan(some[i], locks[i]);
            if (requests_run(locks[i], replacement.has_value())) some[i].errors = request_run(locks[i]);
            if (!replacement || !some[i].errors.empty()) continue;
            replacements.push_back(*std::move(replacement));
            replaced.push_back(&some[i]);
        }
        replace_keys(servers_, replacements);
        for (std::size_t i = 0; i < replaced.size(); ++i) settle(*replaced[i], replacements[i]);
    }

    /// Returns what to replace. If that is nothing, it sets the result of `wanted`.
    [[nodiscard]] std::optional<Replacement> plan(Break& wanted, const Reading& lock) const {
        using State = LockStatus::State;
        const LockStatus& status = lock.status;
        const bool is_left_alone = scope_ == Scope::bulk && is_spared(lock, servers_);
        const std::string_view tenure = wanted.tenure.value_or(status.tenure);
        std::vector<std::string> secrets = secrets_in(tenure, lock);
        std::erase_if(secrets, [&](const std::string& each) { return would_shorten_notice(each, status); });
        if (!secrets.empty() && !is_left_alone)
            return Replacement{lock, secrets, tenure, notice_for(status), scope_ == Scope::bulk};
        if (status.state == State::unknown || is_unread(lock, servers_)) wanted.errors = status.errors;
        const bool is_foreign =
            is_left_alone || (lock.secrets.empty() && (status.state == State::foreign || status.is_stuck));
        wanted.result.outcome = status.is_free() ? BreakResult::Outcome::was_free
                                : is_foreign     ? BreakResult::Outcome::not_a_lock
                                                 : BreakResult::Outcome::changed_hands;
        return std::nullopt;
    }

    /// Also if the record of `run_every` is missing: Redis may just have lost it, and it would be restored.
    [[nodiscard]] bool requests_run(const Reading& lock, bool is_replaced) const {
        return scope_ == Scope::single && lock.lock_key.ends_with(next_run_suffix) &&
               (is_replaced || lock.status.is_free());
    }

    /// Keeps the processes of `run_every` from restoring `record`, for as long as they may remember it: one of them may
    /// be in a long run. Returns the errors if no quorum has the request.
    [[nodiscard]] std::vector<Error> request_run(const Reading& record) const {
        using std::chrono::milliseconds;
        std::string key = record.lock_key;
        key.replace(key.size() - next_run_suffix.size(), next_run_suffix.size(), run_request_suffix);
        const milliseconds ttl = std::clamp<milliseconds>(record.longest_time_left, ttl_of_run_request,
                                                          std::chrono::floor<milliseconds>(longest_ttl));
        const Replies replies = servers_.replies_to(
            Command{"SET"}.add_key(key).add(run_request_token).add("PX").add(ttl.count()), haste_of_break());
        return servers_.lack_quorum(replies.errors) ? replies.errors : std::vector<Error>{};
    }

    /// A long notice period of an earlier break runs to its end, unless the caller wants none at all.
    [[nodiscard]] bool would_shorten_notice(const std::string& secret, const LockStatus& lock) const {
        return label_of(secret) == long_notice_label && notice_ > TimeSpan{} &&
               notice_ < TimeSpan{lock.time_left};
    }

    [[nodiscard]] TimeSpan notice_for(const LockStatus& lock) const {
        if (lock.state == LockStatus::State::released) {
            // Nobody has the lock, unless its key is about to end: it may then be the notice of another break.
            const bool may_be_notice =
                lock.has_other_type || TimeSpan{lock.time_left} <= longest_short_notice;
            return may_be_notice ? std::min(notice_, longest_short_notice) : TimeSpan{};
        }
        // A caller who gives a notice may know of another holder, such as that of another library.
        const bool needs_notice = options_.notice ? may_be_in_use(lock) : may_have_guard(lock);
        return needs_notice ? notice_ : TimeSpan{};
    }

    void settle(Break& wanted, const Replacement& replacement) {
        using std::chrono::milliseconds;
        if (servers_.lack_quorum(replacement.errors)) {
            wanted.errors = replacement.errors;
            return;
        }
        if (replacement.matched == 0) {
            wanted.result = {BreakResult::Outcome::changed_hands};
            return;
        }
        wanted.result = {BreakResult::Outcome::broken, replacement.kept_for > milliseconds{0}};
        // The server's clock may be slower, and it expires a key only after its last millisecond.
        const milliseconds margin = std::min(replacement.kept_for / 100, milliseconds{100}) + milliseconds{2};
        const TimePoint ends_at = saturating_add(SteadyClock::now(), TimeSpan{replacement.kept_for + margin});
        last_end_ = std::max(last_end_, ends_at);
        // A waiter that comes later sees when the key expires.
        const LockStatus& lock = replacement.lock->status;
        if (!lock.holders || lock.holders->waiters != 0U)
            awaited_.emplace(ends_at, Awaited{replacement.lock->lock_key, lock.has_other_type});
    }

    void await_ends() {
        Wakeup wakeup;
        const std::stop_callback wake{options_.cancel, [&wakeup] { wakeup.signal(); }};
        while (!options_.cancel.stop_requested()) {
            const TimePoint now = SteadyClock::now();
            pass_on_until(now);
            if (now >= last_end_) return;
            report_progress();
            const TimePoint next = awaited_.empty() ? last_end_ : awaited_.begin()->first;
            SystemClock::instance().sleep_until(wakeup, std::min(next, now + std::chrono::seconds{1}));
        }
    }

    /// Gives each lock that is free by `time` to its first waiter, as a release would. To take a waiter out of the queue
    /// does that, also if there is none of that name, and it leaves any new holder alone. If it fails, the waiters poll.
    void pass_on_until(TimePoint time) {
        std::vector<Awaited> due;
        while (!awaited_.empty() && awaited_.begin()->first <= time)
            due.push_back(std::move(awaited_.extract(awaited_.begin()).mapped()));
        const std::string nobody = std::string(token_digits, '0').append(scripts::waiter_suffix);
        in_rounds(std::span{due}, [&](std::span<Awaited> some) {
            static_cast<void>(
                servers_.run_script(some.size(), haste_of_break(), [&](std::size_t i, scripts::Form form) {
                    const std::string& key = some[i].lock_key;
                    Command command = scripts::call(
                        some[i].is_group ? scripts::shared_release : scripts::hand_over, form, 4);
                    command.add_key(key).add(mark_of_waiters(key).view()).add(order_of_waiters(key).view());
                    return command.add(entries_of_waiters(key).view()).add(nobody);
                }));
        });
    }

    void report_progress() {
        if (!options_.on_progress) return;
        progress_.time_left = std::chrono::ceil<std::chrono::milliseconds>(
            std::max(last_end_ - SteadyClock::now(), Duration::zero()));
        options_.on_progress(progress_);
    }

    const Servers servers_;
    const BreakOptions& options_;
    const TimeSpan notice_;
    const Scope scope_;
    BreakProgress progress_;
    TimePoint last_end_ = SteadyClock::now();
    std::multimap<TimePoint, Awaited> awaited_;  // by the time at which the lock is free
};

}  // namespace kunci::detail::admin
