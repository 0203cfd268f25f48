#pragma once

// Asks each sentinel by itself, for `kunci doctor`. A connection with a Sentinel URL hides which of them fail.

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/engine/redis/sentinel/sentinel_replies.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "../host_addresses.hpp"
#include "../options.hpp"
#include "../servers.hpp"
#include "../url_text.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

using detail::field_in;

/// Returns the hosts for a URL with `asked` and its `peers`.
[[nodiscard]] inline std::vector<HostAndPort> whole_group(const HostAndPort& asked,
                                                          const std::vector<detail::sentinel::Peer>& peers,
                                                          const ServerOptions& servers) {
    std::vector<HostAndPort> all{asked};
    for (const detail::sentinel::Peer& each : peers) all.push_back(dialled(each.address, servers));
    return all;
}

/// What one sentinel says of one master. The replies may be errors.
struct SentinelView {
    Contact contact;
    std::optional<Error> error = std::nullopt;  ///< Why it names no master. The rest counts only without it.
    detail::sentinel::Report report = {};
    detail::sentinel::Role role = detail::sentinel::Role::not_asked;  ///< Of the server that it names.
    bool allows_events = true;
    Reply state = Reply::nil();     ///< To SENTINEL MASTER.
    Reply quorum = Reply::nil();    ///< To SENTINEL CKQUORUM.
    Reply id = Reply::nil();        ///< To SENTINEL MYID.
    Reply replicas = Reply::nil();  ///< To SENTINEL REPLICAS.
    Reply others = Reply::nil();    ///< To SENTINEL SENTINELS.

    [[nodiscard]] bool has_flag(std::string_view flag) const {
        return field_in(state, "flags").contains(flag);
    }
};

/// The questions to one sentinel of a Sentinel URL.
class SentinelInterview {
  public:
    SentinelInterview(const Contact& contact, const RedisUrl& url, const ServerOptions& servers)
        : name_{url.master_name},
          timeout_{servers.client.operation_timeout},
          connection_{connect_to_sentinel(contact, url, servers)},
          view_{contact} {}

    [[nodiscard]] SentinelView run() {
        try {
            ask_for_master();
            view_.quorum = ask({"SENTINEL", "CKQUORUM", name_});
            view_.id = ask({"SENTINEL", "MYID"});
            view_.replicas = ask({"SENTINEL", "REPLICAS", name_});
            view_.others = ask({"SENTINEL", "SENTINELS", name_});
            view_.report.id = detail::sentinel::id_in(view_.id);
            view_.report.replicas = detail::sentinel::replicas_in(view_.replicas);
            view_.report.peers = detail::sentinel::peers_in(view_.others);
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

    /// As for a client, only the address is needed. A real sentinel must not hide its epoch, though.
    void ask_for_master() {
        view_.state = ask({"SENTINEL", "MASTER", name_});
        if (is_error(view_.state, "NOPERM")) check(connection_, view_.state);
        if (!detail::sentinel::read_epoch(view_.state, view_.report))
            throw Error{Errc::bad_reply, "its config-epoch is no number"};
        // During a failover, this has the new address a second earlier than SENTINEL MASTER.
        const Reply address = ask({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", name_});
        if (address.is(Reply::Kind::nil) || address.text().starts_with("ERR No such master"))
            throw Error{Errc::no_such_master, "it knows no master named " + name_ + known_names()};
        if (address.text().starts_with("ERR unknown command"))
            throw Error{Errc::misconfigured, "it is not a sentinel"};
        check(connection_, address);
        const auto master = detail::sentinel::master_in(address);
        if (!master || !fits_in_url(*master))
            throw Error{Errc::bad_reply, "it gave no valid address for the master"};
        view_.report.master = *master;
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

/// Asks a server that a sentinel names what it is. One that does not tell passes for a master, as for a client.
[[nodiscard]] inline detail::sentinel::Role role_of(const HostAndPort& announced, const RedisUrl& url,
                                                    const ServerOptions& servers) try {
    HiredisConnection server = connect_to_ask({announced}, url, servers);
    const TimeSpan timeout = servers.client.operation_timeout;
    const Reply reply = ask(server, timeout, {"ROLE"});
    if (is_error(reply, "NOAUTH")) return detail::sentinel::Role::silent;
    // Many accounts lack ROLE. From Redis 7.0 on, HELLO needs no right.
    const std::string role = reply.elements().empty() ? field_in(ask(server, timeout, {"HELLO"}), "role")
                                                      : reply.elements().front().text();
    return role.empty() || role == "master" ? detail::sentinel::Role::master
                                            : detail::sentinel::Role::replica;
} catch (const Error&) {
    return detail::sentinel::Role::silent;
}

/// Asks all addresses of `url` at once, so that a dead one does not delay the others. If they name several
/// masters, these are asked for their roles.
[[nodiscard]] inline std::vector<SentinelView> ask_sentinels(const RedisUrl& url,
                                                             const ServerOptions& servers) {
    std::vector<SentinelView> views =
        concurrently(addresses_of(url, servers.client.operation_timeout), [&](const HostAddress& each) {
            return each.error ? SentinelView{each.contact, each.error}
                              : SentinelInterview{each.contact, url, servers}.run();
        });
    std::vector<HostAndPort> named;
    for (const SentinelView& each : views) {
        if (!each.error && std::ranges::count(named, each.report.master) == 0)
            named.push_back(each.report.master);
    }
    if (named.size() < 2) return views;
    const auto roles =
        concurrently(named, [&](const HostAndPort& each) { return role_of(each, url, servers); });
    for (std::size_t i = 0; i < named.size(); ++i) {
        for (SentinelView& each : views) {
            if (each.report.master == named[i]) each.role = roles[i];
        }
    }
    return views;
}

}  // namespace kunci::command
