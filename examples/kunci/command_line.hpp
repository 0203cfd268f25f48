#pragma once

// The parts of command-line parsing that CLI11 does not cover.

#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/adapters/hiredis/url_list.hpp>
#include <kunci/adapters/hiredis/url_text.hpp>
#include <kunci/detail/saved_text.hpp>
#include <kunci/parse_time.hpp>

#include "environment.hpp"
#include "messages.hpp"
#include "typed_words.hpp"
#include "url_text.hpp"

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <map>
#include <numeric>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::command {

/// What follows the name of an option.
enum class Takes { nothing, value, time };
/// The options of each subcommand, by their names with dashes.
using Grammar = std::map<std::string, std::map<std::string, Takes>>;

/// Returns how many letters must be added, removed, replaced or swapped to turn `from` into `to`.
[[nodiscard]] inline std::size_t edit_distance(std::string_view from, std::string_view to) {
    std::vector<std::size_t> row(to.size() + 1);
    std::iota(row.begin(), row.end(), 0);
    std::vector<std::size_t> last = row;
    for (std::size_t i = 1; i <= from.size(); ++i) {
        const std::vector<std::size_t> before_last = std::exchange(last, row);
        row[0] = i;
        for (std::size_t j = 1; j <= to.size(); ++j) {
            row[j] =
                (std::min)({last[j] + 1, row[j - 1] + 1, last[j - 1] + (from[i - 1] == to[j - 1] ? 0 : 1)});
            const bool is_swapped = i > 1 && j > 1 && from[i - 1] == to[j - 2] && from[i - 2] == to[j - 1];
            if (is_swapped) row[j] = (std::min)(row[j], before_last[j - 2] + 1);
        }
    }
    return row.back();
}

/// Returns the key of `known` that `word` is most likely a typo or a beginning of. Empty if none is close.
template <typename Map>
[[nodiscard]] std::string closest(std::string_view word, const Map& known) {
    std::string best;
    std::size_t least = word.size() <= 5 ? 2 : 3;
    if (word.size() < 3) return best;
    for (const auto& [name, unused] : known) {
        const std::size_t distance = name.starts_with(word) ? 1 : edit_distance(word, name);
        if (distance >= least) continue;
        least = distance;
        best = name;
    }
    return best;
}

/// A command line, brought into the order that CLI11 expects, with each key and value `encoded`.
///
/// Options may stand before the subcommand. A time may have its unit in a word of its own. The command of
/// `kunci run` begins behind "--", or else at the first word after the key that is not an option.
class CommandLine {
  public:
    /// `words` are the arguments without the program's name. Throws `std::invalid_argument` for an unknown
    /// subcommand or option, and for an option without its value.
    CommandLine(Words words, const Grammar& grammar) : grammar_{grammar}, rest_{std::move(words)} {
        while (next_is_option()) take_option();
        if (rest_.empty()) {
            check_without_subcommand();
        } else {
            take_subcommand();
            take_arguments();
        }
    }

    /// The words that are meant for kunci itself. The subcommand comes first.
    [[nodiscard]] const Words& own() const { return own_; }
    /// The command of `kunci run`, exactly as it was given.
    [[nodiscard]] const Words& command() const { return rest_; }

  private:
    std::string take() {
        std::string word = std::move(rest_.front());
        rest_.erase(rest_.begin());
        return word;
    }

    /// As for CLI11, "-" and negative numbers are not options.
    [[nodiscard]] bool next_is_option() const {
        if (rest_.empty() || rest_.front().size() < 2 || rest_.front() == "--") return false;
        return rest_.front()[0] == '-' && (rest_.front()[1] < '0' || rest_.front()[1] > '9');
    }

    void take_option() {
        const std::string word = take();
        const std::string name = options_.emplace_back(word.substr(0, word.find('=')));
        const std::optional<Takes> takes = what_follows(name);
        const std::optional<std::string> attached =
            word != name ? std::optional{word.substr(name.size() + 1)} : std::nullopt;
        if (!takes) return own_.push_back(name);  // `check_options` knows which subcommand lacks it
        if (takes == Takes::nothing) {
            if (!attached && !rest_.empty() && is_word_for_truth(rest_.front())) note_doubt(name);
            return own_.push_back(attached ? name + '=' + truth_in(*attached, name) : name);
        }
        std::string value = attached ? *attached : take_value_of(name);
        if (name == "--redis") reject_unquoted_list();
        while (takes == Takes::time && continues_time(value)) value += ' ' + take();
        own_.insert(own_.end(), {name, encoded(value)});
        if (rest_.empty()) return;
        if (takes == Takes::time ? is_time(value + ' ' + rest_.front())
                                 : name == "--redis" && has_redis_scheme(rest_.front()))
            note_doubt(name);
    }

