// Any replies, faults and steps of time, through the life of one lock: wait, hold, release.
//
// The input begins with 12 digits, which `terms_from` and `Life` read. Each further letter is one event.
// `Life::act` lists them. After the end of the input no server answers, and the life must still end.

#include <kunci/engine/protocol/acquire/queue/queue_findings.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/release/owed_releases.hpp>

#include "stress/fuzz/checks.hpp"
#include "stress/fuzz/input.hpp"
#include "stress/fuzz/lease_ledger.hpp"
#include "stress/fuzz/lease_outcomes.hpp"
#include "support/caller_script.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::fuzz {
namespace {

using namespace std::chrono_literals;
using protocol::Lease;
using protocol::LeaseTerms;
using protocol::Verb;
using Phase = protocol::LeasePhase;
using Try = protocol::LeaseTry;

Milestone held{"held"};
Milestone held_by_quorum{"held on several nodes, with a fencing token"};
Milestone held_in_steps{"held with a fencing token that took several steps"};
Milestone held_in_turn{"held after a wait in the queue"};
Milestone resumed{"held by a known token"};
Milestone refreshed{"refreshed"};
Milestone healed{"a missing key claimed again"};
Milestone lost{"lost"};
Milestone released{"released"};
Milestone handed_off{"handed off"};
Milestone released_later{"released in the background"};

LeaseTerms terms_from(Input& input) {
    LeaseTerms terms;
    terms.nodes = input.one_of<std::size_t>({1, 3, 1, 3, 5});
    terms.fencing = input.flag();
    terms.hand_off = input.flag();
    terms.ttl = input.one_of<Duration>({30s, 600ms, 3ms, 24h});
    terms.operation_timeout = input.one_of<Duration>({1s, 100ms, 1h});
    terms.auto_refresh = !input.flag();
    terms.max_hold = input.one_of<std::optional<Duration>>({std::nullopt, terms.ttl, 1ns});
    terms.hold_at_least = input.one_of<Duration>({0s, 1ms, 1min});
    terms.first_contact = input.flag();
    if (input.flag()) terms.unprobed = detail::NodeSet::all();
    return terms;
}

/// Drives a lease as the engine does. The input decides what happens to its requests.
class Life {
  public:
    explicit Life(Input input) : input_{input} {}

    void run() {
        const auto wait = input_.one_of<Duration>({0s, 2s, 30ms, 300ms});
        const bool resumes = input_.below(4) == 1;
        resumes ? resume() : acquire(wait);
        if (lease_.phase() == Phase::held) hold();
        release();
        released.note(lease_.release_state() == protocol::LeaseRelease::released);
        handed_off.note(protocol::hand_over_of(lease_).is_certain);
        if (lease_.owes_a_release(protocol::HolderIs::gone)) release_in_background();
    }

  private:
    // Far more than the longest wait, hold and release take when no server answers.
    static constexpr std::size_t most_silent_steps = 2000;

    // ---- the stages of a life --------------------------------------------------------------------------

    void acquire(Duration wait) {
        test::CallerScript script{client_, lease_, {now_, wait, 200ms}, 1};
        drive(script.caller, [&] {
            advance(script);
            return script.caller.is_over();
        });
        std::erase_if(flights_, [](const Flight& each) { return each.asks_queue; });
        const bool is_held = lease_.phase() == Phase::held;
        require(is_held == (script.caller.state() == protocol::Caller::State::granted),
                "a wait succeeds if the lease is held");
        if (!is_held) return;
        if (terms_.fencing) ledger_.check_fencing(lease_);
        held_by_quorum.note(terms_.fencing && terms_.nodes > 1);
        held_in_steps.note(has_asked_for_number_);
        held_in_turn.note(has_asked_queue_);
    }

    void advance(test::CallerScript& script) {
        const std::string token{lease_.token()};
        if (script.caller.has_ended_step()) flights_.clear();
        script.advance();
        if (lease_.token() != token || lease_.phase() == Phase::idle) ledger_ = LeaseLedger{terms_};
    }

    void resume() {
        lease_.resume(now_ + terms_.operation_timeout, {});
        drive(lease_, [&] { return lease_.try_state() != Try::pending; });
        resumed.note(lease_.phase() == Phase::held);
    }

