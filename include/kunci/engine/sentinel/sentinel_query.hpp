#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/detail/whole_number.hpp>
#include <kunci/engine/sentinel/answer.hpp>
#include <kunci/errc.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

namespace kunci::sentinel {

/// The conversation with one sentinel on one connection: it asks for the master, and listens for events in
/// between. It uses no clock, thread or socket. Not thread-safe.
///
/// A subscribed connection takes no other commands. So each question unsubscribes, asks and subscribes again,
/// in one write. A sentinel handles that without a pause, so no event falls into the gap.
class SentinelQuery {
  public:
    explicit SentinelQuery(std::string master_name) : name_{std::move(master_name)} {
        for (const std::string_view each : events) wire_ += Command{"UNSUBSCRIBE"}.add(each).wire();
        // Only the epoch is taken from SENTINEL MASTER. The leader of a failover shows the old address there for
        // another second. The epoch is asked for first, so that a new epoch is never paired with an old address.
        wire_ += Command{"SENTINEL"}.add("MASTER").add(name_).wire();
        wire_ += Command{"SENTINEL"}.add("GET-MASTER-ADDR-BY-NAME").add(name_).wire();
        for (const std::string_view each : events) wire_ += Command{"SUBSCRIBE"}.add(each).wire();
    }

    /// Returns the bytes to send. REQUIRES: the last question has its `answer()`, if there was one.
    [[nodiscard]] std::string_view ask() {
        received_ = 0;
        has_event_ = false;
        answer_ = Report{};
        return wire_;
    }

    /// Takes the next reply or event. A sentinel that forbids subscribing is still asked.
    void take(const Reply& reply) {
        const auto& parts = reply.elements();
        if (parts.size() == 3 && parts[0].text() == "message") {
            has_event_ |= (' ' + parts[2].text() + ' ').find(' ' + name_ + ' ') != std::string::npos;
            return;
        }
        const std::size_t position = received_++;
        if (position >= replies) return fail(Errc::bad_reply, "it sent a reply without a question");
        const bool is_asked_for = position == events.size() || position == events.size() + 1;
        if (reply.is(Reply::Kind::error) && (is_asked_for || closes_connection(reply.text()))) {
            take_error(reply.text());
        } else if (is_asked_for) {
            position == events.size() ? take_epoch(reply) : take_address(reply);
        }
    }

    /// Returns the answer to the last question, or null while replies are missing. After `Trouble`, the
    /// connection must be closed.
    [[nodiscard]] const Answer* answer() const {
        return received_ >= replies || std::holds_alternative<Trouble>(answer_) ? &answer_ : nullptr;
    }

    /// Whether an event about this master has come since the last question. The event itself is not trusted,
    /// because it has no epoch.
    [[nodiscard]] bool has_event() const { return has_event_; }

  private:
    // The leader of a failover announces the promotion a second before its own switch.
    static constexpr std::array<std::string_view, 2> events{"+switch-master", "+promoted-slave"};
    static constexpr std::size_t replies = 2 * events.size() + 2;

    [[nodiscard]] static bool closes_connection(std::string_view error) {
        return error.starts_with("DENIED ") || detail::has_phrase_for(Errc::too_many_clients, error);
    }

    [[nodiscard]] static bool is_host(std::string_view text) {
        constexpr std::size_t longest = 255;
        return !text.empty() && text.size() <= longest &&
               std::ranges::all_of(text, [](char c) { return c > ' ' && c < '\x7F'; });
    }

    void take_epoch(const Reply& reply) {
        const auto& fields = reply.elements();
        for (std::size_t i = 0; i + 1 < fields.size(); i += 2) {
            if (fields[i].text() != "config-epoch") continue;
            const auto epoch = kunci::detail::whole_number<std::uint64_t>(fields[i + 1].text());
            Report* report = std::get_if<Report>(&answer_);
            if (!epoch || report == nullptr) break;
            report->epoch = *epoch;
            return;
        }
        fail(Errc::bad_reply, "its reply to SENTINEL MASTER has no config-epoch");
    }

    void take_address(const Reply& reply) {
        if (reply.is(Reply::Kind::nil)) return fail_without_master();
        const auto& parts = reply.elements();
        const std::uint16_t port =
            parts.size() == 2 ? kunci::detail::whole_number<std::uint16_t>(parts[1].text()).value_or(0) : 0;
        if (port == 0 || !is_host(parts[0].text()))
            return fail(Errc::bad_reply, "it gave no valid address for the master");
        if (Report* report = std::get_if<Report>(&answer_)) report->master = {parts[0].text(), port};
    }

    void take_error(const std::string& text) {
        const std::string_view word = server_error_word(text);
        if (text.starts_with("ERR No such master")) return fail_without_master();
        if (text.starts_with("ERR unknown command"))
            return fail(Errc::misconfigured, "it is not a sentinel (their usual port is 26379)");
        if (word == "NOAUTH") return fail(missing_password());
        if (word == "DENIED") return fail(Errc::not_permitted, text);
        fail(not_executed_error(word).value_or(Errc::server_refused), text);
    }

    void fail_without_master() { fail(Errc::no_such_master, "it knows no master named '" + name_ + "'"); }

    /// Keeps the first reason.
    void fail(Trouble trouble) {
        if (std::holds_alternative<Report>(answer_)) answer_ = std::move(trouble);
    }
    void fail(Errc code, std::string why) { fail(Trouble{code, std::move(why)}); }

    std::string name_;
    std::string wire_;
    std::size_t received_ = 0;  // replies to the last question
    bool has_event_ = false;
    Answer answer_;
};

}  // namespace kunci::sentinel
