#pragma once

#include "support/child_process.hpp"
#include "take_turns.hpp"
#include "turns.hpp"

#include <poll.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::benchmark {

/// Returns the command line that starts a contender with `arguments`. `command` is for the shell.
[[nodiscard]] inline std::vector<std::string> contender_line(const std::string& command,
                                                             std::vector<std::string> arguments) {
    arguments.insert(arguments.begin(), {"sh", "-c", "exec " + command + " \"$@\"", "sh"});
    return arguments;
}

/// Processes that compete for one lock, and the record of their turns. The protocol is in take_turns.hpp.
class Contenders {
  public:
    /// Returns when each has had a turn, and so is connected. `command` is for the shell.
    Contenders(std::size_t count, const std::string& command, const std::vector<std::string>& urls,
               std::chrono::nanoseconds hold)
        : hold_{hold} {
        std::vector<std::string> line = contender_line(command, {key_});
        line.insert(line.end(), urls.begin(), urls.end());
        // One after the other, because those that poll would slow down those that start.
        while (all_.size() < count) {
            order(all_.emplace_back(line), {});
            finish();
        }
    }

    [[nodiscard]] const std::string& key() const { return key_; }

    /// Lets each wait for one turn. Before `until`, each asks again right after its release.
    void start(std::chrono::nanoseconds until = {}) {
        owner_.reset();
        for (Contender& each : all_) order(each, until);
    }

    /// Awaits the next owner, and only then lets the previous one wait again. So the number of waiters stays
    /// the same, and nobody takes the lock back from them. REQUIRES: `start()` without an instant.
    void pass_on() {
        if (const auto previous = std::exchange(owner_, await_turn())) order(all_[*previous], {});
    }

    /// Awaits all turns that were ordered.
    void finish() {
        while (std::ranges::any_of(all_, &Contender::is_awaited)) await_turn();
    }

    // No further turn is awaited of these. REQUIRES: the contender does not hold the lock.
    void kill(std::size_t contender) { drop(contender).kill(); }
    void freeze(std::size_t contender) { drop(contender).pause(); }

    /// In the order in which they were had.
    [[nodiscard]] Turns turns() const {
        Turns sorted = turns_;
        std::ranges::sort(sorted, {}, &Turn::got);
        return sorted;
    }

  private:
    static constexpr std::chrono::milliseconds patience = std::chrono::minutes{1};

    struct Contender {
        explicit Contender(const std::vector<std::string>& line) : process{line, {.piped = true}} {}

        test::ChildProcess process;
        bool is_awaited = false;
        std::chrono::nanoseconds until{};      // of its order
        std::optional<std::size_t> last_turn;  // in turns_
    };

    void order(Contender& contender, std::chrono::nanoseconds until) const {
        contender.process.write_line(std::to_string(hold_.count()) + ' ' + std::to_string(until.count()));
        contender.until = until;
        contender.is_awaited = true;
    }

    test::ChildProcess& drop(std::size_t contender) {
        all_.at(contender).is_awaited = false;
        return all_[contender].process;
    }

    /// Records the next turn that is reported, and returns whose it is.
    std::size_t await_turn() {
        const std::size_t index = await_output();
        Contender& contender = all_[index];
        std::istringstream line{contender.process.read_line(patience)};
        std::int64_t got = 0;
        std::int64_t gave = 0;
        if (!(line >> got >> gave)) throw std::runtime_error("a contender says: " + line.str());
        if (contender.last_turn) turns_[*contender.last_turn].gave = std::chrono::nanoseconds{gave};
        contender.last_turn = turns_.size();
        turns_.push_back({index, std::chrono::nanoseconds{got}});
        contender.is_awaited = got < contender.until.count();
        return index;
    }

    [[nodiscard]] std::size_t await_output() const {
        std::vector<pollfd> interests;
        for (const Contender& each : all_) {
            if (each.is_awaited && each.process.has_line()) return interests.size();
            interests.push_back({each.is_awaited ? each.process.native_handle() : -1, POLLIN, 0});
        }
        if (::poll(interests.data(), interests.size(), static_cast<int>(patience.count())) <= 0)
            throw std::runtime_error("no contender gets the lock");
        const auto ready =
            std::ranges::find_if(interests, [](const pollfd& each) { return each.revents != 0; });
        return static_cast<std::size_t>(ready - interests.begin());
    }

    // A new one each time, since the contenders before may have ended with the lock.
    const std::string key_ = "handoff:" + std::to_string(monotonic_now().count());
    const std::chrono::nanoseconds hold_;
    std::deque<Contender> all_;
    Turns turns_;
    std::optional<std::size_t> owner_;
};

}  // namespace kunci::benchmark