    void hold() {
        held.note();
        const FencingToken number = lease_.fencing_token();
        const TimePoint first_end = lease_.valid_until();
        require(now_ < first_end, "a lock is granted only with time left");
        drive(lease_, [&] {
            lease_.on_time(now_);
            require(lease_.phase() == Phase::lost || now_ < lease_.valid_until(), "an expired lease is lost");
            require(lease_.fencing_token() == number, "a tenure keeps its fencing token");
            return lease_.phase() != Phase::held;
        });
        refreshed.note(lease_.valid_until() > first_end + terms_.ttl / 4);
        if (lease_.phase() != Phase::lost) return;
        lost.note();
        drive(lease_, [&] { return flights_.empty(); });  // late replies must not bring it back
    }

    void release() {
        lease_.release(now_, now_ + terms_.operation_timeout);
        require(lease_.valid_until() == TimePoint::min(), "a lease ends before its release is sent");
        drive(lease_, [&] { return lease_.phase() == Phase::over; });
    }

    /// The nodes reply as the input says.
    void release_in_background() {
        const Duration timeout = protocol::background_timeout(terms_.operation_timeout);
        const TimePoint end = now_ + terms_.key_ttl() + timeout;
        protocol::OwedReleases owed{terms_.nodes, timeout};
        owed.add(Lease{lease_}, protocol::HolderIs::gone, now_);
        while (owed.has_work(now_) && !input_.is_empty()) {
            now_ = std::max(now_, owed.wake_at());
            const auto request = owed.next_request(now_);
            if (!request) continue;
            const Flight flight{request->node, request->id, request->verb, false, now_, request->deadline};
            const Outcome outcome = outcome_of(event_of(input_.letter()), flight);
            released_later.note(owed.on_outcome(flight.node, flight.id, outcome, now_).may_be_free);
        }
        const TimePoint late = std::max(now_, end) + 1h;  // after any pause
        require(!owed.next_request(late) && owed.size() == 0,
                "a release is given up when its key has expired");
        require(!owed.is_urgent(), "nothing is urgent once nothing is owed");
    }

    // ---- the driver ------------------------------------------------------------------------------------

    /// Runs until the stage is over, or the owner ends it.
    template <typename Machine, typename IsOver>
    void drive(Machine& machine, IsOver is_over) {
        for (std::size_t silent_steps = 0; !is_over(); silent_steps += input_.is_empty() ? 1 : 0) {
            require(silent_steps < most_silent_steps, "a life comes to an end");
            while (const auto request = machine.next_request(now_)) send(*request);
            ledger_.check(lease_);
            if (is_over()) return;
            while (const auto request = machine.next_request(now_))
                send(*request);  // of a step that has just begun
            const bool goes_on = act(machine, input_.is_empty() ? 'w' : event_of(input_.letter()));
            ledger_.check(lease_);
            if (!goes_on) return;
        }
    }

    void send(const protocol::Request& request) {
        const bool asks_queue = kunci::detail::scripts::queue_up.is_named_by(request.command[1]);
        const Flight flight{request.node, request.id, request.verb, asks_queue, now_, request.deadline};
        require(std::ranges::count(flights_, flight.node, &Flight::node) == 0, "a node has one request");
        require(flight.deadline <= now_ + terms_.operation_timeout, "a request keeps the timeout");
        require(lease_.phase() != Phase::held || flight.deadline <= lease_.valid_until(),
                "a refresh ends within the lease");
        ledger_.note_request(flight);
        flights_.push_back(flight);
        has_asked_queue_ |= asks_queue;
        has_asked_for_number_ |= flight.verb == Verb::number;
        healed.note(lease_.phase() == Phase::held && flight.verb != Verb::refresh);
    }

    // ---- the events ------------------------------------------------------------------------------------

    /// Gives a meaning to every byte.
    [[nodiscard]] static char event_of(char letter) {
        constexpr std::string_view events = "yyyYnmxefwwtlodqbsr.";
        if (events.find(letter) != std::string_view::npos) return letter;
        return events[static_cast<unsigned char>(letter) % events.size()];
    }

    /// Returns false if the owner ends the stage.
    template <typename Machine>
    bool act(Machine& machine, char event) {
        switch (event) {
            case '.':
                return false;
            case 'w':  // time passes until something is due
                wait(machine);
                break;
            case 't':  // time passes
                let_time_pass();
                break;
            case 'l':  // time passes, and the machine learns of that only with the next reply
                let_time_pass();
                answer(machine, event_of(input_.letter()));
                break;
            case 'o':  // the oldest request is overtaken
                if (!flights_.empty()) std::rotate(flights_.begin(), flights_.begin() + 1, flights_.end());
                break;
            case 'd':  // a request that has its outcome gets a second one
                repeat_last_outcome();
                break;
            case 'q':  // the queue sends a message, or the subscription ends
                make_news(input_.below(4));
                break;
            case 'b':  // the next replies have another fencing token
                number_ = input_.one_of<std::int64_t>({100, 101, 102});
                break;
            case 's':  // the next replies come from one server, or from an unknown one
                origin_ = input_.below(3);
                break;
            case 'r':  // a node may be a new server, so the owner asks at once
                hurry();
                break;
            default:
                answer(machine, event);
        }
        return true;
    }

