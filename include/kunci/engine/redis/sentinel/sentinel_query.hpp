#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/redis/net/reply_parts.hpp>
#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/engine/redis/sentinel/sentinel_replies.hpp>
#include <kunci/errc.hpp>

#include <array>
#include <cstddef>
#include <expected>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::sentinel {

/// The conversation with one sentinel on one connection: it asks for the master, and listens for events in
/// between. It uses no clock, thread or socket. Not thread-safe.
///
/// A subscribed connection takes no other commands. So each question unsubscribes, asks and subscribes again,
/// in one write. A sentinel handles that without a pause, so no event falls into the gap.
///
/// Only the address of the master is needed. A sentinel that refuses anything else is still asked.
class SentinelQuery {
  public:
    explicit SentinelQuery(std::string master_name) : name_{std::move(master_name)} {}

    /// Returns the bytes to send. REQUIRES: the last question has its `answer()`, if there was one.
    [[nodiscard]] std::string_view ask() {
        KUNCI_ASSERT(expected_.empty() || answer_.has_value());
        wire_.clear();
        expected_.clear();
        received_ = 0;
        answer_.reset();
        has_news_ = false;
        for (const std::string_view each : events) add(Part::other, Command{"UNSUBSCRIBE"}.add(each));
        // The address is not taken from SENTINEL MASTER. The leader of a failover shows the old one there for
        // another second. The epoch is asked for first, so that a new epoch is never paired with an old address.
        add_sentinel(Part::description, "MASTER");
        add_sentinel(Part::address, "GET-MASTER-ADDR-BY-NAME");
        if (until_lists_-- == 0) ask_for_lists();
        for (const std::string_view each : events) add(Part::other, Command{"SUBSCRIBE"}.add(each));
        return wire_;
    }

    /// Takes the next reply or event.
    void take(const Reply& reply) {
        const auto& parts = reply.elements();
        if (parts.size() == 3 && parts[0].text() == "message") {
            has_news_ |= (' ' + parts[2].text() + ' ').contains(' ' + name_ + ' ');
            return;
        }
        if (received_ == expected_.size()) return fail(Errc::bad_reply, "it sent a reply without a question");
        const Part part = expected_[received_++];
        if (reply.is(Reply::Kind::error)) {
            take_error(part, reply.text());
        } else {
            take_reply(part, reply);
        }
        if (received_ == expected_.size() && !answer_) answer_ = report_;
    }

    /// Returns the answer to the last question, or null while replies are missing. After `Trouble`, the
    /// connection must be closed.
    [[nodiscard]] const Answer* answer() const { return answer_ ? &*answer_ : nullptr; }

    /// Whether the next question is due at once: an event about this master has come, or the lists of replicas and
    /// sentinels have changed. The event itself is not trusted, because it has no epoch.
    [[nodiscard]] bool has_news() const { return has_news_; }

  private:
    enum class Part { description, address, id, replicas, peers, other };

    // The leader of a failover announces the promotion a second before its own switch.
    static constexpr std::array<std::string_view, 2> events{"+switch-master", "+promoted-slave"};
    /// The lists are several times as long as the rest, so only one of this many questions asks for them.
    static constexpr int lists_every = 10;

    void add(Part part, const Command& command) {
        wire_ += command.wire();
        expected_.push_back(part);
    }
    void add_sentinel(Part part, std::string_view word) {
        add(part, Command{"SENTINEL"}.add(word).add(name_));
    }

    void ask_for_lists() {
        until_lists_ = lists_every - 1;
        summary_.reset();
        if (!std::exchange(has_asked_id_, true)) add(Part::id, Command{"SENTINEL"}.add("MYID"));
        if (tells_replicas_) add_sentinel(Part::replicas, "REPLICAS");
        if (tells_peers_) add_sentinel(Part::peers, "SENTINELS");
    }

    void take_reply(Part part, const Reply& reply) {
        if (part == Part::description) take_description(reply);
        if (part == Part::address) take_address(reply);
        if (part == Part::id) report_.id = id_in(reply);
        if (part == Part::replicas) report_.replicas = replicas_in(reply);
        if (part == Part::peers) report_.peers = peers_in(reply);
    }

    void take_description(const Reply& reply) {
        if (!read_epoch(reply, report_)) return fail(Errc::bad_reply, "its config-epoch is no number");
        // The leader of a failover gives the run ID of the old master with the address of the new one.
        const bool is_leader = field_in(reply, "flags").contains("failover_in_progress");
        report_.run_id = is_leader ? std::string{} : field_in(reply, "runid");
        report_.down_after = down_after_in(reply);
        std::string summary;
        for (const char* each : {"ip", "port", "num-slaves", "num-other-sentinels"})
            summary += field_in(reply, each) + ' ';
        if (summary_ && *summary_ != summary) {
            until_lists_ = 0;
            has_news_ = true;
        }
        summary_ = std::move(summary);
    }

    void take_address(const Reply& reply) {
        if (reply.is(Reply::Kind::nil)) return fail_without_master();
        const auto master = master_in(reply);
        if (!master) return fail(Errc::bad_reply, "it gave no valid address for the master");
        if (*master != report_.master) report_.former = std::exchange(report_.master, *master);
    }

    void take_error(Part part, const std::string& text) {
        const std::string_view word = server_error_word(text);
        if (const auto refused = connection_refusal(text)) return fail(*refused, text);
        if (part == Part::description) report_.epoch.reset();
        if (part == Part::replicas) tells_replicas_ = false;
        if (part == Part::peers) tells_peers_ = false;
        // A real sentinel has an epoch. Without it, one that lags could not be told from one that leads.
        if (part != Part::address && !(part == Part::description && word == "NOPERM")) return;
        if (text.starts_with("ERR No such master")) return fail_without_master();
        if (text.starts_with("ERR unknown command"))
            return fail(Errc::misconfigured, "it is not a sentinel (their usual port is 26379)");
        if (word == "NOAUTH") return fail(missing_password());
        fail(not_executed_error(word).value_or(Errc::server_refused), text);
    }

    void fail_without_master() { fail(Errc::no_such_master, "it knows no master named '" + name_ + "'"); }

    /// Keeps the first reason.
    void fail(Trouble trouble) {
        if (!answer_ || answer_->has_value()) answer_ = std::unexpected{std::move(trouble)};
    }
    void fail(Errc code, std::string why) { fail(Trouble{code, std::move(why)}); }

    std::string name_;
    std::string wire_;
    std::vector<Part> expected_;  // the replies to the last question
    std::size_t received_ = 0;
    Report report_;                       // keeps the lists between questions
    std::optional<std::string> summary_;  // changes when the lists do
    int until_lists_ = 0;                 // counts questions
    bool has_asked_id_ = false;
    bool tells_replicas_ = true;
    bool tells_peers_ = true;
    bool has_news_ = false;
    std::optional<Answer> answer_;
};

}  // namespace kunci::detail::sentinel
