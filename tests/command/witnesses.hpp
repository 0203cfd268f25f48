#pragma once

// Sentinels and nodes of a cluster that say what a test wants, for as long as it wants.

#include "fixtures.hpp"
#include "support/cluster_node.hpp"
#include "support/stand_in.hpp"

#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test {

inline std::string local(int port) {
    return "127.0.0.1:" + std::to_string(port);
}

/// Returns a service that only imitates Sentinel: it tells the master's address, and nothing else.
inline StandIn imitated_sentinel(const std::string& host, int port) {
    return StandIn{[=](const std::string& request) -> std::optional<Reply> {
        if (RespFramer::name_of(request) != "SENTINEL") return std::nullopt;
        if (!contains(request, "GET-MASTER-ADDR-BY-NAME")) return Reply::error("ERR unknown command");
        return Reply::array({Reply::string(host), Reply::string(std::to_string(port))});
    }};
}

/// One row of CLUSTER SLOTS, without replicas.
struct TableRow {
    Slots slots;
    std::string id;
    int port;
    std::string host = "127.0.0.1";
};

/// A node of a cluster that tells the table it was given, and keeps any key.
class PlayedNode {
  public:
    void tell(const std::vector<TableRow>& rows) {
        std::vector<Reply> table;
        for (const TableRow& each : rows) {
            const Reply node =
                Reply::array({Reply::string(each.host), Reply::integer(each.port), Reply::string(each.id)});
            table.push_back(
                Reply::array({Reply::integer(each.slots.first), Reply::integer(each.slots.last), node}));
        }
        const std::lock_guard lock{mutex_};
        table_ = Reply::array(std::move(table));
    }

    [[nodiscard]] int port() const { return server_.port(); }
    [[nodiscard]] std::string address() const { return local(port()); }
    [[nodiscard]] const RedisServer& keys() const { return server_.real_server(); }

  private:
    std::mutex mutex_;
    Reply table_ = Reply::array({});
    const StandIn server_{[this](const std::string& request) -> std::optional<Reply> {
        const std::string name = RespFramer::name_of(request);
        if (name == "ASKING") return Reply::status("OK");
        if (name != "CLUSTER") return std::nullopt;
        const std::lock_guard lock{mutex_};
        return contains(request, "SLOTS") ? table_ : Reply::string("");
    }};
};

inline constexpr Slots all_slots{0, Slots::count - 1};

}  // namespace kunci::test
