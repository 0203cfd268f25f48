#pragma once

#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "../cluster_survey.hpp"
#include "../copies.hpp"
#include "../history.hpp"
#include "../last_runs.hpp"
#include "../messages.hpp"
#include "../options.hpp"
#include "../server_set.hpp"
#include "../servers.hpp"
#include "../url_text.hpp"
#include "../window_keys.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <iterator>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

/// Finds the names of the locks that exist, and of the jobs that have a last run. It uses SCAN, which does not block
/// the server as KEYS would.
class KeyScan {
  public:
    struct Result {
        std::vector<std::string> keys = {};  ///< Of both kinds. Sorted, and without the prefix.
        bool is_cut_off = false;             ///< There are more locks than the limit.
        bool jobs_are_cut_off = false;       ///< There are more jobs than the limit.
        std::size_t servers_read = 0;
        std::string errors = {};
    };

    KeyScan(ServerSet& servers, const StatusOptions& options) : servers_{servers}, options_{options} {}

    /// Shows a progress line on a terminal if it takes long.
    [[nodiscard]] Result run() {
        Result result;
        for (std::size_t server = 0; server < servers_.size(); ++server) {
            const RedisUrl url = parse_redis_url(options_.servers.urls[server]);
            const auto scan_server = [&] {
                scan(servers_[server]);
                if (servers_.size() == 1) require_all_slots();
            };
            if (url.is_cluster() ? scan_cluster(url) : succeeds(scan_server)) ++result.servers_read;
        }
        result.errors = errors_;
        if (shows_progress_) show_progress("");
        result.is_cut_off = keys_.size() > options_.limit;
        result.jobs_are_cut_off = jobs_.size() > options_.limit;
        const auto end_of_first = [this](const std::set<std::string>& names) {
            return std::next(names.begin(),
                             static_cast<std::ptrdiff_t>((std::min)(names.size(), options_.limit)));
        };
        std::set_union(keys_.cbegin(), end_of_first(keys_), jobs_.cbegin(), end_of_first(jobs_),
                       std::back_inserter(result.keys));
        return result;
    }

  private:
    static constexpr std::size_t per_command = 1000;

    /// Calls `step`. If that throws an `Error`, notes it and returns false.
    [[nodiscard]] bool succeeds(const auto& step) {
        try {
            step();
            return true;
        } catch (const Error& error) {
            add_error(errors_, error);
            return false;
        }
    }

    /// SCAN finds only the keys of one node, so each master is asked. Returns true if all have answered.
    [[nodiscard]] bool scan_cluster(const RedisUrl& url) {
        const ClusterSurvey survey{url, options_.servers};
        const std::vector<std::string> omissions = survey.omissions();
        for (const std::string& each : omissions) errors_ += (errors_.empty() ? "" : "; ") + each;
        bool is_whole = omissions.empty();
        for (const HostAndPort& each : survey.masters()) {
            HiredisConnection master =
                connect(direct_url(dialled(each, options_.servers), url), options_.servers);
            if (!succeeds([&] { scan(master); })) is_whole = false;
        }
        return is_whole;
    }

    /// Throws if the server is one node of a cluster, because its list would lack the locks of the others.
    /// Reading a few keys takes no further rights, and passes behind a proxy that hides the cluster.
    void require_all_slots() {
        std::vector<std::string> keys;
        for (const char name : std::string_view{"abcdefgh"}) keys.push_back(servers_.key_prefix() + name);
        for (const Copies& each : read_copies(servers_, keys, {})) {
            if (!each.errors.empty() && each.errors.front().code() == Errc::wrong_node)
                throw Error{each.errors.front()};
        }
    }

    void scan(HiredisConnection& server) {
        const std::string pattern = literally(servers_.key_prefix()) + '*';
        const std::string count = std::to_string(per_command);
        for (std::string cursor = "0"; keys_.size() <= options_.limit;) {
            const Reply reply = ask(server, options_.servers.client.operation_timeout,
                                    {"SCAN", cursor, "MATCH", pattern, "COUNT", count});
            check(server, reply);
            if (reply.elements().size() != 2 || reply.elements()[0].text().empty())
                throw Error{Errc::bad_reply,
                            "redis at " + server.address() + ": the answer to SCAN is not understood"};
            for (const Reply& key : reply.elements()[1].elements()) add(key.text());
            cursor = reply.elements()[0].text();
            if (cursor == "0") return;
            report_progress();
        }
    }

    void add(const std::string& key) {
        const std::string& prefix = servers_.key_prefix();
        if (key.size() <= prefix.size()) return;
        const std::string name = key.substr(prefix.size());
        if (!is_bookkeeping(key)) {
            keys_.insert(name);
        } else if (name.ends_with(last_runs_suffix) && name != last_runs_suffix &&
                   jobs_.size() <= options_.limit) {
            jobs_.insert(name.substr(0, name.size() - last_runs_suffix.size()));
        }
    }

    /// True for the keys that kunci keeps beside locks. An empty key prefix matches all of them.
    [[nodiscard]] static bool is_bookkeeping(std::string_view key) {
        const auto is_companion = [key](std::string_view prefix) {
            return key.starts_with(prefix) && key.find_first_of("{:", prefix.size()) == prefix.size();
        };
        constexpr std::array<std::string_view, 7> prefixes{
            "fence:",   "fenced:",        "fenced-value:", history_prefix,
            "waiters:", "waiters-order:", "waiters-alive:"};
        return key.ends_with(last_runs_suffix) || is_window_key(key) ||
               std::ranges::any_of(prefixes, is_companion);
    }

    /// Escapes the characters that a glob pattern would interpret.
    [[nodiscard]] static std::string literally(std::string_view text) {
        std::string pattern;
        for (const char each : text) {
            if (std::string_view{"*?[]\\"}.find(each) != std::string_view::npos) pattern += '\\';
            pattern += each;
        }
        return pattern;
    }

    void report_progress() {
        searched_ += per_command;
        if (SteadyClock::now() < next_report_ || !is_watched()) return;
        next_report_ = SteadyClock::now() + report_interval;
        shows_progress_ = true;
        show_progress("searched about " + std::to_string(searched_) + " keys, found " +
                      std::to_string(keys_.size()) + " locks");
    }

    static constexpr std::chrono::milliseconds report_interval{200};

    ServerSet& servers_;
    const StatusOptions& options_;
    std::set<std::string> keys_;
    std::set<std::string> jobs_;
    std::string errors_;
    std::size_t searched_ = 0;
    TimePoint next_report_ = SteadyClock::now() + report_interval;
    bool shows_progress_ = false;
};

}  // namespace kunci::command
