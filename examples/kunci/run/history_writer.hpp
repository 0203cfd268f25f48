#pragma once

#include <kunci/kunci.hpp>

#include "../durations.hpp"
#include "../history.hpp"
#include "../leftover.hpp"
#include "../lock_state.hpp"
#include "../options.hpp"
#include "../record.hpp"
#include "../server_set.hpp"
#include "pauses.hpp"
#include "supervisor.hpp"

#include <chrono>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::command {

/// Keeps the `History` of a lock while this process holds it. It works in the background, so that the command
/// does not wait for it. It ignores errors.
class HistoryWriter {
  public:
    HistoryWriter(const RunOptions& options, ServerSet& servers, const LockGuard& guard,
                  const Supervisor& supervisor)
        : options_{options}, servers_{servers}, guard_{guard}, supervisor_{supervisor} {}

    /// Adds the time since construction to the usual durations.
    void add_success() {
        const milliseconds took = this_moment() - since_;
        thread_ = {};
        update({}, [took](History& history, const LockStatus& /*lock*/) {
            history.holder.reset();
            history.add_duration(took);
        });
    }

  private:
    static constexpr std::chrono::days kept_for{2};
    /// Renews the record, and restores it on a server that has lost it.
    static constexpr std::chrono::minutes interval{10};

    void keep_holder(const std::stop_token& stop) const {
        std::optional<Leftover> leftover;
        const auto set_holder = [this, &leftover](History& history, const LockStatus& lock) {
            const auto before = history.holder_of(lock);
            history.holder = {holder_digest_in(lock),
                              since_,
                              true,
                              options_.restart,
                              before ? before->reported_at : std::nullopt,
                              leftover};
        };
        TimePoint due = SteadyClock::now();
        do {
            const std::optional<Leftover> written = std::exchange(leftover, supervisor_.leftover());
            if (leftover == written && SteadyClock::now() < due) continue;
            update(stop, set_holder);
            due = SteadyClock::now() + interval;
        } while (pause_for(std::chrono::seconds{1}, stop));
    }

    void update(const std::stop_token& stop, const auto& change) const {
        const Haste haste{true, stop};
        const std::string key = servers_.key_prefix() + options_.key;
        try {
            const std::vector<Copies> copies = servers_.read({key, history_key(key)}, haste);
            require_quorum(copies.back());
            const LockStatus lock = status_in(options_.key, copies.front());
            if (lock.label != options_.servers.client.label || !guard_.held()) return;
            Record record{copies.back()};
            History history = history_in(record);
            change(history, lock);
            record.write(servers_, json_of(history), kept_for, haste);
        } catch (const Error&) {  // NOLINT(bugprone-empty-catch): only messages depend on the history
        }
    }

    const RunOptions& options_;
    ServerSet& servers_;
    const LockGuard& guard_;
    const Supervisor& supervisor_;
    const Moment since_ = this_moment();
    std::jthread thread_{[this](const std::stop_token& stop) { keep_holder(stop); }};
};

}  // namespace kunci::command
