#pragma once

// The check of `kunci doctor` that tries each command that kunci needs.

#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/errc.hpp>

#include "examined_server.hpp"
#include "findings.hpp"
#include "script_refusals.hpp"

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

/// Distinguishes commands that the user may not run (the finding "rights") from commands that the server
/// lacks (the finding "commands").
class RightsCheck {
  public:
    explicit RightsCheck(ExaminedServer& examined) : examined_{examined} {}

    [[nodiscard]] Findings run(bool is_replica) {
        const std::string_view lock = examined_.lock_key();
        const std::string_view counter = examined_.counter_key();
        probe("+set", locks_, {"SET", lock, "probe", "NX", "PX", "10000"});
        probe("+get", locks_, {"GET", lock});
        probe("+pttl", locks_, {"PTTL", lock});
        probe("+pexpire", locks_, {"PEXPIRE", lock, "10000"});
        probe("+del", locks_, {"DEL", lock});
        note("+eval", "", "EVAL", run_empty_script(examined_));
        // Only scripts need TIME, so a proxy may lack it.
        if (is_error(examined_.ask({"TIME"}), "NOPERM")) refused_.insert("+time");
        probe("+get", fences_, {"GET", counter});
        probe("+set", fences_, {"SET", counter, "0", "PX", "10000"});
        probe("+del", fences_, {"DEL", counter});
        // A replica refuses WAIT, whatever the rights are.
        if (examined_.options().connection.acknowledged_by > 0 && !is_replica)
            probe("+wait", "", {"WAIT", "0", "1"});
        if (examined_.is_cluster_master()) probe_cluster();
        // EVALSHA is optional: it only saves bytes. It is reported as missing only together with EVAL.
        if (refused_.contains("+eval") && is_error(examined_.ask({"EVALSHA", "none", "0"}), "NOPERM")) {
            refused_.insert("+evalsha");
        }
        return findings();
    }

    /// Tries only the commands that a cluster adds. Returns nothing if they work.
    [[nodiscard]] std::optional<Finding> run_for_cluster() {
        unproven_.clear();
        probe_cluster();
        const Finding first = findings().front();
        return first.grade == Grade::ok ? std::nullopt : std::optional{first};
    }

  private:
    void probe_cluster() {
        probe("+cluster|slots", "", {"CLUSTER", "SLOTS"});
        probe("+asking", "", {"ASKING"});
    }

    /// Tries one command. `keys` is the ACL key pattern that the command needs, or empty if it has no key.
    void probe(const std::string& right, const std::string& keys,
               const std::vector<std::string_view>& command) {
        note(right, keys, command.front(), examined_.ask(command));
    }

    void note(const std::string& right, const std::string& keys, std::string_view name, const Reply& reply) {
        if (is_error(reply, "NOPERM")) {
            const bool is_about_keys = !keys.empty() && !reply.text().contains("to run the");
            refused_.insert(is_about_keys ? keys : right);
            return;
        }
        unproven_.erase(keys);
        if (!says_command_is_absent(reply)) return;
        if (absent_.empty()) first_words_ = without_arguments(reply.text());
        absent_.emplace(name);
    }

    /// Servers phrase "unknown command" in many ways. So every error counts as that, except the errors that
    /// report a state of the server.
    [[nodiscard]] static bool says_command_is_absent(const Reply& reply) {
        return reply.is(Reply::Kind::error) && !not_executed_error(server_error_word(reply.text())) &&
               !kunci::detail::has_phrase_for(Errc::out_of_memory, reply.text());
    }

    [[nodiscard]] Findings findings() {
        Findings all;
        if (!absent_.empty()) {
            all.push_back({Grade::bad, "commands", "missing:" + listed(absent_) + " (" + first_words_ + ')',
                           advice_on_absent_commands()});
        }
        refused_.merge(unproven_);
        if (!refused_.empty()) {
            const std::string rights = listed(refused_);
            all.push_back({Grade::bad, "rights", "missing:" + rights, grant(examined_.url().user, rights)});
        }
        if (all.empty()) all.push_back({Grade::ok, "rights", "all that locks and fencing tokens need"});
        return all;
    }

    [[nodiscard]] std::string advice_on_absent_commands() const {
        if (absent_.contains("SET"))
            return "point the URL at a server that keeps data, which a sentinel does not";
        if (absent_.contains("EVAL")) {
            return "this server needs Lua scripts to refresh and release locks: "
                   "switch them on, or use Valkey 8.1, Redis 8.4 or later";
        }
        if (absent_.contains("WAIT")) return "do without --acknowledged-by, or use another server";
        return "take back rename-command, or use another server";
    }

    [[nodiscard]] static std::string listed(const std::set<std::string>& words) {
        std::string text;
        for (const std::string& word : words) text += ' ' + word;
        return text;
    }

    ExaminedServer& examined_;
    const std::string locks_ = '~' + examined_.options().client.key_prefix + '*';
    const std::string fences_ = "~fence*";
    std::set<std::string> unproven_{locks_, fences_};  // key patterns that no probe has been able to use yet
    std::set<std::string> refused_;
    std::set<std::string> absent_;
    std::string first_words_;  // the server's error for the first absent command
};

}  // namespace kunci::command