    /// The next word may be meant for `option`, as in "--yes false" or "--notice 1m 30s". It must not become one of several
    /// keys to break.
    void note_doubt(const std::string& option) {
        doubt_ = in_quotes(rest_.front()) + " may be a key, or belong to " + option + "; write " + option +
                 "=\"VALUE\", or put the keys behind --";
    }

    [[nodiscard]] static bool is_time(const std::string& text) {
        return detail::TimeParser{text}.parse().has_value();
    }

    /// Locks are often named by numbers, so "1" and "0" do not count.
    [[nodiscard]] static bool is_word_for_truth(const std::string& word) {
        return word.size() > 1 && truth_of(word).has_value();
    }

    [[nodiscard]] static std::optional<bool> truth_of(const std::string& word) {
        if (detail::is_among(word, " true t yes y on enable 1 ")) return true;
        if (detail::is_among(word, " false f no n off disable 0 ")) return false;
        return std::nullopt;
    }

    /// An unset variable without quotes leaves no word, and the next option must not take its place.
    [[nodiscard]] std::string take_value_of(const std::string& option) {
        if (rest_.empty() || rest_.front() == "--") throw std::invalid_argument(option + " needs a value");
        const std::string next = rest_.front().substr(0, rest_.front().find('='));
        if (what_follows(next))
            throw std::invalid_argument(option + " needs a value, but the option " + next +
                                        " follows; if that is the value, write " + option + "=VALUE");
        return take();
    }

    /// Returns "true" or "false" for the value of a flag, as in --shared=no. An empty value must not switch it on.
    [[nodiscard]] static std::string truth_in(const std::string& value, const std::string& flag) {
        if (const std::optional<bool> truth = truth_of(value); truth && flag.starts_with("--"))
            return *truth ? "true" : "false";
        throw std::invalid_argument(flag + " takes no value" +
                                    (flag.starts_with("--") ? " but true or false" : "") + ", and not " +
                                    in_quotes(value));
    }

    /// The second URL would become the key, and its password would be shown and stored. One further URL is no proof of
    /// a list: a job may be named after its server.
    void reject_unquoted_list() const {
        if (rest_.size() >= 2 && has_redis_scheme(rest_[0]) && has_redis_scheme(rest_[1]))
            throw std::invalid_argument("--redis takes a list as one argument: --redis \"URL URL URL\"");
    }

    /// True if the next word belongs to `time`, as in "90 s" or "1h 30m". After a time that is complete, the
    /// word may as well be the key or the command.
    [[nodiscard]] bool continues_time(const std::string& time) const {
        if (rest_.empty() || detail::unquoted(time).empty() || !is_time(time + ' ' + rest_.front()))
            return false;
        const auto begins_job = [](const std::string& word) {
            return word == "--" || word == "-c" || word.substr(0, word.find('=')) == "--command";
        };
        const bool has_job =
            std::ranges::any_of(options_, begins_job) || std::ranges::any_of(rest_, begins_job);
        return !is_time(time) || (keys_ > 0 && has_job);
    }

    /// Returns nothing for an unknown option. The subcommand may not be known yet, so an option takes the same in every
    /// subcommand that has it.
    [[nodiscard]] std::optional<Takes> what_follows(const std::string& option) const {
        for (const auto& [name, options] : grammar_) {
            if (const auto known = options.find(option); known != options.end()) return known->second;
        }
        return is_about_kunci(option) ? std::optional{Takes::nothing} : std::nullopt;
    }

    void take_subcommand() {
        subcommand_ = take();
        if (subcommand_ == "help") {
            own_.emplace_back("--help");
            if (rest_.empty()) return;
            subcommand_ = take();
        }
        if (!grammar_.contains(subcommand_)) {
            check_options();  // the word may be the value of a misspelt option
            refuse("unknown subcommand " + in_quotes(subcommand_), subcommand_meant(), "kunci");
        }
        own_.insert(own_.begin(), subcommand_);
    }

    [[nodiscard]] std::string subcommand_meant() const {
        if (subcommand_ == "list" || subcommand_ == "ls") return "status";
        const Words names_for_break{"unlock", "clear", "delete", "del", "rm", "remove", "reset", "purge"};
        return std::ranges::count(names_for_break, subcommand_) > 0 ? "break"
                                                                    : closest(subcommand_, grammar_);
    }

