#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/sentinel/answer.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace kunci::sentinel {

/// Decides which server is the master, by what each sentinel has said and when. It uses no clock, thread or
/// socket. Not thread-safe.
///
/// - The first choice waits for a majority, because the fastest sentinel may lag behind.
/// - A greater epoch wins at once, whichever sentinel reports it.
/// - A master is never forgotten. If no sentinel answers, it stays the master.
/// - Epochs start again at 0 when the sentinels are set up anew. So a majority can also lead to a smaller one,
///   once no sentinel names the old master any more.
class MasterChoice {
  public:
    /// How long the first choice waits for a majority, from the first report on.
    static constexpr Duration grace = std::chrono::milliseconds{250};
    /// How long no sentinel must have named the master before a smaller epoch replaces it. Sentinels tell each
    /// other every 2 s, so one that only lags behind has caught up by then.
    static constexpr Duration patience = std::chrono::seconds{5};

    explicit MasterChoice(const std::vector<HostAndPort>& sentinels) {
        for (const HostAndPort& each : sentinels) sentinels_.push_back({each.text()});
    }

    /// Null until the first choice.
    [[nodiscard]] const HostAndPort* master() const { return chosen_ ? &chosen_->master : nullptr; }

    /// Records the latest answer of a sentinel. Returns true if another server has replaced the master.
    [[nodiscard]] bool note(std::size_t sentinel, Answer answer, TimePoint now) {
        sentinels_[sentinel].answer = std::move(answer);
        sentinels_[sentinel].answered_at = now;
        const Report* report = sentinels_[sentinel].report();
        if (!chosen_) {
            if (report != nullptr) choose_by_ = (std::min)(choose_by_, saturating_add(now, grace));
            on_time(now);
            return false;
        }
        if (report != nullptr && report->master == chosen_->master) named_at_ = now;
        const Report* best = newest();
        if (best == nullptr || !outranks_choice(*best)) return false;
        const bool is_another = best->master != chosen_->master;
        choose(*best, now);
        return is_another;
    }

    /// Makes the first choice if it is due.
    void on_time(TimePoint now) {
        if (chosen_) return;
        const Report* best = newest();
        if (best == nullptr) {
            choose_by_ = (TimePoint::max)();
        } else if (now >= choose_by_ ||
                   is_majority(count([](const Sentinel& each) { return each.report(); })) ||
                   count([](const Sentinel& each) { return !each.answer; }) == 0) {
            choose(*best, now);
        }
    }
    /// When to call `on_time`.
    [[nodiscard]] TimePoint wake_at() const { return chosen_ ? (TimePoint::max)() : choose_by_; }

    /// Returns why there is no master, or nothing if an answer may still come. Only answers from `since` on
    /// count. An error of the setup needs half of the sentinels: a single one may just have been restarted.
    [[nodiscard]] std::optional<Errc> failure(TimePoint since) const {
        if (chosen_ || newest() != nullptr) return std::nullopt;
        const auto code_of = [since](const Sentinel& each) {
            const Trouble* trouble = each.answered_at >= since ? each.trouble() : nullptr;
            return trouble != nullptr ? std::optional{trouble->code} : std::nullopt;
        };
        for (const Sentinel& one : sentinels_) {
            const std::optional<Errc> code = code_of(one);
            if (!code || (group_of(*code) != Errc::misconfigured && group_of(*code) != Errc::not_permitted))
                continue;
            const std::size_t same = count([&](const Sentinel& each) { return code_of(each) == code; });
            if (2 * same >= sentinels_.size()) return code;
        }
        return count(code_of) == sentinels_.size() ? std::optional{Errc::unreachable} : std::nullopt;
    }

    /// Returns what each sentinel has said last, for messages.
    [[nodiscard]] std::string answers() const {
        std::string text;
        for (const Sentinel& each : sentinels_) {
            text += (text.empty() ? "sentinel " : "; sentinel ") + each.address + ": ";
            if (const Report* report = each.report()) {
                text += "it names " + report->master.text();
            } else {
                text += each.answer ? each.trouble()->why : "no answer yet";
            }
        }
        return text;
    }

  private:
    struct Sentinel {
        [[nodiscard]] const Report* report() const {
            return answer ? std::get_if<Report>(&*answer) : nullptr;
        }
        [[nodiscard]] const Trouble* trouble() const {
            return answer ? std::get_if<Trouble>(&*answer) : nullptr;
        }

        std::string address;
        std::optional<Answer> answer = std::nullopt;
        TimePoint answered_at = (TimePoint::min)();
    };

    template <typename Predicate>
    [[nodiscard]] std::size_t count(Predicate matches) const {
        std::size_t found = 0;
        for (const Sentinel& each : sentinels_) found += matches(each) ? 1U : 0U;
        return found;
    }
    [[nodiscard]] bool is_majority(std::size_t votes) const { return 2 * votes > sentinels_.size(); }
    [[nodiscard]] std::size_t votes_for(const HostAndPort& master,
                                        TimePoint since = (TimePoint::min)()) const {
        return count([&](const Sentinel& each) {
            return each.answered_at >= since && each.report() && each.report()->master == master;
        });
    }

    /// Returns the report with the greatest epoch, and among those the one with the most votes. Null if there is
    /// none.
    [[nodiscard]] const Report* newest() const {
        const auto rank = [this](const Report& report) {
            return std::pair{report.epoch, votes_for(report.master)};
        };
        const Report* best = nullptr;
        for (const Sentinel& each : sentinels_) {
            const Report* report = each.report();
            if (report != nullptr && (best == nullptr || rank(*report) > rank(*best))) best = report;
        }
        return best;
    }

    [[nodiscard]] bool outranks_choice(const Report& best) const {
        if (best.epoch > chosen_->epoch) return true;
        if (best.master == chosen_->master) return is_majority(votes_for(best.master));
        // Only fresh reports count. After a pause of this process, old ones would lead back to an old master.
        return is_majority(votes_for(best.master, saturating_add(named_at_, patience)));
    }

    void choose(const Report& report, TimePoint now) {
        chosen_ = Report{report};  // copied first, so that running out of memory changes nothing
        named_at_ = now;
    }

    std::vector<Sentinel> sentinels_;
    std::optional<Report> chosen_;
    TimePoint named_at_;  // when a sentinel last named the chosen master
    TimePoint choose_by_ = (TimePoint::max)();
};

}  // namespace kunci::sentinel