    void let_time_pass() {
        now_ += input_.one_of<Duration>({1ns, 1ms, 60ms, terms_.ttl / 3, terms_.validity() - 1ns,
                                         terms_.validity(), terms_.operation_timeout, terms_.ttl * 3 / 4});
    }

    template <typename Machine>
    void answer(Machine& machine, char event) {
        if (!flights_.empty()) deliver(machine, outcome_of(event, flights_.front()));
    }

    /// 'f' is a fault, 'e' an error, 'x' any reply, and 'n' a no. Other letters are a yes, which 'm' mangles.
    [[nodiscard]] Outcome outcome_of(char event, const Flight& flight) {
        if (event == 'f') return any_fault(input_);
        if (event == 'e') return {any_error(input_, lease_.token()), origin_};
        if (event == 'x') return {any_reply(input_), origin_};
        if (event == 'n') return {no_to(flight), origin_};
        Reply yes = yes_to(flight, event == 'Y', terms_.fencing ? number_ : 0);
        return {event == 'm' ? mangled(yes, input_) : std::move(yes), origin_};
    }

    /// Gives the oldest request its outcome.
    template <typename Machine>
    void deliver(Machine& machine, const Outcome& outcome) {
        const Flight flight = flights_.front();
        flights_.erase(flights_.begin());
        if (!flight.asks_queue) answered_ = flight;
        ledger_.note_outcome(flight, outcome);
        const bool has_expired = lease_.phase() == Phase::held && now_ >= lease_.valid_until();
        machine.on_outcome(flight.node, flight.id, outcome, now_);
        require(!has_expired || lease_.phase() == Phase::lost, "a late reply does not revive a lease");
    }

    template <typename Machine>
    void wait(Machine& machine) {
        const auto first = std::ranges::min_element(flights_, {}, &Flight::deadline);
        // No driver wakes for a lease that is lost.
        const TimePoint wake_at = lease_.phase() == Phase::lost ? TimePoint::max() : machine.wake_at();
        const bool times_out = first != flights_.end() && first->deadline <= wake_at;
        const TimePoint until = times_out ? first->deadline : wake_at;
        require(until != TimePoint::max(), "a machine never waits for nothing");
        now_ = std::max(now_, until);
        if (!times_out) return;
        std::iter_swap(first, flights_.begin());
        deliver(machine, Fault::maybe_executed("no answer", Errc::no_answer));
    }

    void repeat_last_outcome() {
        if (!answered_ || !lease_.awaits_outcomes() || lease_.phase() == Phase::acquiring) return;
        const Outcome yes = yes_to(*answered_, false, 0);
        require(lease_.on_outcome(answered_->node, answered_->id, yes, now_) == nullptr,
                "a second outcome is ignored");
    }

    void make_news(std::size_t kind) {
        if (kind < 2) return client_.tell(kind == 0 ? "turn" : "first");
        const std::uint64_t session = kind == 2 ? ++sessions_ : 0;
        client_.subscribe(session, session % terms_.nodes);
    }

    void hurry() {
        if (lease_.phase() == Phase::held) lease_.refresh_if_older(now_, now_);
    }

    Input input_;
    const LeaseTerms terms_ = terms_from(input_);
    Lease lease_{LockKey{"lock:", "k"}, "secret-0", terms_, 42};
    LeaseLedger ledger_{terms_};
    test::LineScript client_;
    TimePoint& now_ = client_.now;
    std::vector<Flight> flights_;     // the oldest first
    std::optional<Flight> answered_;  // the last request of the lease that got an outcome
    std::int64_t number_ = 100;
    std::uint64_t origin_ = 0;
    std::uint64_t sessions_ = 1;
    bool has_asked_queue_ = false;
    bool has_asked_for_number_ = false;
};

}  // namespace
}  // namespace kunci::fuzz

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    kunci::fuzz::Life{{data, size}}.run();
    return 0;
}
