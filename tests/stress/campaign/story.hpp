#pragma once

#include "history.hpp"
#include "tokens.hpp"
#include "violation.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iomanip>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// Lists all that is known of one token and its lock, in order. The output alone should be enough to find out
/// why a rule was broken.
class Story {
  public:
    Story(const History& history, const Tokens& tokens) : history_{history}, tokens_{tokens} {}

    [[nodiscard]] std::string of(std::string_view token) {
        const auto found = tokens_.find(token);
        if (found == tokens_.end()) return {};
        events_.clear();
        tell_commands(found->second);
        if (found->second.held != nullptr) tell_holder(*found->second.held);
        for (const auto* each : found->second.on_server) tell_server(*each);
        if (events_.empty()) return {};
        tell_surroundings(found->second);
        return text();
    }

  private:
    struct Event {
        std::int64_t at;
        std::string what;
    };

    void tell(std::int64_t at, std::string what) {
        if (at != 0) events_.push_back({at, std::move(what)});
    }

    void tell_commands(const TokenHistory& of_token) {
        std::size_t number = 0;
        for (const Sent* each : of_token.commands) {
            const std::string name = "process " + std::to_string(each->process) + ": " + name_of(*each) +
                                     " no. " + std::to_string(++number) + on(each->server);
            tell(each->begun, name + " sent" + (each->recalled ? ", to be recalled at its deadline" : ""));
            tell(each->ended, name +
                                  (each->result == Result::not_sent  ? " was not sent: "
                                   : each->result == Result::unknown ? " is in doubt: "
                                                                     : " answered: ") +
                                  each->answer);
        }
    }

    /// Which server it was, where there are several.
    [[nodiscard]] std::string on(int server) const {
        return history_.servers > 1 ? named(server) : std::string{};
    }
    [[nodiscard]] static std::string named(int server) { return " on server " + std::to_string(server); }

    [[nodiscard]] static std::string name_of(const Sent& sent) {
        constexpr const char* names[] = {"SET", "claim", "refresh", "release", "command"};
        return std::string{names[static_cast<std::size_t>(sent.asked)]} + (sent.by_text ? " by text" : "");
    }

    void tell_holder(const Tenure& held) {
        const std::string who =
            "process " + std::to_string(held.process) + ", thread " + std::to_string(held.thread) + ": ";
        const std::string fencing =
            held.fenced ? ", with fencing token " + std::to_string(held.fencing_token.value()) : "";
        const std::string limit = held.limit == 1 ? ""
                                  : held.limit == unlimited
                                      ? ", as a reader"
                                      : ", with the limit " + std::to_string(held.limit);
        tell(held.entered, who + "the acquire has returned" + fencing + limit);
        tell(held.last_held, who + "held for the last time");
        tell(held.valid_until, who + "valid_until");
        tell(held.lost_at, who + "told that it is lost, " + std::to_string(held.losses) + " times");
        constexpr const char* results[] = {"no answer", "yes", "no", "an error", "the end of the scope"};
        tell(held.release_begun,
             who + "release; its result is: " + results[static_cast<std::size_t>(held.release_result)]);
    }

    void tell_server(const ServerTenure& key) {
        constexpr const char* ends[] = {"in the end it is still there", "in the end it is deleted",
                                        "in the end it expires", "in the end it is overwritten",
                                        "in the end it is removed"};
        const std::string token = " token " + short_form(key.token) +
                                  (history_.has_replicas() ? named(key.server) : on(key.server));
        tell(made_at(history_, key),
             "server: " + key.key + " is made with" + token + "; " + ends[static_cast<std::size_t>(key.end)]);
        tell(by_holders_clock(history_, key.last_expiry), "server: the last expiry of" + token + ", after " +
                                                              std::to_string(key.refreshes) + " refreshes");
    }

    /// Other tokens of the same lock, faults, and what stood still in this time.
    void tell_surroundings(const TokenHistory& of_token) {
        const auto [first, last] = std::ranges::minmax(events_, {}, &Event::at);
        const std::int64_t from = first.at - history_.ttl;
        const std::int64_t to = last.at + history_.ttl;
        const std::string key = of_token.on_server.empty() ? "" : of_token.on_server.front()->key;
        for (const auto& each : history_.server.tenures) {
            const auto at = made_at(history_, each);
            const bool told = std::ranges::find(of_token.on_server, &each) != of_token.on_server.end();
            if (!told && each.key == key && at >= from && at <= to) tell_server(each);
        }
        for (const auto& each : history_.faults) {
            if (each.to < from || each.from > to) continue;
            tell(each.from, "fault: " + each.name);
            tell(each.to, "end of fault: " + each.name);
        }
        for (const auto& each : history_.failovers) {
            if (each.switched < from || each.switched > to) continue;
            tell(each.switched, "the switch from server " + std::to_string(each.from) + " to server " +
                                    std::to_string(each.to));
        }
        for (const auto& each : history_.pauses) {
            if (each.to < from || each.from > to) continue;
            const std::string who =
                each.process == every_process ? "the machine" : "process " + std::to_string(each.process);
            tell(each.from, who + " stands still");
            tell(each.to, who + " goes on");
        }
    }

    [[nodiscard]] std::string text() {
        std::ranges::stable_sort(events_, {}, &Event::at);
        const std::int64_t start = events_.front().at;
        std::ostringstream lines;
        for (const auto& each : events_) {
            lines << "    " << std::setw(10) << std::fixed << std::setprecision(3)
                  << static_cast<double>(each.at - start) / 1e6 << " ms  " << each.what << '\n';
        }
        return lines.str();
    }

    const History& history_;
    const Tokens& tokens_;
    std::vector<Event> events_;
};

}  // namespace kunci::campaign
