#pragma once

#include <kunci/detail/one_or_many.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/exchange.hpp>
#include <kunci/engine/protocol/key_record.hpp>
#include <kunci/engine/protocol/release_backoff.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>

namespace kunci::protocol {

/// One node of a lease: what is asked of it, what it said, and what is known of the key there.
struct LeaseNode {
    /// How far the node has got with what the lease wants now: a try, a refresh or a release.
    enum class Progress {
        open,      ///< To be asked, or being asked.
        repeated,  ///< Asked again at once, after an unknown outcome.
        answered,  ///< The try or release is done with this node.
    };

    Exchange exchange;
    KeyRecord key;
    Progress progress = Progress::open;
    std::optional<TimePoint> due;  ///< When to ask next.
    ReleaseBackoff pace;
    std::uint64_t server = 0;  ///< The origin of the last yes that has counted; 0 if that is not known.
    // While the lease is held:
    bool in_trouble = false;             ///< The last refresh here has failed.
    std::optional<TimePoint> missed_at;  ///< The key was found gone, and nobody knows why yet.
    // When it was released:
    bool had_it_last = false;  ///< Our token was certainly here.

    [[nodiscard]] bool is_due(TimePoint now) const { return due && *due <= now && !exchange.under_way(); }
    [[nodiscard]] bool answered() const { return progress == Progress::answered; }

    /// To be asked anew, from `at` on.
    void reopen(TimePoint at) {
        progress = Progress::open;
        due = at;
    }

    /// Returns whether the next question was brought forward to `now`, since the last one was sent before `since`.
    bool ask_now_if_older(TimePoint since, TimePoint now) {
        const bool is_older = due && *due > now && exchange.sent_at() < since;
        if (is_older) due = now;
        return is_older;
    }

    /// What is known of the key if nobody will bring the outcome of the request that is under way.
    [[nodiscard]] KeyRecord key_without_answer() const {
        KeyRecord known = key;
        if (exchange.under_way()) known.note_unanswered(exchange.verb());
        return known;
    }
    /// What whatever will know no more than the token has to know of this node.
    void leave_traces(kunci::detail::Traces& traces, std::size_t position) const {
        if (exchange.under_way()) {
            key_without_answer().leave_traces(traces, position);
        } else {
            key.leave_traces(traces, position);
        }
    }
    /// From now on that is so.
    void forget_request() {
        key = key_without_answer();
        exchange.forget();
    }

    /// Whether nothing has to be remembered but the key, and when to ask next.
    [[nodiscard]] bool is_compact() const {
        return !exchange.under_way() && exchange.said(Verdict::Answer::yes) && !in_trouble && !missed_at;
    }

    /// Whether there is nothing more to be released here.
    [[nodiscard]] bool is_clean() const {
        return answered() && exchange.is_definite() && !key.may_exist() && !key.may_revive();
    }

    /// Whether a command may yet make the key, or let it live longer, though nobody asks for it any more.
    [[nodiscard]] bool may_revive() const { return key_without_answer().may_revive(); }

    /// After the verdict on an acquire or a refresh that succeeded: the key lives for the TTL from some instant after
    /// the request was sent, so it is certain for the validity from the instant before that.
    void extend(Duration validity) { key.make_certain_until(saturating_add(exchange.sent_at(), validity)); }

    /// Notes what an unknown outcome leaves open, and that a failure which certainly did nothing does not undo the
    /// doubt of an earlier attempt.
    void note_doubt() {
        const bool doubt = progress == Progress::repeated ||
                           (exchange.is_acquire() && key.acquire_pending()) ||
                           (exchange.verb() == Verb::release && key.release_pending());
        if (exchange.said(Verdict::Answer::unknown)) {
            key.note_unanswered(exchange.verb());
        } else if (doubt && exchange.said(Verdict::Answer::failed) &&
                   group_of(exchange.verdict().code) == Errc::unreachable) {
            exchange.overrule(Errc::maybe_executed);
        }
    }

    /// An unknown outcome before the deadline is a broken connection, most often one that the server had closed
    /// while it was idle. Every verb may be repeated; once is enough to tell that from a server in trouble.
    [[nodiscard]] bool worth_repeating(TimePoint now) const {
        return exchange.said(Verdict::Answer::unknown) && !exchange.verdict().permanent &&
               exchange.verdict().code != Errc::cancelled && progress != Progress::repeated &&
               now < exchange.deadline();
    }
};

using LeaseNodes = kunci::detail::OneOrMany<LeaseNode>;

}  // namespace kunci::protocol
