#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/detail/algo.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/engine/redis/sentinel/master_vote.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <expected>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::detail::sentinel {

/// The sentinels that are asked, and what each has said last: those of the URL, and those that were learned from
/// them. It uses no clock, thread or socket. Not thread-safe.
class SentinelRoster {
  public:
    /// Each sentinel gets a thread.
    static constexpr std::size_t most_learned = 8;
    /// A sentinel that hangs has failed by then. So only a pause of this process leaves an older report.
    static constexpr Duration reports_last = std::chrono::milliseconds{4500};

    struct Member {
        [[nodiscard]] const Report* report() const { return answer ? &*answer : nullptr; }
        [[nodiscard]] bool names(const HostAndPort& server) const {
            return report() != nullptr && report()->master == server;
        }

        Contact contact;
        std::string expected_id = {};  ///< Of a learned one.
        Answer answer = std::unexpected{Trouble{Errc::unreachable, "no answer yet"}};
        TimePoint answered_at = TimePoint::min();
        Role role = Role::not_asked;  ///< Of the server that it names.
        bool has_ever_reported = false;
    };

    /// Those of the URL come first.
    [[nodiscard]] const std::vector<Member>& members() const { return members_; }
    [[nodiscard]] const UrlHosts& hosts() const { return hosts_; }

    [[nodiscard]] const Member* find(const Contact& contact) const {
        const auto found = std::ranges::find(members_, contact, &Member::contact);
        return found != members_.end() ? &*found : nullptr;
    }

    void note_hosts(UrlHosts hosts) {
        std::vector<Member> members;
        for (const Contact& each : hosts.contacts) {
            const Member* known = find(each);
            members.push_back(known != nullptr ? *known : Member{each});
        }
        for (const Member& each : members_) {
            if (!each.contact.is_listed()) members.push_back(each);
        }
        members_.swap(members);
        hosts_ = std::move(hosts);
    }

    /// Ignores a sentinel that is not asked any more.
    void note(const Contact& sentinel, Answer answer, TimePoint now) {
        const auto member = std::ranges::find(members_, sentinel, &Member::contact);
        if (member == members_.end()) return;
        member->role = answer ? role_of(answer->master) : Role::not_asked;
        // Sentinels keep the addresses of dead ones, and other installations reuse these.
        if (answer && !sentinel.is_listed() && !answer->id.empty() && answer->id != member->expected_id)
            answer = std::unexpected{Trouble{Errc::unreachable, "another sentinel has this address now"}};
        member->answer = std::move(answer);
        member->answered_at = now;
        member->has_ever_reported |= member->report() != nullptr;
    }

    [[nodiscard]] Role role_of(const HostAndPort& server) const {
        const auto found =
            std::ranges::find_if(members_, [&](const Member& each) { return each.names(server); });
        return found != members_.end() ? found->role : Role::not_asked;
    }
    void note_role(const HostAndPort& server, Role role) {
        for (Member& each : members_) {
            if (each.names(server)) each.role = role;
        }
    }
    void forget_roles() {
        for (Member& each : members_) each.role = Role::not_asked;
    }

    /// They are valid until the next change.
    [[nodiscard]] std::vector<Voice> voices(TimePoint now) const {
        std::vector<Voice> voices;
        for (const Member& each : members_) {
            if (each.report() != nullptr && now < saturating_add(each.answered_at, reports_last))
                voices.push_back({each.report(), each.role, each.contact.is_listed()});
        }
        return voices;
    }

    /// How many sentinels of the URL have neither answered nor failed yet.
    [[nodiscard]] std::size_t pending() const {
        const auto is_pending = [](const Member& each) {
            return each.contact.is_listed() && each.answered_at == TimePoint::min();
        };
        return algo::count_if(members_, is_pending) + (hosts_.is_pending ? 1 : 0);
    }

    /// Whether each sentinel of the URL names `master`, but for those that have never given a report.
    [[nodiscard]] bool all_listed_name(const HostAndPort& master) const {
        return std::ranges::all_of(members_, [&](const Member& each) {
            return !each.contact.is_listed() || !each.has_ever_reported || each.names(master);
        });
    }

    [[nodiscard]] bool has_heard_learned() const {
        return std::ranges::any_of(
            members_, [](const Member& each) { return !each.contact.is_listed() && each.has_ever_reported; });
    }

    /// Learns the `peers` of `master`. A learned sentinel stays while it is among them, or names that master.
    void learn(const HostAndPort& master, const std::vector<Peer>& peers) {
        std::vector<Member> members;
        std::size_t learned = 0;
        const auto add = [&](Member member, const std::string& id) {
            const auto is_same = [&](const Member& each) {
                const std::string& known = each.report() != nullptr ? each.report()->id : each.expected_id;
                return each.contact.address == member.contact.address || (!id.empty() && known == id);
            };
            if (learned == most_learned || std::ranges::any_of(members, is_same)) return;
            member.expected_id = id;
            members.push_back(std::move(member));
            ++learned;
        };
        const auto add_peers = [&](bool are_down) {
            for (const Peer& each : peers) {
                const Member* known = find({each.address});
                if (each.is_down == are_down)
                    add(known != nullptr ? *known : Member{{each.address}}, each.id);
            }
        };
        for (const Member& each : members_) {
            if (each.contact.is_listed()) {
                members.push_back(each);
            } else if (each.names(master)) {
                add(each, each.expected_id);
            }
        }
        add_peers(false);
        add_peers(true);
        members_.swap(members);
    }

    /// Returns why the sentinels of the URL name no master, or nothing if an answer may still come. Only answers
    /// from `since` on count. An error of the setup needs half of them: a single one may just have been restarted.
    [[nodiscard]] std::optional<Errc> failure(TimePoint since) const {
        if (hosts_.is_pending) return std::nullopt;
        std::vector<Errc> codes;
        for (const Trouble& each : hosts_.failures) codes.push_back(each.code);
        for (const Member& each : members_) {
            if (each.contact.is_listed() && each.answered_at >= since && !each.answer)
                codes.push_back(each.answer.error().code);
        }
        const std::size_t all = hosts_.contacts.size() + hosts_.failures.size();
        for (const Errc code : codes) {
            const bool is_of_setup =
                group_of(code) == Errc::misconfigured || group_of(code) == Errc::not_permitted;
            if (is_of_setup && 2 * static_cast<std::size_t>(std::ranges::count(codes, code)) >= all)
                return code;
        }
        if (codes.size() != all) return std::nullopt;
        return std::ranges::any_of(codes, is_timeout) ? Errc::connect_timeout : Errc::unreachable;
    }

    /// Returns what each sentinel has said last, for messages.
    [[nodiscard]] std::string answers() const {
        std::string text;
        const auto add = [&text](const std::string& one) {
            text += (text.empty() ? "sentinel " : "; sentinel ") + one;
        };
        for (const Member& each : members_) add(each.contact.text() + ": " + answer_of(each));
        for (const Trouble& each : hosts_.failures) add(each.why);
        return text;
    }

  private:
    [[nodiscard]] static std::string answer_of(const Member& member) {
        const Report* report = member.report();
        if (report == nullptr) return member.answer.error().why;
        return "it names " + report->master.text() +
               (report->epoch ? " at epoch " + std::to_string(*report->epoch) : "") +
               (member.role == Role::replica ? ", which is a replica" : "");
    }

    UrlHosts hosts_;
    std::vector<Member> members_;
};

}  // namespace kunci::detail::sentinel
