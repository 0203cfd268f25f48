#pragma once

#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/engine/hiredis/session.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/error.hpp>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace kunci::hiredis_detail {

/// The step of a greeting that asks a server for its age, as messages call it.
inline constexpr std::string_view asking_for_uptime = "INFO for min_uptime";

/// Whether the server has as many connections as it allows.
[[nodiscard]] inline bool is_max_clients_error(std::string_view text) {
    return text.starts_with("ERR max ") && kunci::detail::has_phrase_for(Errc::too_many_clients, text);
}

/// Why a server does not serve us, in its own words: `text` is the error that it answered to `step`.
[[nodiscard]] inline Errc classify_refusal(std::string_view step, std::string_view text) {
    const std::string_view word = server_error_word(text);
    if (const auto known = not_executed_error(word)) return *known;
    if (word == "DENIED") return Errc::not_permitted;  // protected mode
    if (is_max_clients_error(text)) return Errc::too_many_clients;
    if (step == asking_for_uptime) return Errc::misconfigured;  // it has no INFO, and will have none
    if (word == "ERR" && step == "AUTH") return Errc::not_permitted;
    return word == "ERR" && step == "SELECT" ? Errc::no_such_database : Errc::server_refused;
}

/// Whether an error is how a server turns a whole connection away. Without a greeting it is heard only in place of
/// the first reply, and nothing was executed.
[[nodiscard]] inline bool refuses_the_connection(std::string_view text) {
    return is_max_clients_error(text) || text.starts_with("DENIED ");
}

/// Whether it comes from a replica: the address may lead to the new master by now.
[[nodiscard]] inline bool is_replica_error(std::string_view text) {
    const std::string_view word = server_error_word(text);
    return word == "READONLY" || word == "MASTERDOWN";
}

/// Whether it may come from a master that has been replaced: its replicas have left for the new one. A healthy master that has lost
/// its replicas says the same.
[[nodiscard]] inline bool is_no_replicas_error(std::string_view text) {
    return server_error_word(text) == "NOREPLICAS";
}

/// How long a server has been up at least, by its reply to INFO; empty if that does not tell.
[[nodiscard]] inline std::optional<std::chrono::seconds> least_uptime(std::string_view info) {
    const std::string_view digits = info_field(info, "uptime_in_seconds").value_or("");
    std::int64_t told = 0;
    const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), told);
    if (error != std::errc{} || end != digits.data() + digits.size()) return std::nullopt;
    // Redis takes the difference of two times in whole seconds: from 0.9 to 2.0 it counts two.
    return std::chrono::seconds{(std::max)(told, std::int64_t{1}) - 1};
}

/// What is said on a new connection before anything else: who we are, and which database we mean. All of it
/// goes out at once; where there is nothing to say, nothing is sent.
class Login {
  public:
    /// `min_uptime`: a server that has not been up for so long does not serve us; 0: it is not asked.
    /// `needs_answer`: it sends PING if there is nothing else to say.
    explicit Login(const RedisUrl& url, std::chrono::seconds min_uptime = {}, bool needs_answer = false)
        : password_{url.password}, has_user_{!url.user.empty()}, min_uptime_{min_uptime} {
        if (url.has_credentials()) {
            Command auth{"AUTH"};
            if (!url.user.empty()) auth.add(url.user);
            add_step("AUTH", auth.add(url.password));
        }
        if (url.database != 0) add_step("SELECT", Command{"SELECT"}.add(url.database));
        if (min_uptime_.count() != 0) add_step(asking_for_uptime, Command{"INFO"}.add("server"));
        // With TLS 1.3 only an answer shows that our certificate is accepted, too.
        if ((url.tls || needs_answer) && steps_.empty()) add_step("PING", Command{"PING"});
    }

