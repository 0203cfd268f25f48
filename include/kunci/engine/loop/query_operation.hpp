#pragma once

#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/operation.hpp>
#include <kunci/engine/protocol/client/admission.hpp>
#include <kunci/engine/tasks/holders_read.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::loop {

/// Finds out who holds a lock. It shares the room of single tries, so that many queries delay no release.
class QueryOperation final : public AskingOperation {
  public:
    QueryOperation(LoopClient& client, const Call& call, std::string_view name)
        : AskingOperation{client, call, protocol::Lane::single_tries},
          key_{client.options.key_prefix, name} {}

  private:
    std::optional<TimePoint> ask() override {
        if (!task_) task_.emplace(client_, pump_, key_);
        if (const std::optional<TimePoint> until = task_->advance()) return until;
        if (task_->holders) call().holders = std::make_unique<LockHolders>(*std::move(task_->holders));
        complete(task_->result);
        return std::nullopt;
    }

    const LockKey key_;
    std::optional<tasks::HoldersRead> task_;
};

}  // namespace kunci::detail::loop
