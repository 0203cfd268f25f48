// `kunci break` for several keys, a prefix or a label: shows the locks, asks once, and breaks them in one notice period.

#include <kunci/adapters/admin/impl/own_keys.hpp>
#include <kunci/adapters/admin/impl/readings.hpp>
#include <kunci/admin.hpp>

#include "../answers.hpp"
#include "../lock_state.hpp"
#include "../lock_table.hpp"
#include "../lock_text.hpp"
#include "../messages.hpp"
#include "../options.hpp"
#include "../patience.hpp"
#include "../progress.hpp"
#include "../server_set.hpp"
#include "../table.hpp"
#include "../terminal_width.hpp"
#include "dialogue.hpp"

#include <algorithm>
#include <cstddef>
#include <format>
#include <iostream>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

namespace {

/// What has become of one lock.
struct Fate {
    const char* name;   ///< For --json.
    const char* words;  ///< For people.
    int exit_code;
};

namespace fate {
constexpr Fate selected{"selected", "not broken", 0};
constexpr Fate broken{"broken", "broken", 0};
constexpr Fate was_free{"was_free", "free already", 0};
constexpr Fate changed_hands{"changed_hands", "not broken: it has changed hands in the meantime",
                             exit_code::failure};
constexpr Fate being_broken{"being_broken", words_of_earlier_break, exit_code::failure};
constexpr Fate spared{"spared", "spared: it is no lock of kunci, or a record of a job, which is broken alone",
                      0};
constexpr Fate other_holder{"other_holder", "not broken: no holder has such a label", exit_code::failure};
constexpr Fate unknown{"unknown", "it may be broken or not", exit_code::trouble};
}  // namespace fate

struct Entry {
    LockState lock;
    const Fate* fate;
    std::string error = {};
};

[[nodiscard]] bool is_by_label(const BreakOptions& options) {
    return options.selection.label || options.selection.label_prefix;
}

[[nodiscard]] SelectedLocks select_locks(const ServerSet& servers, const BreakOptions& options) {
    LockSelection selection = options.selection;
    for (std::string& name : selection.names) {
        if (without_prefix(name, servers.key_prefix())) name = look_up(servers, {name}).front().key;
    }
    ProgressLine line;
    selection.on_progress = [&line](std::size_t keys, std::size_t locks) { line.show_search(keys, locks); };
    // A search throws for silence. A lock that is named only becomes unknown.
    const auto has_failed_for_silence = [&servers](const SelectedLocks& found) {
        const auto unread = std::ranges::find_if(
            found.locks, [&](const LockStatus& each) { return servers.lack_quorum(each.errors); });
        return unread != found.locks.end() && is_silence(reason_among(unread->errors, servers.size()));
    };
    return Patience{options.servers.patience}.reread([&] { return servers.admin().select(selection); },
                                                     has_failed_for_silence);
}

/// A long notice replaces the label of a lock. So a break by label that is repeated no longer finds its locks.
void name_locks_being_broken(const ServerSet& servers, BreakOptions options) {
    options.selection.label = detail::admin::long_notice_label;
    options.selection.label_prefix.reset();
    std::vector<std::string> keys;
    for (const LockStatus& each : select_locks(servers, options).locks) keys.push_back(each.key);
    if (keys.empty()) return;
    say(
        std::format("the notice of an earlier break is still running for {}: {}; "
                    "--label '{}' --notice 0 frees all such locks",
                    counted(keys.size(), "lock"), first_few(keys), *options.selection.label));
}

/// Says that a selection has found nothing, and why it may not mean what the user thinks.
void explain_empty_selection(const ServerSet& servers, const BreakOptions& options) {
    const LockSelection& selection = options.selection;
    const std::string& key_prefix = servers.key_prefix();
    say("no lock matches under the key prefix \"" + key_prefix + '"');
    const std::string prefix = selection.prefix.value_or("");
    if (prefix.find_first_of("*?") != std::string::npos) say("--prefix is text, not a pattern");
    if (!key_prefix.empty() && prefix.starts_with(key_prefix))
        say("--prefix follows the key prefix, so leave out " + key_prefix);
    if (selection.label) say("--label must be the whole label; --label-prefix takes its beginning");
    if (is_by_label(options)) name_locks_being_broken(servers, options);
}

[[nodiscard]] const Fate& fate_of_spared(const LockStatus& lock, const BreakOptions& options) {
    if (lock.is_free()) return fate::was_free;
    return is_by_label(options) && !options.selection.names.empty() ? fate::other_holder : fate::spared;
}

[[nodiscard]] const Fate& fate_of(const BreakReport& report, const LockStatus& seen) {
    if (!report.result) return fate::unknown;
    switch (report.result->outcome) {
        case BreakResult::Outcome::broken:
            return fate::broken;
        case BreakResult::Outcome::was_free:
            return fate::was_free;
        case BreakResult::Outcome::not_a_lock:
            return fate::spared;
        case BreakResult::Outcome::changed_hands:
            break;
    }
    return is_being_broken(seen) ? fate::being_broken : fate::changed_hands;
}

/// Returns, for example, "2 of 5" for a shared lock.
[[nodiscard]] std::string permits_in_words(const LockState& lock) {
    if (!lock.is_shared()) return Table::none;
    const std::size_t taken = lock.holders->count + lock.holders->reserved + lock.holders->kept;
    return std::to_string(lock.tenure.size() / detail::admin::digits_of_entry) + " of " +
           std::to_string(taken);
}

/// `selected`: the first so many of `entries`.
[[nodiscard]] std::string describe_selection(const std::vector<Entry>& entries, std::size_t selected,
                                             LineWidth limit) {
    std::vector<Row> rows{{"KEY", "HOLDER", "TIME LEFT", "STATE", "PERMITS TO BREAK"}};
    bool has_shared_lock = false;
    for (std::size_t i = 0; i < selected; ++i) {
        const LockRow row{entries[i].lock};
        rows.push_back(
            {row.key(), row.holder(), row.time_left(), row.state(), permits_in_words(entries[i].lock)});
        has_shared_lock |= entries[i].lock.is_shared();
    }
    Table table{std::move(rows)};
    if (!has_shared_lock) table.remove_column("PERMITS TO BREAK");
    return selected > 0 ? table.text(limit) : "";
}

/// Returns a line for each lock with an unusual fate. Many keys of another program make only one line.
[[nodiscard]] std::string describe_exceptions(std::span<const Entry> entries, const BreakOptions& options) {
    std::string text;
    std::vector<std::string> spared;
    for (const Entry& each : entries) {
        if (each.fate == &fate::spared && options.selection.names.empty()) {
            spared.push_back(printable(each.lock.key));
        } else if (each.fate != &fate::broken && each.fate != &fate::selected) {
            text += printable(each.lock.key) + ": " + each.fate->words + '\n';
        }
    }
    if (spared.empty()) return text;
    return text + std::format("spared {} of other programs or of --once-per: {}\n",
                              counted(spared.size(), "key"), first_few(spared));
}

void print_json(const std::vector<Entry>& entries, const BreakOptions& options) {
    Json locks = Json::array();
    for (const Entry& each : entries) {
        Json fields = json_of(each.lock);
        fields["result"] = each.fate->name;
        fields["broken"] = each.fate == &fate::broken;
        if (!each.error.empty()) fields["error"] = each.error;
        locks.push_back(std::move(fields));
    }
    print({{"locks", std::move(locks)}, {"dry_run", options.dry_run}});
}

/// Sets the fates of the first of `entries`, which are those of `locks`.
void break_selected(const ServerSet& servers, const std::vector<LockStatus>& locks,
                    std::vector<Entry>& entries, const BreakOptions& options) {
    const std::vector<BreakReport> reports = with_progress(
        options, [&](const kunci::BreakOptions& how) { return servers.admin().break_locks(locks, how); });
    for (std::size_t i = 0; i < reports.size(); ++i) {
        entries[i].fate = &fate_of(reports[i], locks[i]);
        if (reports[i].error) entries[i].error = text_of(*reports[i].error);
    }
    const auto failed = std::ranges::find(entries, &fate::unknown, &Entry::fate);
    if (failed != entries.end()) say(failed->error);
}

[[nodiscard]] int exit_code_of(const std::vector<Entry>& entries, const ServerSet& servers,
                               const BreakOptions& options) {
    int code = 0;
    for (const Entry& each : entries) {
        const bool was_wanted = each.fate == &fate::spared && !options.selection.names.empty();
        const bool is_unread = each.fate == &fate::selected && servers.lack_quorum(each.lock.errors);
        code = std::max({code, each.fate->exit_code, was_wanted ? exit_code::failure : 0,
                         is_unread ? exit_code::trouble : 0});
    }
    return code;
}

}  // namespace