    /// Sends it and checks the answers; empty if the server serves us. `where` begins the fault's message.
    [[nodiscard]] std::optional<Fault> exchange(Session& session, const std::string& where,
                                                const Limit& limit) const {
        if (steps_.empty()) return std::nullopt;
        const std::string unsent = session.send(bytes_, limit);
        std::vector<Reply> replies;
        std::optional<Ending> ending;
        for (std::size_t i = 0; i < steps_.size(); ++i) {
            // Also if sending failed: a server that refuses a connection says why before it closes it.
            while (replies.size() <= i && !ending) ending = session.receive(replies, limit);
            if (replies.size() <= i) return no_answer(steps_[i], *ending, unsent, where);
            if (std::optional<Fault> fault = check_reply(steps_[i], replies[i], where)) return fault;
        }
        return std::nullopt;
    }

    /// As messages call it.
    [[nodiscard]] std::string_view first_step() const { return steps_.empty() ? "connect" : steps_.front(); }

    /// The fault for an error with which the server refused the connection.
    [[nodiscard]] Fault refusal(std::string_view step, const std::string& text,
                                const std::string& where) const {
        return Fault::not_sent(classify_refusal(step, text),
                               where + std::string{step} + ": " + redact(text) + advice(step, text),
                               text.substr(0, text.find(' ')));
    }

  private:
    /// The fault if this answer means that the server does not serve us.
    [[nodiscard]] std::optional<Fault> check_reply(std::string_view step, const Reply& reply,
                                                   const std::string& where) const {
        if (reply.is(Reply::Kind::error)) {
            // PING only proves the stream: that this user may not PING does not matter.
            if (step == "PING" && reply.text().starts_with("NOPERM")) return std::nullopt;
            return refusal(step, reply.text(), where);
        }
        return step == asking_for_uptime ? check_uptime(reply.text(), where) : std::nullopt;
    }

    [[nodiscard]] std::optional<Fault> check_uptime(std::string_view info, const std::string& where) const {
        const std::optional<std::chrono::seconds> uptime = least_uptime(info);
        if (!uptime) {
            return Fault::not_sent(Errc::misconfigured, where + std::string{asking_for_uptime} +
                                                            ": no uptime_in_seconds in the reply");
        }
        if (*uptime >= min_uptime_) return std::nullopt;
        return Fault::not_sent(Errc::too_young, where + "it has been up for " +
                                                    std::to_string(uptime->count()) +
                                                    " s, and has no vote before " +
                                                    std::to_string(min_uptime_.count()) + " s (min_uptime)");
    }

    [[nodiscard]] Fault no_answer(std::string_view step, const Ending& ending, const std::string& unsent,
                                  const std::string& where) const {
        if (ending.code == Errc::not_redis) return Fault::not_sent(ending.code, where + ending.error);
        if (ending.code == Errc::tls_failed) return Fault::not_sent(ending.code, where + ending.error);
        return Fault::not_sent(ending.code == Errc::no_answer ? Errc::connect_timeout : Errc::unreachable,
                               where + std::string{step} + ": " + (unsent.empty() ? ending.error : unsent));
    }

    void add_step(std::string_view step, const Command& command) {
        bytes_.append(command.wire());
        steps_.push_back(step);
    }

    /// What to do about an error whose words do not tell it; otherwise empty.
    [[nodiscard]] const char* advice(std::string_view step, std::string_view text) const {
        const bool knows_no_users =
            step == "AUTH" && has_user_ && text.starts_with("ERR wrong number of arguments");
        return knows_no_users
                   ? " (Redis before 6.0 has no users: leave out the user, as in redis://:password@host)"
                   : "";
    }

    /// Servers and proxies that do not know AUTH quote its arguments in their error.
    [[nodiscard]] std::string redact(std::string text) const {
        text.resize(without_arguments(text).size());
        if (password_.empty()) return text;
        for (std::size_t at = 0; (at = text.find(password_, at)) != std::string::npos; at += 3) {
            text.replace(at, password_.size(), "***");
        }
        return text;
    }

    std::string password_;
    bool has_user_;
    std::chrono::seconds min_uptime_;
    std::string bytes_;
    std::vector<std::string_view> steps_;  // literals
};

}  // namespace kunci::hiredis_detail
