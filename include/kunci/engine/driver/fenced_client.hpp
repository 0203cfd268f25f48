#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/detail/store.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/node/script_errors.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/error.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/scripts/fencing_scripts.hpp>
#include <kunci/scripts/script.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::driver {

/// Implements `FencedStore` for any connection. Each call runs one script and has one deadline. Thread-safe.
template <typename OnDemand>  // see factory.hpp
class FencedClient final : public kunci::detail::Store {
  public:
    FencedClient(std::unique_ptr<Transport> transport, Clock& clock, TimeSpan operation_timeout)
        : transport_{std::move(transport)}, clock_{clock}, operation_timeout_{operation_timeout} {
        validate({.operation_timeout = operation_timeout});
    }

    [[nodiscard]] std::optional<std::string> get(std::string_view key, FencingToken token) override {
        const Reply reply = run({scripts::fenced_get, "read", key, token, std::nullopt});
        const Reply& value = reply.elements()[1];
        return value.is(Reply::Kind::nil) ? std::nullopt : std::optional{value.text()};
    }

    void set(std::string_view key, std::string_view value, FencingToken token) override {
        static_cast<void>(run({scripts::fenced_set, "write", key, token, value}));
    }

  private:
    struct Request {
        scripts::Script script;
        std::string_view doing;
        std::string_view key;
        FencingToken token;
        std::optional<std::string_view> value;  // empty for a read
        bool checks_lock_key = true;            // whether the script checks if `key` is a lock key

        [[nodiscard]] Command command(scripts::Form form) const {
            Command command = scripts::call({script.text, script.sha1, checks_lock_key ? 4 : 2}, form);
            command.add_key(key).add_key(mark_of(key).view());
            if (checks_lock_key) {
                command.add_key(kunci::detail::fencing_counter(key).view()).add_key(spare_key_of(key).view());
            }
            command.add(token.value());
            if (value) command.add(*value);
            return command;
        }

        /// Whether `outcome` is a well-formed reply of the script whose first element is `first`.
        [[nodiscard]] bool reply_starts_with(const Outcome& outcome, std::int64_t first) const {
            if (!outcome.has_reply()) return false;
            const auto& parts = outcome.reply().elements();
            const std::size_t size = first == 1 && value ? 1 : 2;
            return parts.size() == size && parts[0] == Reply::integer(first);
        }
        [[nodiscard]] bool is_done(const Outcome& outcome) const { return reply_starts_with(outcome, 1); }
        [[nodiscard]] bool is_refused(const Outcome& outcome) const { return reply_starts_with(outcome, 0); }
    };

    /// Returns the script's reply if the script did its work. Otherwise throws.
    [[nodiscard]] Reply run(Request request) {
        check(request);
        const Deadline deadline = saturating_add(clock_.now(), operation_timeout_);
        Outcome outcome = ask(request, deadline);
        if (denies_a_key(outcome)) {  // the ACL may allow only the data key and its mark
            request.checks_lock_key = false;
            outcome = ask(request, deadline);
        }
        if (request.is_done(outcome)) return outcome.reply();
        if (request.is_refused(outcome)) {
            const std::string& newest = outcome.reply().elements()[1].text();
            refuse(request, "token " + std::to_string(request.token.value()), newest + " has been here",
                   token_of(newest));
        }
        const protocol::Verdict verdict = verdict_of(outcome);
        protocol::raise(protocol::failure_of(request.doing, request.key, verdict, addresses_of(*transport_),
                                             verdict.code));
    }

    static void check(const Request& request) {
        if (!request.token) {
            refuse(request, "an empty token", "the lock was taken without LockOptions::fencing",
                   FencingToken{});
        }
        // Lua's numbers could not distinguish larger tokens.
        if (request.token.value() > FencingToken::largest) {
            throw std::invalid_argument("kunci: a fencing token must be below 2^53");
        }
    }

    /// Sends the request. A read is retried once if its reply is lost. A write is never retried, because its
    /// first copy could arrive after the next write.
    [[nodiscard]] Outcome ask(const Request& request, Deadline deadline) {
        if (request.value) try_idle_link(deadline);
        Outcome outcome = send(request, deadline);
        const bool lost = !outcome.has_reply() && outcome.fault().delivery == Fault::Delivery::maybe_executed;
        if (lost && !request.value && clock_.now() < deadline) outcome = send(request, deadline);
        if (outcome.has_reply()) answered_at_.store(clock_.now(), std::memory_order_relaxed);
        return outcome;
    }

    /// Sends a PING if the connection has been idle, so that a write is not the first command to find it
    /// broken. Whatever the outcome, the connection either works afterwards or will be replaced.
    void try_idle_link(Deadline deadline) {
        const bool idle =
            answered_at_.load(std::memory_order_relaxed) < clock_.now() - std::chrono::seconds{1};
        if (idle) static_cast<void>(send(Command{"PING"}, deadline));
    }

    [[nodiscard]] Outcome send(const Request& request, Deadline deadline) {
        Outcome outcome = send(request.command(scripts::Form::digest), deadline);
        return wants_text(outcome) ? send(request.command(scripts::Form::text), deadline) : outcome;
    }

    [[nodiscard]] Outcome send(const Command& command, Deadline deadline) {
        return outcome_of([&] { return transport_->execute(0, command, deadline, nullptr, nullptr); });
    }

    [[nodiscard]] static bool wants_text(const Outcome& outcome) {
        return is_error(outcome) && protocol::wants_script_text(outcome.reply().text());
    }
    [[nodiscard]] static bool denies_a_key(const Outcome& outcome) {
        return is_error(outcome) && server_error_word(outcome.reply().text()) == "NOPERM" &&
               outcome.reply().text().find(" key") != std::string::npos;
    }

    [[noreturn]] static void refuse(const Request& request, const std::string& with, const std::string& why,
                                    FencingToken newest) {
        throw FencedOut{"kunci: cannot " + std::string{request.doing} + ' ' +
                            kunci::detail::printable(request.key) + " with " + with + ", since " + why,
                        newest};
    }

    [[nodiscard]] static FencingToken token_of(const std::string& digits) {
        std::uint64_t number = 0;
        std::from_chars(digits.data(), digits.data() + digits.size(), number);
        return FencingToken{number};
    }

    /// Interprets an outcome that is not a regular reply of the script.
    [[nodiscard]] static protocol::Verdict verdict_of(const Outcome& outcome) {
        if (!outcome.has_reply()) return protocol::detail::interpret_fault(outcome.fault());
        protocol::Verdict verdict = is_error(outcome) && !wants_text(outcome)
                                        ? protocol::detail::interpret_any_error(outcome.reply().text())
                                        : protocol::detail::unexpected_reply();
        verdict.in_reply = true;
        verdict.detail = std::string{without_arguments(verdict.detail.str())};
        return verdict;
    }

    std::unique_ptr<Transport> transport_;
    Clock& clock_;
    const Duration operation_timeout_;
    // The time of the last reply. Before the first reply it is max, so that no PING is sent.
    std::atomic<TimePoint> answered_at_{(TimePoint::max)()};
};

}  // namespace kunci::driver
