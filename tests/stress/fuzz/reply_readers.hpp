#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/engine/protocol/acquire/queue/channel.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/server_facts.hpp>
#include <kunci/engine/protocol/node/translation.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/redis/cluster/redirect.hpp>
#include <kunci/engine/redis/cluster/slot_table.hpp>
#include <kunci/engine/redis/cluster/table_answer.hpp>
#include <kunci/engine/redis/connect/login.hpp>
#include <kunci/engine/redis/sentinel/sentinel_query.hpp>

#include "stress/fuzz/checks.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

// What must hold for the code that reads replies, whatever the replies are.

namespace kunci::fuzz {

namespace sentinel = kunci::detail::sentinel;
namespace scripts = kunci::detail::scripts;
namespace protocol = kunci::detail::protocol;
namespace cluster = kunci::detail::cluster;

// The seeds and the dictionary have these three, too.
inline constexpr std::string_view token = "0123456789abcdef0123456789abcdef";
inline constexpr std::string_view password = "s3cret";
inline constexpr std::string_view master_name = "mymaster";

inline Milestone fenced_grant{"a grant with a fencing token"};
inline Milestone redirected{"a redirect"};
inline Milestone slots_known{"a table of slots"};
inline Milestone master_named{"a master that a sentinel names"};
inline Milestone uptime_known{"an uptime"};
inline Milestone turn_announced{"a message of the queue"};
inline Milestone translated{"a script that other commands stand in for"};

inline void check_verdict(protocol::Verb verb, const Outcome& outcome) {
    using Answer = protocol::Verdict::Answer;
    const protocol::Verdict verdict = protocol::interpret(verb, outcome, token);
    const bool is_error = outcome.reply().is(Reply::Kind::error);
    require(!is_error || verdict.answer != Answer::yes, "an error is never a yes");
    require(is_error || verdict.answer != Answer::failed, "only an error proves that nothing was executed");
    require(!verdict.detail.view().contains(token), "the text of a verdict hides the token");
    require(!verdict.code_word.view().contains(token), "the code word of a verdict hides the token");
    require(verdict.number <= FencingToken::largest, "a fencing token is below 2^53");
    require(verdict.holder_ttl.value_or(Duration{}) >= Duration{}, "a holder's TTL is not negative");
    fenced_grant.note(verdict.time_of_day.has_value());
}

inline void check_error(const std::string& text) {
    require(text.contains(server_error_word(text)), "the code word is a part of the error");
    RedisUrl url;
    url.password = password;
    const Fault fault = detail::redis::Login{url}.refusal("AUTH", text, "");
    require(fault.delivery == Fault::Delivery::not_sent, "a refused login has sent no command");
    require(!fault.message.contains(password), "a refused login hides the password");
}

inline void check_info(const std::string& info) {
    if (const auto id = info_field(info, "run_id")) {
        const std::string line = "\r\nrun_id:" + std::string{*id} + "\r\n";
        require(!id->contains("\r\n") && ("\r\n" + info + "\r\n").contains(line), "a field is a whole line");
    }
    const auto uptime = detail::redis::least_uptime(info);
    require(!uptime || uptime->count() >= 0, "an uptime is not negative");
    uptime_known.note(uptime.has_value());
}

inline void check_queue_message(const std::string& text) {
    const auto message = protocol::Channel{token}.read(text);
    if (!message) return;
    turn_announced.note();
    const std::string verb = std::string{message->word} + ' ';
    require(verb + std::string{message->name} + ' ' + std::string{message->key} == text,
            "a message of the queue is read whole");
    require(message->name.starts_with(token.substr(0, 16)) && !message->key.empty(),
            "a message names a waiter of this client, and a key");
}

inline void check_address(const HostAndPort& address) {
    const auto is_visible = [](char c) { return c > ' ' && c <= '~'; };
    require(address.port != 0 && !address.host.empty() && address.host.size() <= 255 &&
                std::ranges::all_of(address.host, is_visible),
            "an announced address has a port and a printable host");
}

inline void check_owner(const cluster::SlotTable& table, std::uint16_t slot, const HostAndPort& expected) {
    const HostAndPort* owner = table.master_at(table.place_of(slot));
    require(owner != nullptr && *owner == expected, "a slot goes to the master that was named last");
}

/// Follows the redirects and the tables in a series of replies.
class ClusterReader {
  public:
    void take(const Reply& reply) {
        if (const auto redirect = cluster::parse_redirect(reply.text(), "asked")) follow(*redirect);
        for (const std::string& id : cluster::node_ids_in(reply))
            require(reply.text().contains(id) && !id.contains(" "), "an ID is one word of the reply");
        const cluster::Answer answer = cluster::answer_in(reply, "asked");
        if (answer) replace(*answer);
    }

