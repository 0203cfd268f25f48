#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/refresh/refresh_queue.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/engine/tasks/timer_queue.hpp>
#include <kunci/engine/tasks/transport/settings_check.hpp>
#include <kunci/engine/tasks/transport/watched_nodes.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <exception>
#include <optional>
#include <utility>

namespace kunci::detail::tasks {

/// The task that refreshes any number of leases. It runs a `protocol::RefreshQueue`.
///
/// Refreshes that are due together are sent together, and no code of the application runs here. So a hang that
/// affects one lease delays no other. The first refresh on a server has the question of the `SettingsCheck` before it.
class Refresher : public TimerQueue<protocol::Refreshable> {
  public:
    /// All arguments must outlive this. `watched`: null, or the nodes to which `pump` leads.
    Refresher(Pump& pump, const Clock& clock, std::size_t nodes, WatchedNodes* watched = nullptr)
        : TimerQueue{pump}, pump_{pump}, clock_{clock}, watched_{watched}, queue_{*this, nodes} {}

    [[nodiscard]] std::optional<TimePoint> advance() {
        if (is_stopped()) return std::nullopt;
        pump_.send_due(*this);
        return queue_.wake_at(clock_.now());
    }

    /// See `protocol::RefreshQueue::let_go`. Call it only where `advance` is called.
    [[nodiscard]] bool let_go(const protocol::Refreshable& lease, bool may_wait) {
        return queue_.let_go(lease, may_wait, [this](protocol::NodeIndex node, std::uint64_t id) {
            pump_.withdraw(node, id);
        });
    }

    // ---- for the pump -----------------------------------------------------------------------------------

    [[nodiscard]] std::optional<protocol::Request> next_request(TimePoint now) {
        std::optional<protocol::Request> request =
            held_back_ ? std::exchange(held_back_, std::nullopt) : queue_.next_request(now);
        if (request && watched_ != nullptr && watched_->new_server_at() >= all_known_at_) [[unlikely]]
            put_question_first(request);
        return request;
    }

    void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        if (!is_question(id)) return queue_.on_outcome(node, id, outcome, now);
        if (SettingsCheck* settings = watched_->settings())
            settings->note_answer(node, id - first_question_id, outcome, now);
    }

  private:
    // The id of a question is this plus the number of its server, which has one in flight at most. It lies above the
    // ids of the queue, and below those of the wrappers.
    static constexpr std::uint64_t first_question_id = Transport::Calls::first_identity_id / 2;
    [[nodiscard]] static bool is_question(std::uint64_t id) { return id >= first_question_id; }

    /// Replaces `refresh` by the question if its server must be asked. The refresh then follows at once.
    [[gnu::noinline]] void put_question_first(std::optional<protocol::Request>& refresh) noexcept try {
        SettingsCheck* settings = watched_->settings();
        all_known_at_ = settings != nullptr ? settings->all_known_at() : TimePoint::max();
        if (settings == nullptr || watched_->refuses_scripts(refresh->node)) return;
        auto question = settings->begin_asking(*refresh, first_question_id, watched_->new_server_at());
        if (question) held_back_ = std::exchange(refresh, std::move(question));
    } catch (
        const std::exception&) {  // NOLINT(bugprone-empty-catch): out of memory; the refresh matters more
    }

    Pump& pump_;
    const Clock& clock_;
    WatchedNodes* const watched_;
    protocol::RefreshQueue<TimerQueue> queue_;
    std::optional<protocol::Request> held_back_;
    TimePoint all_known_at_ = TimePoint::min();  // an earlier `SettingsCheck::all_known_at()`
};

}  // namespace kunci::detail::tasks