    void take_arguments() {
        const bool has_command = subcommand_ == "run";
        while (!rest_.empty() && rest_.front() != "--") {
            if (next_is_option()) {
                take_option();
            } else if (!has_command || keys_ == 0) {
                take_key();
            } else {
                break;
            }
        }
        check_options();
        if (!rest_.empty() && rest_.front() == "--") take();
        while (!has_command && !rest_.empty()) take_key();
        if (subcommand_ == "break" && keys_ > 1 && !doubt_.empty()) throw std::invalid_argument(doubt_);
    }

    void take_key() {
        own_.push_back(encoded(take()));
        ++keys_;
    }

    void check_without_subcommand() const {
        check_options();
        if (std::ranges::any_of(options_, is_about_kunci)) return;
        std::string names;
        for (const auto& [name, unused] : grammar_) names += (names.empty() ? "" : ", ") + name;
        refuse("a subcommand is required: " + names, "", "kunci");
    }

    [[nodiscard]] static bool is_about_kunci(const std::string& option) {
        return option == "-h" || option == "--help" || option == "--version";
    }

    /// Without a valid subcommand, the options of all subcommands are accepted.
    void check_options() const {
        const bool has_subcommand = grammar_.contains(subcommand_);
        std::map<std::string, Takes> known;
        for (const auto& [name, options] : grammar_) {
            if (name == subcommand_ || !has_subcommand) known.insert(options.begin(), options.end());
        }
        for (const std::string& option : options_) {
            if (known.contains(option) || is_about_kunci(option)) continue;
            const std::string guess = meant_by(option, known);
            if (!has_subcommand) refuse("unknown option " + without_passwords(option), guess, "kunci");
            refuse(subcommand_ + " does not know the option " + without_passwords(option), guess,
                   "kunci " + subcommand_);
        }
    }

    /// Returns the known option that is most likely meant by an unknown one, or an empty string.
    [[nodiscard]] static std::string meant_by(const std::string& option,
                                              const std::map<std::string, Takes>& known) {
        // flock(1) has these three names for it, and also takes "-w5".
        const bool is_wait_of_flock = option.starts_with("-w") || option == "--wait" || option == "--timeout";
        return is_wait_of_flock && known.contains("--wait-timeout") ? "--wait-timeout"
                                                                    : closest(option, known);
    }

    [[noreturn]] static void refuse(const std::string& what, const std::string& guess,
                                    const std::string& help) {
        throw std::invalid_argument(
            what + (guess.empty() ? "; see " + help + " --help" : "; did you mean " + guess + '?'));
    }

    const Grammar& grammar_;
    Words rest_;  // not yet taken; in the end, the command
    Words own_;
    Words options_;  // the names of the options in own_
    std::string subcommand_;
    std::size_t keys_ = 0;
    std::string doubt_;  // see `note_doubt`
};

/// Returns what kunci.bash offers, one word on each line: the options of a subcommand, or else the subcommands.
[[nodiscard]] inline std::string words_to_complete(const std::string& subcommand, const Grammar& grammar) {
    std::string lines;
    if (const auto found = grammar.find(subcommand); found != grammar.end()) {
        for (const auto& [name, unused] : found->second) lines += name.starts_with("--") ? name + '\n' : "";
    } else {
        for (const auto& [name, unused] : grammar) lines += name + '\n';
    }
    return lines;
}

/// Returns the command that runs `line` in the shell that flock(1) and cron(8) would take.
[[nodiscard]] inline Words in_shell(const std::string& line) {
    const std::string shell = variable("SHELL");
    return {shell.empty() ? "/bin/sh" : shell, "-c", line};
}

/// Returns the URLs in the values of --redis. A value that is one URL as a whole stays so, because its password or
/// path may have a space. Throws `std::invalid_argument` for an invalid or empty value.
[[nodiscard]] inline Words urls_in(const Words& values) {
    Words urls;
    for (const std::string& value : values) {
        try {
            static_cast<void>(parse_redis_url(value));
            urls.push_back(value);
        } catch (const std::invalid_argument&) {
            const Words list = split_redis_urls(value);
            if (list.empty()) throw;
            urls.insert(urls.end(), list.begin(), list.end());
        }
    }
    return urls;
}

/// Overwrites URL passwords and the lock token in the command line, which every user of the machine can read.
/// Forked children inherit the overwritten command line.
inline void hide_secrets(std::span<char*> arguments, std::string_view token) {
    for (char* argument : arguments) {
        const std::span<char> text{argument, std::strlen(argument)};
        hide_password(text);
        if (!token.empty() && std::string_view{argument}.ends_with(token))
            std::ranges::fill(text.last(token.size()), 'x');
    }
}

}  // namespace kunci::command