  private:
    void follow(const cluster::Redirect& redirect) {
        redirected.note();
        check_address(redirect.node);
        require(redirect.slot < detail::hash_slots, "a redirect names a slot that exists");
        if (!table_) return;
        const cluster::Place place = table_->place_for(redirect.node);
        if (redirect.is_once || place == cluster::nowhere) return;
        table_->note_moved(redirect.slot, place, TimePoint{});
        check_owner(*table_, redirect.slot, redirect.node);
    }

    void replace(const cluster::Layout& layout) {
        slots_known.note();
        require(!layout.spans.empty(), "a table is never empty");
        for (const auto& [key, each] : layout.members) {
            if (each.node.has_address()) check_address(each.node.address);
        }
        if (!table_) table_.emplace();
        static_cast<void>(table_->replace(layout, TimePoint::max()));
        for (const cluster::Layout::Span& each : layout.spans) {
            require(each.first <= each.last && each.last < detail::hash_slots,
                    "a range has slots that exist");
            const cluster::Node& master = layout.find(each.master)->node;
            if (master.has_address()) check_owner(*table_, each.last, master.address);
        }
        require(table_->master_at(table_->place_of(0)) != nullptr, "a slot without an owner has a route");
        require(table_->masters().size() <= layout.spans.size(), "masters that have left are forgotten");
    }

    std::optional<cluster::SlotTable> table_;  // made late, because it is large
};

inline void check_sentinel(const std::vector<Reply>& replies) {
    static const sentinel::SentinelQuery unused{std::string{master_name}};
    sentinel::SentinelQuery query = unused;
    static_cast<void>(query.ask());
    for (const Reply& each : replies) {
        query.take(each);
        const sentinel::Answer* answer = query.answer();
        if (answer == nullptr) continue;
        if (!answer->has_value()) return;
        const sentinel::Report& report = **answer;
        master_named.note();
        check_address(report.master);
        std::ranges::for_each(report.replicas, check_address);
        for (const sentinel::Peer& peer : report.peers) check_address(peer.address);
        static_cast<void>(query.ask());
    }
}

/// Gives the replies to a claim, a refresh and a release in turn. What the server refuses is remembered.
inline void check_translations(const std::vector<Reply>& replies) {
    constexpr std::size_t most_commands = 8;
    constexpr std::chrono::seconds ttl{30};
    static const protocol::LockCommands commands{"lock:k", token};
    static const std::vector<Command> jobs{commands.claim(scripts::Form::text, ttl),
                                           commands.refresh(scripts::Form::text, ttl, std::nullopt),
                                           commands.release(scripts::Form::text, std::nullopt)};
    protocol::ServerFacts facts;
    auto next = replies.begin();
    for (std::size_t job = 0; next != replies.end(); ++job) {
        protocol::Translation translation{jobs[job % jobs.size()], facts};
        for (std::size_t sent = 1; next != replies.end(); ++sent) {
            require(sent <= most_commands, "a translation comes to an end");
            require(translation.command().routing_key() == "lock:k", "a translation keeps the key");
            Outcome outcome{Reply{*next++}, 1};
            static_cast<void>(facts.note(outcome));
            if (translation.is_over(outcome)) break;
            translated.note();
        }
    }
}

inline void check_readers(const std::vector<Reply>& replies) {
    using protocol::Verb;
    ClusterReader cluster;
    for (const Reply& each : replies) {
        const Outcome outcome{each};
        for (const Verb verb : {Verb::set, Verb::claim, Verb::refresh, Verb::release, Verb::number})
            check_verdict(verb, outcome);
        if (each.is(Reply::Kind::error)) check_error(each.text());
        if (each.is(Reply::Kind::string)) check_info(each.text());
        if (each.elements().size() == 3) check_queue_message(each.elements()[2].text());
        static_cast<void>(detail::redis::role_in(each));
        cluster.take(each);
    }
    check_sentinel(replies);
    check_translations(replies);
}

}  // namespace kunci::fuzz
