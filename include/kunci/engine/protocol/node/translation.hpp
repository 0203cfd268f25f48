#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/node/dialect.hpp>
#include <kunci/engine/protocol/node/script_errors.hpp>
#include <kunci/engine/protocol/node/server_facts.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/engine/scripts/holders_script.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>
#include <kunci/errc.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::protocol {

/// Returns the lock script that `command` calls, or null.
[[nodiscard]] inline const scripts::Script* script_of(const Command& command) {
    if (!ServerFacts::is_script(command)) return nullptr;
    const std::string_view name = command[1];
    for (const scripts::Script* script :
         {&scripts::claim, &scripts::refresh, &scripts::release, &scripts::fenced_claim,
          &scripts::next_number, &scripts::queue_up, &scripts::hand_over, &scripts::shared_claim,
          &scripts::shared_refresh, &scripts::shared_release, &scripts::shared_queue_up, &scripts::holders}) {
        if (script->is_named_by(name)) return script;
    }
    return nullptr;
}

/// Returns the call of a lock script as an EVAL that offers no digest, for a server that refuses EVALSHA. Returns any
/// other command unchanged.
[[nodiscard]] inline Command with_script_text(const Command& command) {
    const scripts::Script* script = script_of(command);
    if (script == nullptr) return command;
    const auto arguments = command.arguments();
    Command by_text{"EVAL"};
    by_text.add(script->text).add(arguments[2]);
    by_text.set_grant_test(command.grant_test()).add_key(arguments[3]);
    for (std::size_t i = 4; i < command.size(); ++i) by_text.add(arguments[i]);
    if (command.is_urgent()) by_text.make_urgent();
    annotations_of(by_text) = annotations_of(command);
    annotations_of(by_text).offered_digest = nullptr;
    return by_text;
}

/// Builds the commands that some servers have of their own, in place of the lock scripts.
class OwnCommands {
  public:
    /// REQUIRES: the strings behind `key` and `token` outlive this.
    OwnCommands(std::string_view key, std::string_view token) : key_{key}, token_{token} {}

    /// Whether the reply to `remove` or `replace` says that the key held the token.
    [[nodiscard]] static bool has_matched(const Reply& reply) {
        return reply.integer() == 1 || grants_set(reply);
    }

    /// Deletes the key if it holds the token.
    [[nodiscard]] Command remove(Means means) const {
        KUNCI_ASSERT(means != Means::script && means != Means::cas);
        if (means == Means::set_ifeq) return set_if_equal("released").add("PXAT").add(1);  // in 1970
        const char* name = means == Means::delex ? "DELEX" : means == Means::delifeq ? "DELIFEQ" : "CAD";
        Command command = command_with_replies(name, integer_reply);
        command.add_key(key_);
        if (means == Means::delex) command.add("IFEQ");
        command.add(token_);
        return command;
    }

    /// Sets value and TTL if the key holds the token. Unlike the scripts, it may shorten the TTL.
    [[nodiscard]] Command replace(Means means, std::string_view value, std::string_view ttl_in_ms) const {
        KUNCI_ASSERT(means == Means::set_ifeq || means == Means::cas);
        Command command =
            means == Means::cas
                ? command_with_replies("CAS", integer_reply).add_key(key_).add(token_).add(value)
                : set_if_equal(value);
        command.add("PX").add(ttl_in_ms);
        return command;
    }

    /// Takes the key if it is free, and replies nil then. Otherwise it replies with the key's value.
    [[nodiscard]] Command take(std::string_view ttl_in_ms) const {
        Command command = command_with_replies("SET", {Reply::Kind::nil, Reply::Kind::string});
        command.set_grant_test([](const Reply& reply) { return reply.is(Reply::Kind::nil); });
        return command.add_key(key_).add(token_).add("NX").add("GET").add("PX").add(ttl_in_ms);
    }

  private:
    [[nodiscard]] Command set_if_equal(std::string_view value) const {
        return command_with_replies("SET", status_or_nil).add_key(key_).add(value).add("IFEQ").add(token_);
    }

    std::string_view key_;
    std::string_view token_;
};

