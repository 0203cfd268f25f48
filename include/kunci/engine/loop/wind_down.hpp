#pragma once

#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/keeper.hpp>
#include <kunci/engine/loop/operation.hpp>
#include <kunci/engine/protocol/release/last_wait.hpp>
#include <kunci/engine/tasks/background_releaser.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <list>
#include <system_error>

namespace kunci::detail::loop {

/// The ways in which a client ends. `AsyncEngine` describes the functions.
///
/// The releases take their usual way, but in a hurry. Once the holders are gone, the `protocol::LastWait` limits them.
/// Releases whose keys block no client get only the last round of the background releaser.
class WindDown {
  public:
    /// Both arguments must outlive this.
    WindDown(LoopClient& client, Operations& operations) : client_{client}, operations_{operations} {}

    void shut_down(const Call& call) {
        shutdowns_.emplace_back(*this, call);
        if (client_.is_shut_down()) return;
        client_.shut_down_at = client_.clock.now();
        operations_.cancel_acquires();
        hurry();
        for_each_holder([](LoopKeeper& each) {
            each.stop_refreshing();
            each.queue_stop();
        });
    }

    void end_loop() noexcept {
        has_no_loop_ = true;
        hurry();
        cancel_all();
        for_each_holder([](LoopKeeper& each) { each.stop_refreshing(); });
    }

    void close() noexcept {
        client_.is_silent = is_closed_ = true;
        hurry();
    }

    void leave_to_parent() noexcept {
        cancel_all();
        for_each_holder([](LoopKeeper& each) { each.queue_stop(); });
    }

    /// Call after the operations have run. Returns when to be called again.
    [[nodiscard]] TimePoint go_on(TimePoint now) noexcept {
        if (has_shutdowns()) release_for_holders(now);
        const bool is_last = is_closed_ || (has_shutdowns() && !client_.has_holders());
        if ((is_last || has_no_loop_) && owes_releases()) {
            // The background repeats a release for as long as it gets errors, so not every reply is progress there.
            wait_.go_on(now, had_operations_ ? client_.commands.lanes.admission.replied_at()
                                             : client_.releaser().freed_at());
        } else {
            wait_.end();
        }
        if (is_last) finish(now);
        had_operations_ = !operations_.empty();
        return wait_.wake_at(now);
    }

    [[nodiscard]] bool has_shutdowns() const { return !shutdowns_.empty(); }

    [[nodiscard]] bool awaits_releases() const {
        if (is_closed_) return !operations_.empty() || client_.releaser().has_unfinished();
        return owes_releases() && client_.clock.now() < wait_.ends_at();
    }

  private:
    /// A call of `shut_down` that has no result yet.
    class Shutdown final : public Called {
      public:
        Shutdown(WindDown& owner, const Call& call) : Called{owner.client_, call}, owner_{owner} {}
        Shutdown(const Shutdown&) = delete;
        Shutdown& operator=(const Shutdown&) = delete;

        void cancel() noexcept override { end(make_error_code(Errc::cancelled), false); }

        /// Destroys this object.
        void end(std::error_code error, bool has_released_all) noexcept {
            call().was_ours = has_released_all;
            end_call(error);
            owner_.shutdowns_.remove_if([this](const Shutdown& each) { return &each == this; });
        }

      private:
        WindDown& owner_;
    };

    template <typename Use>
    void for_each_holder(Use use) {
        client_.loss_timer().for_each([&](tasks::Watched& each) { use(static_cast<LoopKeeper&>(each)); });
    }

    /// Takes over the keys of the guards that have lost their lock, or have failed to release it.
    void release_for_holders(TimePoint now) noexcept {
        bool has_more = false;
        client_.unreleased.for_each([&](Unreleased& each) {
            if (!each.keeper->tenure()->may_have_key(now)) return each.leave_list();
            if (each.must_stay) return;
            each.keeper->leave_to_background();
            has_more = true;
        });
        if (has_more) client_.run_queue.run_ready();
    }

    [[nodiscard]] bool owes_releases() const {
        return !operations_.empty() || client_.releaser().is_urgent();
    }

    void hurry() noexcept {
        client_.commands.lanes.admission.hurry();
        client_.releaser().hurry();
    }

    void cancel_all() noexcept {
        client_.is_silent = true;
        operations_.cancel_all();
        while (has_shutdowns()) shutdowns_.front().cancel();
    }

    void finish(TimePoint now) noexcept {
        tasks::BackgroundReleaser& releaser = client_.releaser();
        if (!releaser.is_stopping() && wait_.gives_up(now)) {
            operations_.cut_short();
            has_given_up_ |= releaser.is_urgent();
            releaser.give_up();
        } else if (wait_.wants_last_try(now)) {
            releaser.retry_now();
            operations_.cut_short();
            wait_.begin_last_try(client_.clock.now());
        }
        if (!owes_releases() && !releaser.is_stopping()) {
            releaser.end_by(wait_.ends_at());
            releaser.stop();
        }
        client_.run_queue.run_ready();
        if (!operations_.empty() || releaser.has_unfinished()) return;
        wait_.end();
        while (has_shutdowns()) shutdowns_.front().end({}, !has_given_up_ && client_.unreleased.empty());
    }

    LoopClient& client_;
    Operations& operations_;
    protocol::LastWait wait_{client_.background_timeout()};
    std::list<Shutdown> shutdowns_;
    bool is_closed_ = false;
    bool has_no_loop_ = false;
    bool has_given_up_ = false;
    bool had_operations_ = false;  // at the last `go_on`
};

}  // namespace kunci::detail::loop
