#pragma once

// Asks each sentinel by itself, for `kunci doctor`. A connection with a Sentinel URL hides which of them fail.

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/sentinel/answer.hpp>
#include <kunci/engine/sentinel/sentinel_replies.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "answers.hpp"
#include "options.hpp"
#include "servers.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

using sentinel::field_in;

/// Returns `asked`, and the others from its reply to SENTINEL SENTINELS.
[[nodiscard]] inline std::vector<HostAndPort> whole_group(const HostAndPort& asked, const Reply& others) {
    std::vector<HostAndPort> all{asked};
    for (const sentinel::Peer& each : sentinel::peers_in(others)) all.push_back(each.address);
    return all;
}

/// What one sentinel says of one master. The last three replies may be errors.
struct SentinelView {
    HostAndPort sentinel;
    std::optional<Error> error = std::nullopt;  ///< Why it names no master. The rest counts only without it.
    HostAndPort master = {};
    bool allows_events = true;
    Reply state = Reply::nil();     ///< To SENTINEL MASTER.
    Reply quorum = Reply::nil();    ///< To SENTINEL CKQUORUM.
    Reply replicas = Reply::nil();  ///< To SENTINEL REPLICAS.
    Reply others = Reply::nil();    ///< To SENTINEL SENTINELS.

    /// It grows with each failover.
    [[nodiscard]] std::uint64_t epoch() const {
        return number_or_zero<std::uint64_t>(field_in(state, "config-epoch"));
    }
    [[nodiscard]] kunci::sentinel::Report report() const {
        return {.master = master,
                .epoch = epoch(),
                .replicas = sentinel::replicas_in(replicas),
                .peers = sentinel::peers_in(others)};
    }
    [[nodiscard]] bool has_flag(std::string_view flag) const {
        return field_in(state, "flags").find(flag) != std::string::npos;
    }
};

/// The questions to one sentinel of a Sentinel URL.
class SentinelInterview {
  public:
    SentinelInterview(const HostAndPort& sentinel, const RedisUrl& url, const ServerOptions& servers)
        : name_{url.master_name},
          timeout_{servers.client.operation_timeout},
          connection_{connect_to_sentinel(sentinel, url.tls, servers)},
          view_{sentinel} {}

    [[nodiscard]] SentinelView run() {
        try {
            ask_for_master();
            view_.quorum = ask({"SENTINEL", "CKQUORUM", name_});
            view_.replicas = ask({"SENTINEL", "REPLICAS", name_});
            view_.others = ask({"SENTINEL", "SENTINELS", name_});
            view_.allows_events = allows_events();  // last: a subscribed connection takes no other commands
        } catch (const Error& error) {
            view_.error = error;
        }
        return view_;
    }

  private:
    Reply ask(const std::vector<std::string_view>& words) {
        return command::ask(connection_, timeout_, words);
    }

    void ask_for_master() {
        view_.state = ask({"SENTINEL", "MASTER", name_});
        if (view_.state.text().starts_with("ERR No such master"))
            throw Error{Errc::no_such_master, "it knows no master named " + name_ + known_names()};
        if (view_.state.text().starts_with("ERR unknown command"))
            throw Error{Errc::misconfigured, "it is not a sentinel"};
        check(connection_, view_.state);
        // During a failover, this has the new address a second earlier than SENTINEL MASTER.
        const Reply address = ask({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", name_});
        check(connection_, address);
        const std::vector<Reply>& parts = address.elements();
        if (parts.size() != 2) throw Error{Errc::misconfigured, "it gave no address for the master"};
        view_.master = {parts[0].text(), number_or_zero<std::uint16_t>(parts[1].text())};
    }

    [[nodiscard]] std::string known_names() {
        const Reply masters = ask({"SENTINEL", "MASTERS"});
        std::string names;
        for (const Reply& each : masters.elements())
            names += (names.empty() ? ", only " : " and ") + field_in(each, "name");
        return names;
    }

    [[nodiscard]] bool allows_events() {
        const auto allows = [this](std::string_view command, std::string_view channel) {
            return !ask({command, channel}).is(Reply::Kind::error);
        };
        return allows("UNSUBSCRIBE", "+switch-master") && allows("SUBSCRIBE", "+switch-master") &&
               allows("SUBSCRIBE", "+promoted-slave");
    }

    const std::string name_;
    const TimeSpan timeout_;
    HiredisConnection connection_;
    SentinelView view_;
};

/// Asks all sentinels of `url` at once, so that a dead one does not delay the others.
[[nodiscard]] inline std::vector<SentinelView> ask_sentinels(const RedisUrl& url,
                                                             const ServerOptions& servers) {
    return concurrently(url.hosts, [&](const HostAndPort& each) {
        return SentinelInterview{each, url, servers}.run();
    });
}

}  // namespace kunci::command