/// Gets the work of one lock script done with the commands that a node has and allows, and gives the script's
/// reply. So a `Lease` knows only scripts. The driver sends `command()` and passes its outcome to `is_over`,
/// until that returns true. It uses no clock, thread or socket. Not thread-safe.
///
/// | script    | first choice           | if scripts are refused                                |
/// |-----------|------------------------|-------------------------------------------------------|
/// | `release` | DELEX, DELIFEQ or CAD  | SET IFEQ with an expiry in the past                   |
/// | `refresh` | the script             | SET IFEQ or CAS; also a release that leaves the key   |
/// | `claim`   | the script             | SET NX GET, and SET IFEQ or CAS if the key is ours    |
///
/// Another command follows only one that has changed nothing. So the last outcome says all about the key.
///
/// SET IFEQ and CAS would shorten a longer TTL, and a late copy could do so after the holder has counted on that
/// TTL. They are safe while all commands of a tenure have one ttl: then each one moves the expiry forward.
/// Any other refresh is marked by `CommandAnnotations::needs_script`.
class Translation {
  public:
    /// A command that calls no script is sent as it is. `facts` must outlive this.
    Translation(const Command& original, ServerFacts& facts)
        : original_{original}, facts_{facts}, job_{job_of(original)} {
        if (facts.knows_evalsha()) annotations_of(original_).offered_digest = digest_of_long_text(original);
        static_cast<void>(choose());
    }

    [[nodiscard]] Command command() const {
        if (means_ == Means::script) return facts_.needs_text() ? with_script_text(original_) : original_;
        Command command = own_command();
        if (original_.is_urgent()) command.make_urgent();
        if (original_.grant_test() != nullptr && !takes_) command.set_grant_test(&OwnCommands::has_matched);
        return command;
    }

    /// If it returns true, `outcome` is now that of the original command.
    [[nodiscard]] bool is_over(Outcome& outcome) {
        if (!ServerFacts::is_script(original_)) return true;
        if (!outcome.has_reply()) {
            note(outcome.fault());
            return true;
        }
        if (!is_error(outcome)) {
            dialect().note(means_, true, outcome.origin());
            return means_ == Means::script || translate_reply(outcome);
        }
        const std::string& error = outcome.reply().text();
        if (annotations_of(original_).offered_digest != nullptr &&
            (wants_script_text(error) || may_refuse_evalsha(error))) {
            // A proxy may have sent the text to another server.
            annotations_of(original_).offered_digest = nullptr;
            return false;
        }
        if (means_ != Means::script && error.starts_with("ERR Key should be of string type")) {
            outcome = Outcome{Reply::integer(0), outcome.origin()};
            return true;
        }
        if (is_refusal(error)) return !goes_on_after_refusal(outcome);
        if (may_be_refusal(error)) {
            // As a lost reply, it makes the lease repeat the release and remember that the key may be gone.
            dialect().prefer_scripts();
            outcome =
                Fault::maybe_executed("an unknown error has answered " + std::string{own_command().name()});
        }
        return true;
    }

  private:
    enum class Job { release, release_later, refresh, claim, other };
    // The arguments of EVAL and EVALSHA, for a script with one key.
    enum Argument : std::uint8_t { lua = 1, key = 3, token = 4, ttl = 5 };

    [[nodiscard]] static Job job_of(const Command& command) {
        if (!ServerFacts::is_script(command)) return Job::other;
        const std::string_view script = command[lua];
        if (scripts::release.is_named_by(script))
            return command.size() > ttl ? Job::release_later : Job::release;
        if (scripts::refresh.is_named_by(script) && !annotations_of(command).needs_script)
            return Job::refresh;
        return scripts::claim.is_named_by(script) ? Job::claim : Job::other;
    }

    [[nodiscard]] static const std::string_view* digest_of_long_text(const Command& command) {
        constexpr std::size_t longest_short_text = 4096;
        // Nobody may be left to repeat these. See `LockCommands::recall` and `Lease::note_turn`.
        static_assert(scripts::release.text.size() <= longest_short_text &&
                      scripts::claim.text.size() <= longest_short_text &&
                      scripts::fenced_claim.text.size() <= longest_short_text);
        const scripts::Script* script = script_of(command);
        return script != nullptr && command[lua].size() > longest_short_text ? &script->sha1 : nullptr;
    }

    [[nodiscard]] Dialect& dialect() const { return facts_.dialect(); }

    /// In the order of preference.
    [[nodiscard]] std::span<const Means> candidates() const {
        static constexpr std::array by_command{Means::delex, Means::delifeq, Means::cad, Means::script,
                                               Means::set_ifeq};
        static constexpr std::array by_script{Means::script, Means::delex, Means::delifeq, Means::cad,
                                              Means::set_ifeq};
        static constexpr std::array replacing{Means::script, Means::set_ifeq, Means::cas};
        if (job_ == Job::release) return dialect().deletes_by_command() ? by_command : by_script;
        return std::span{replacing}.first(job_ == Job::other ? 1 : replacing.size());
    }

    /// Returns false if nothing is left to try. The script gets a try even if it was refused before: the user
    /// may have the right by now, and its error is the one to report.
    [[nodiscard]] bool choose() {
        means_ = Means::script;
        for (const Means each : candidates()) {
            if (was_tried(each) || dialect().is_refused(each)) continue;
            means_ = each;
            break;
        }
        // A key is taken only where it can be refreshed.
        takes_ = job_ == Job::claim && means_ != Means::script && dialect().has_worked(means_);
        return !was_tried(means_);
    }