int break_many(const BreakOptions& options) {
    const ServerSet servers{options.servers};
    const SelectedLocks found = select_locks(servers, options);
    const std::size_t count = found.locks.size();
    std::vector<Entry> entries;
    std::string errors;
    for (const LockStatus& each : found.locks) entries.push_back({{each, servers.size()}, &fate::selected});
    for (const LockStatus& each : found.spared)
        entries.push_back({{each, servers.size()}, &fate_of_spared(each, options)});
    for (const Entry& each : entries) {
        warn_of_pattern(each.lock, "break");
        for (const Error& error : each.lock.errors) add_error(errors, error);
    }
    if (!errors.empty()) say(errors);
    if (is_shown_first(options)) {
        (options.json ? std::cerr : std::cout) << describe_selection(entries, count, width_of_stdout())
                                               << describe_exceptions(entries, options) << std::flush;
    }
    const std::string locks_at = counted(count, "lock") + " at " + servers.addresses_in_words();
    if (count == 0) explain_empty_selection(servers, options);
    if (std::ranges::any_of(found.locks, may_hit_guard)) warn_of_live_holders(options);
    const bool wants_break = count > 0 && !options.dry_run;
    const bool is_declined = wants_break && !is_confirmed("Break " + locks_at + '?', options);
    if (wants_break && !is_declined) break_selected(servers, found.locks, entries, options);

    if (options.json) {
        print_json(entries, options);
    } else if (options.dry_run) {
        std::cout << "would break " << locks_at << '\n';
    } else {
        const auto broken = std::ranges::count(entries, &fate::broken, &Entry::fate);
        std::cout << describe_exceptions(std::span{entries}.first(count), options) << "broke " << broken
                  << " of " << locks_at << '\n';
    }
    return is_declined ? exit_code::failure : exit_code_of(entries, servers, options);
}

}  // namespace kunci::command
