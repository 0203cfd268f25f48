#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/testing/command_table.hpp>
#include <kunci/testing/manual_clock.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::testing {

/// Selects the commands that a fault applies to. An aggregate for designated initialisers.
struct FaultScope {
    /// The name of the command, such as "EVALSHA". Case-insensitive. An empty name matches every command.
    std::string command = {};
    /// How many matching commands in a row the fault applies to.
    std::size_t times = 1;
    /// If true, the fault also cuts the link, as `FaultPlan::cut_link()` does. A recall is then lost too.
    bool then_cut_link = false;
};

namespace detail {

struct PlannedFault {
    enum class Kind { drop_request, drop_reply, hold_request, disconnect, delay, reply };

    Kind kind;
    FaultScope scope;
    Duration delay{0};
    std::optional<Reply> reply = {};
};

}  // namespace detail

/// The faults to inject into a `FaultyConnection`. A test keeps the plan and may add faults at any time.
/// Copies share the same plan. A command gets at most one fault: the first one in the plan that matches it.
/// Thread-safe.
class FaultPlan {
  public:
    /// Creates a plan without a clock. A lost request or reply is reported at once, as a broken connection.
    /// The command is not recalled.
    FaultPlan() : FaultPlan{nullptr} {}
    /// Creates a plan that reports a lost request or reply at the command's deadline. The plan advances
    /// `clock` to that deadline. `clock` must outlive the plan.
    explicit FaultPlan(ManualClock& clock) : FaultPlan{&clock} {}

    /// Drops the request. The command is not executed, and the caller cannot know that.
    void drop_request(FaultScope scope = FaultScope()) { add({Kind::drop_request, std::move(scope)}); }
    /// Drops the reply. The command is executed, and the caller cannot know that.
    void drop_reply(FaultScope scope = FaultScope()) { add({Kind::drop_reply, std::move(scope)}); }
    /// Holds the request back until `let_go()` is called. The caller gets no reply. `let_go()` executes the
    /// command, whatever has happened in between. A recall is held too, and is executed after the command.
    void hold_request(FaultScope scope = FaultScope()) { add({Kind::hold_request, std::move(scope)}); }
    /// Executes all held commands, in order, on the calling thread. Returns their number.
    std::size_t let_go() {
        std::vector<std::function<void()>> held;
        {
            const std::lock_guard lock{state_->mutex};
            held.swap(state_->held);
        }
        for (const auto& each : held) each();
        return held.size();
    }

    /// Fails the command as if the connection had closed before any byte was sent.
    void disconnect(FaultScope scope = FaultScope()) { add({Kind::disconnect, std::move(scope)}); }
    /// Delays the request: advances the plan's clock by `by`, then executes the command. If the command's
    /// deadline has passed by then, the reply is lost. Throws `std::logic_error` if the plan has no clock.
    void delay(TimeSpan by, FaultScope scope = FaultScope()) {
        if (clock() == nullptr) throw std::logic_error("kunci: a delay needs a FaultPlan with a ManualClock");
        add({Kind::delay, std::move(scope), by});
    }
    /// Replies with `answer` instead of executing the command. Example:
    /// `plan.reply(Reply::error("OOM ..."))`.
    void reply(Reply answer, FaultScope scope = FaultScope()) {
        add({Kind::reply, std::move(scope), Duration{0}, std::move(answer)});
    }

    /// Fails every command as not sent, until `mend_link()` is called. Planned faults stay in the plan.
    void cut_link() { set_link(true); }
    /// Undoes `cut_link()`: commands reach the server again.
    void mend_link() { set_link(false); }
    /// Returns true while the link is cut.
    [[nodiscard]] bool link_is_cut() const {
        const std::lock_guard lock{state_->mutex};
        return state_->link_cut;
    }

    /// Returns true if every planned fault has happened. Check this at the end of a test: if it is false,
    /// the test has not tested what it was meant to.
    [[nodiscard]] bool used_up() const {
        const std::lock_guard lock{state_->mutex};
        return state_->faults.empty();
    }

    /// Returns the clock that the plan advances, or null if it has none.
    [[nodiscard]] ManualClock* clock() const noexcept { return state_->clock; }

    /// Consumes and returns the next fault for a command of this name, if any. For use by connections.
    [[nodiscard]] std::optional<detail::PlannedFault> take(std::string_view command) {
        const std::lock_guard lock{state_->mutex};
        const auto found = std::ranges::find_if(state_->faults, [&](const detail::PlannedFault& fault) {
            const std::string& wanted = fault.scope.command;
            return wanted.empty() || std::ranges::equal(wanted, command, {}, detail::lower, detail::lower);
        });
        if (found == state_->faults.end()) return std::nullopt;
        detail::PlannedFault fault = *found;
        if (--found->scope.times == 0) state_->faults.erase(found);
        return fault;
    }

    /// Stores a function for `let_go()` to call. For use by connections.
    void keep(std::function<void()> execute) {
        const std::lock_guard lock{state_->mutex};
        state_->held.push_back(std::move(execute));
    }

  private:
    using Kind = detail::PlannedFault::Kind;

    struct State {
        explicit State(ManualClock* the_clock) : clock{the_clock} {}

        ManualClock* const clock;
        std::mutex mutex;
        std::deque<detail::PlannedFault> faults;  // guarded by mutex
        std::vector<std::function<void()>> held;  // guarded by mutex
        bool link_cut = false;                    // guarded by mutex
    };

    explicit FaultPlan(ManualClock* clock) : state_{std::make_shared<State>(clock)} {}

    void add(detail::PlannedFault fault) {
        if (fault.scope.times == 0) return;
        const std::lock_guard lock{state_->mutex};
        state_->faults.push_back(std::move(fault));
    }

    void set_link(bool cut) {
        const std::lock_guard lock{state_->mutex};
        state_->link_cut = cut;
    }

    std::shared_ptr<State> state_;
};

}  // namespace kunci::testing