    [[nodiscard]] bool was_tried(Means means) const {
        return (tried_ >> static_cast<unsigned>(means) & 1U) != 0;
    }

    [[nodiscard]] Command own_command() const {
        const auto arguments = original_.arguments();
        const OwnCommands commands{arguments[key], arguments[token]};
        if (job_ == Job::release) return commands.remove(means_);
        if (takes_) return commands.take(arguments[ttl]);
        return commands.replace(means_, job_ == Job::release_later ? "released" : arguments[token],
                                arguments[ttl]);
    }

    /// Some proxies close the connection at a command that they do not know.
    void note(const Fault& fault) const {
        const bool is_lost =
            fault.delivery == Fault::Delivery::maybe_executed && fault.code != Errc::cancelled;
        if (is_lost && means_ != Means::script && !dialect().has_worked(means_)) dialect().prefer_scripts();
    }

    /// Whether the error is known to be about the command itself. Nothing has changed then, and another command
    /// may work.
    [[nodiscard]] bool is_refusal(const std::string& error) const {
        if (means_ == Means::script) return refuses_eval(error);
        const Errc code = interpret_error(error).code;
        return code == Errc::acl_denied || code == Errc::misconfigured || rejects_the_form(error);
    }

    /// Whether an unknown error has answered a delete that has never worked, while the script is left to try.
    /// Proxies have many words for a command that they do not know.
    [[nodiscard]] bool may_be_refusal(const std::string& error) const {
        return job_ == Job::release && means_ != Means::script && !dialect().has_worked(means_) &&
               !dialect().is_refused(Means::script) && interpret_error(error).code == Errc::server_refused;
    }

    [[nodiscard]] bool goes_on_after_refusal(Outcome& outcome) {
        dialect().note(means_, false, outcome.origin());
        tried_ |= 1U << static_cast<unsigned>(means_);
        if (means_ == Means::script) refusal_ = without_arguments(outcome.reply().text());
        if (choose()) return true;
        if (job_ != Job::other) dialect().forget();  // nothing works, so any new right must be noticed
        outcome = Outcome{Reply::error(refusal_ + hint()), outcome.origin()};
        return false;
    }

    [[nodiscard]] const char* hint() const {
        if (annotations_of(original_).needs_script)
            return " (without scripts, a refresh must repeat the ttl of the acquire that made this "
                   "LockToken)";
        if (scripts::shared_claim.is_named_by(original_[lua])) return " (shared locks need scripts)";
        return scripts::fenced_claim.is_named_by(original_[lua]) ? fencing_needs_scripts : "";
    }

    /// Returns false if the claim needs another command.
    [[nodiscard]] bool translate_reply(Outcome& outcome) {
        const bool has_matched = OwnCommands::has_matched(outcome.reply());
        std::optional<Reply> reply;
        if (job_ == Job::claim) {
            reply = takes_ ? after_take(outcome.reply()) : after_replace(has_matched);
        } else if (job_ == Job::refresh) {
            reply = Reply::integer(has_matched ? 0 : no_key);
        } else {
            reply = Reply::integer(has_matched ? 1 : 0);
        }
        if (!reply) return false;
        outcome = Outcome{*std::move(reply), outcome.origin(), outcome.restart_grace()};
        return true;
    }

    [[nodiscard]] std::optional<Reply> after_take(const Reply& owner) {
        takes_ = false;
        has_taken_ = true;
        if (owner.is(Reply::Kind::nil)) return reply_of_claim(1, no_key);
        if (owner.text() == original_[token]) return std::nullopt;
        return Reply::array({Reply::integer(0), Reply::integer(unknown_ttl),
                             Reply::integer(scripts::holder_digest(owner.text()))});
    }

    [[nodiscard]] std::optional<Reply> after_replace(bool has_matched) {
        if (has_matched) return reply_of_claim(1, 0);
        takes_ = !has_taken_;
        return takes_ ? std::nullopt : std::optional{reply_of_claim(0, unknown_ttl)};
    }

    static constexpr std::int64_t unknown_ttl = -1;
    [[nodiscard]] static Reply reply_of_claim(std::int64_t is_ours, std::int64_t left) {
        return Reply::array({Reply::integer(is_ours), Reply::integer(left)});
    }

    Command original_;
    ServerFacts& facts_;
    const Job job_;
    Means means_ = Means::script;
    unsigned tried_ = 0;      // a bit for each of the means that was refused
    bool takes_ = false;      // the next command is SET NX GET
    bool has_taken_ = false;  // that command was answered
    std::string refusal_;     // of the script
};

}  // namespace kunci::detail::protocol
