#pragma once

#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/queries/holders_query.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/time.hpp>

#include <optional>
#include <string>

namespace kunci::detail::tasks {

/// The task that finds out who holds a lock.
class HoldersRead {
  public:
    /// The references must be valid in each `advance`.
    HoldersRead(Client& client, Pump& pump, const LockKey& key)
        : client_{client},
          pump_{pump},
          query_{key.view(), client.nodes->nodes(),
                 saturating_add(client.clock.now(), client.options.operation_timeout)} {}

    [[nodiscard]] std::optional<TimePoint> advance() {
        if (pump_.stop_requested()) {
            pump_.conclude(query_);
        } else if (pump_.drive(query_)) {
            return query_.wake_at();
        }
        holders = query_.answer();
        if (!holders) result.failure = query_.failure(client_.address_of());
        if (holders && !holders->list.empty()) client_.state.note_working();
        return std::nullopt;
    }

    /// Returns nothing after a failure. See `protocol::HoldersTally::digest_of_holder`.
    [[nodiscard]] std::optional<std::string> digest_of_holder() const {
        return holders ? std::optional{query_.digest_of_holder()} : std::nullopt;
    }

    /// At the end of the task, there are either holders or a failure.
    std::optional<LockHolders> holders;
    protocol::Result result;

  private:
    Client& client_;
    Pump& pump_;
    protocol::HoldersQuery query_;
};

}  // namespace kunci::detail::tasks
