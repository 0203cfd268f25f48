#pragma once

// The setups in which kunci uses a server's own commands in place of scripts.

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "support/account.hpp"
#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <functional>
#include <string>
#include <vector>

namespace kunci::test {

/// What the server under test has, by its answers to raw commands.
struct Abilities {
    std::string deleting;              ///< The first of DELEX, DELIFEQ and CAD that it knows, in lower case.
    std::size_t unknown_deleting = 0;  ///< How many of those three come before that one.
    bool replaces = false;             ///< It has SET IFEQ or CAS, so it can refresh without a script.
    bool overwrites = false;           ///< Its SET NX takes a key of another type for a free one.
    bool has_accounts = false;
    bool has_lua_module = false;

    [[nodiscard]] static const Abilities& of_server() {
        static const Abilities abilities = ask(RedisServer{});
        return abilities;
    }

  private:
    [[nodiscard]] static Abilities ask(const RedisServer& server) {
        const auto has = [&](const std::vector<std::string>& command) {
            return !server.command(command).is(Reply::Kind::error);
        };
        Abilities found;
        using Words = std::vector<std::string>;
        for (const Words& each : std::array{Words{"delex", "k", "IFEQ", "v"}, Words{"delifeq", "k", "v"},
                                            Words{"cad", "k", "v"}}) {
            if (found.deleting.empty() && has(each)) found.deleting = each.front();
            if (found.deleting.empty()) ++found.unknown_deleting;
        }
        found.replaces = has({"SET", "k", "v", "IFEQ", "v"}) || has({"CAS", "k", "v", "v"});
        server.command({"ZADD", "group", "1", "member"});
        found.overwrites = server.cli({"SET", "group", "v", "NX"}) == "OK";
        found.has_accounts = has({"ACL", "WHOAMI"});
        found.has_lua_module = contains(server.cli({"MODULE", "LIST"}), "lua");
        return found;
    }
};

/// A way to set up server and client.
struct ServerSetup {
    enum class Scripts { allowed, forbidden, renamed, unloaded };

    std::string name;
    Scripts scripts;
    std::string rights = {};  ///< Of the account, if scripts are `forbidden`.

    [[nodiscard]] bool has_scripts() const { return scripts == Scripts::allowed; }
    [[nodiscard]] bool can_lock() const { return has_scripts() || Abilities::of_server().replaces; }
    /// The code of an operation that needs a script.
    [[nodiscard]] Errc refusal() const {
        return scripts == Scripts::forbidden ? Errc::acl_denied : Errc::misconfigured;
    }

    /// Those that are possible on the server under test. The first one has scripts, and works on every server.
    [[nodiscard]] static std::vector<ServerSetup> all() {
        const Abilities& server = Abilities::of_server();
        std::vector<ServerSetup> setups{{"hand_off = false", Scripts::allowed},
                                        {"EVAL renamed", Scripts::renamed}};
        if (server.has_lua_module) setups.push_back({"Lua unloaded", Scripts::unloaded});
        if (!server.has_accounts) return setups;
        setups.push_back({"+set", Scripts::forbidden, "+set"});
        const std::string both = "+set +" + server.deleting;
        if (!server.deleting.empty()) setups.push_back({both, Scripts::forbidden, both});
        return setups;
    }
};

/// A new server in a `ServerSetup`.
class Scene {
  public:
    explicit Scene(const ServerSetup& wanted) : setup{wanted}, server{arguments_for(wanted.scripts)} {
        if (setup.scripts == ServerSetup::Scripts::forbidden)
            url = account(server, setup.rights + " ~lock:*");
        if (setup.scripts == ServerSetup::Scripts::unloaded) {
            EXPECT_EQ(server.cli({"MODULE", "UNLOAD", "lua"}), "OK");
        }
    }

    /// A client without scripts keeps the default of `hand_off`.
    [[nodiscard]] ClientOptions options(ClientOptions given = unhurried) const {
        given.hand_off = !setup.has_scripts();
        return given;
    }
    [[nodiscard]] Locks client() const { return test::client(url, options()); }
    [[nodiscard]] Locks client(const Relay& relay, const ClientOptions& given) const {
        return test::client(url.substr(0, url.rfind(':') + 1) + std::to_string(relay.port()), options(given));
    }

    [[nodiscard]] std::string value() const { return server.command({"GET", "lock:k"}).text(); }
    [[nodiscard]] std::chrono::milliseconds ttl_left() const {
        return std::chrono::milliseconds{server.command({"PTTL", "lock:k"}).integer()};
    }
    [[nodiscard]] bool has_no_keys() const { return server.command({"KEYS", "*"}).elements().empty(); }

    const ServerSetup setup;
    RedisServer server;
    std::string url = server.url();

  private:
    [[nodiscard]] static std::vector<std::string> arguments_for(ServerSetup::Scripts scripts) {
        if (scripts == ServerSetup::Scripts::unloaded) return {"--enable-module-command", "local"};
        if (scripts != ServerSetup::Scripts::renamed) return {};
        return {"--rename-command", "EVAL", "", "--rename-command", "EVALSHA", ""};
    }
};

/// Runs `check` in each setup in which the server under test can lock.
inline void in_each_setup(const std::function<void(Scene&)>& check) {
    for (const ServerSetup& setup : ServerSetup::all()) {
        if (!setup.can_lock()) continue;
        SCOPED_TRACE(setup.name);
        Scene scene{setup};
        EXPECT_NO_THROW(check(scene));
    }
}

}  // namespace kunci::test
