#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <memory>
#include <new>
#include <string_view>
#include <utility>

namespace kunci::detail::protocol {

/// One request to one node and its outcome: the request in flight, or else the last one.
class Exchange {
  public:
    void begin(std::uint64_t id, Verb verb, TimePoint now, Deadline deadline) {
        KUNCI_ASSERT(id >= 1);
        awaited_ = id;
        verb_ = verb;
        sent_at_ = now;
        deadline_ = deadline;
    }

    /// Records a request that is not sent for now. Until it is, the node counts as unreachable.
    void withhold(Verb verb, TimePoint now) {
        KUNCI_ASSERT(!in_flight());
        verb_ = verb;
        sent_at_ = now;
        verdict_ = {.answer = Verdict::Answer::failed, .code = Errc::unreachable};
    }

    [[nodiscard]] bool in_flight() const { return awaited_ != 0; }
    [[nodiscard]] bool awaits(std::uint64_t id) const { return awaited_ == id; }

    /// Stops waiting for the outcome, which will never be delivered.
    void forget() { awaited_ = 0; }

    /// Records the outcome. Returns false if the server needs the text of the script: then the request must
    /// be sent again at once. `secret`, `is_fenced`: see `interpret`.
    bool settle(const Outcome& outcome, std::string_view secret, bool is_fenced) {
        awaited_ = 0;
        // Constructed in place: moving a verdict would add one percent to the work of a lock.
        std::destroy_at(&verdict_);
        ::new (&verdict_) Verdict(read(outcome, secret, is_fenced));
        if (!verdict_.asks_for_text()) {
            form_ = scripts::Form::digest;
            return true;
        }
        if (scripts::fall_back_to_text(form_)) return false;
        form_ = scripts::Form::digest;
        if (!said(Verdict::Answer::no_script)) return true;
        verdict_ = {.answer = Verdict::Answer::failed,
                    .code = Errc::misconfigured,
                    .permanent = true,
                    .detail = "NOSCRIPT in answer to the text of a script",
                    .code_word = "NOSCRIPT"};
        return true;
    }

    /// Makes the next request carry the text of its script.
    void send_text() { form_ = scripts::Form::text; }

    /// Replaces the verdict, for a caller that knows more than the reply says.
    void overrule(Verdict verdict) { verdict_ = std::move(verdict); }
    void overrule(Errc code) { verdict_.code = code; }
    void came_from(std::size_t node) { verdict_.node = node; }

    [[nodiscard]] Verb verb() const { return verb_; }
    [[nodiscard]] bool is_acquire() const { return protocol::is_acquire(verb_); }
    /// Whether to send the next script by digest or as text.
    [[nodiscard]] scripts::Form form() const { return form_; }
    [[nodiscard]] TimePoint sent_at() const { return sent_at_; }
    [[nodiscard]] TimePoint deadline() const { return deadline_; }

    [[nodiscard]] const Verdict& verdict() const { return verdict_; }
    [[nodiscard]] bool said(Verdict::Answer answer) const { return verdict_.answer == answer; }
    [[nodiscard]] bool is_definite() const { return verdict_.is_definite(); }

  private:
    // If there is no memory to interpret a reply, it counts as a lost reply: the outcome is unknown.
    [[nodiscard]] Verdict read(const Outcome& outcome, std::string_view secret,
                               bool is_fenced) const noexcept {
        try {
            return interpret(verb_, outcome, secret, is_fenced);
        } catch (const std::bad_alloc&) {
            return {};
        }
    }

    std::uint64_t awaited_ = 0;  // the id of the request in flight, or 0
    Verb verb_ = Verb::set;
    scripts::Form form_ = scripts::Form::digest;
    TimePoint sent_at_;
    TimePoint deadline_;
    Verdict verdict_;
};

}  // namespace kunci::detail::protocol
