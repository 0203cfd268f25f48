#pragma once

#include <kunci/engine/loop/client.hpp>
#include <kunci/engine/loop/operation.hpp>
#include <kunci/engine/loop/pump.hpp>
#include <kunci/engine/loop/tenure_keeper.hpp>
#include <kunci/engine/protocol/events.hpp>
#include <kunci/engine/protocol/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/shortcuts.hpp>
#include <kunci/engine/protocol/tenure.hpp>
#include <kunci/time.hpp>

#include <memory>
#include <optional>
#include <utility>

namespace kunci::detail::loop {

/// Releases the tenure of a guard. Without a call, it stands for the guard's destructor. It begins after the
/// refresh in flight, and after the earlier releases of the same tenure.
class GuardRelease final : public Operation {
  public:
    GuardRelease(Client& client, const Call& call, std::shared_ptr<TenureKeeper> keeper)
        : Operation{client, call, lane_of_holder(call)},
          keeper_{std::move(keeper)},
          is_last_{call == nullptr} {
        if (is_last_) go_before_acquires_of(keeper_->key());
        keeper_->end();
        place_of(nullptr) = this;
    }

  private:
    std::optional<TimePoint> advance() override {
        if (keeper_->release != this) return (TimePoint::max)();
        if (!plain_) {
            if (keeper_->tenure().is_finished()) {
                complete(protocol::Result{});
                return std::nullopt;
            }
            if (keeper_->tenure().has_requests() && !client_.refresher.let_go(*keeper_))
                return (TimePoint::max)();
            begin();
        }
        if (!lease_) {
            if (pump_.has_requests()) return (TimePoint::max)();
            if (protocol::PlainRelease::is_released_by(answer_.outcome)) return end_plainly();
            protocol::catch_up(borrow_lease(), plain_->sent_at, &answer_.outcome, answer_.at);
        }
        if (pump_.drive(*lease_)) return lease_->wake_at();
        return end(client_.end_release(*lease_));
    }

    void begin() {
        const protocol::Grant& grant = keeper_->grant();
        const Duration time = is_last_ ? grant.terms().destructor_timeout() : grant.operation_timeout;
        const TimePoint now = client_.clock.now();
        plain_ = {grant.name.key(), grant.name.token(), now, saturating_add(now, time), grant.hand_off};
        if (!keeper_->tenure().begin_plain_release(now)) return static_cast<void>(borrow_lease());
        pump_.send({0, now, plain_->deadline}, plain_->command(), answer_);
    }

    protocol::Lease& borrow_lease() {
        // NOLINTNEXTLINE(modernize-make-unique): this allocates first, so a failure loses no lease
        lease_.reset(new protocol::Lease{keeper_->tenure().begin_release()});
        lease_->release(plain_->sent_at, plain_->deadline, false);
        return *lease_;
    }

    [[nodiscard]] std::nullopt_t end_plainly() {
        keeper_->tenure().end_plain_release(true);
        client_.room.call(keeper_->key());
        return end({.was_ours = true});
    }

    [[nodiscard]] std::nullopt_t end(const protocol::Result& result) {
        if (client_.has_observer())
            client_.notify(protocol::event_of_release(keeper_->key(), result, keeper_->held_for()));
        complete(result);
        return std::nullopt;
    }

    TimePoint await_admission() override {
        go_before_acquires_of(keeper_->key());
        return (TimePoint::max)();
    }

    void on_cancel() noexcept override {
        is_last_ = true;
        go_before_acquires_of(keeper_->key());
    }

    void clean_up() noexcept override {
        Runner*& place = place_of(this);
        place = next_;
        if (&place != &keeper_->release) return;  // it was cut short behind another, which has the tenure
        lease_ ? keeper_->tenure().end_release(std::move(*lease_))
               : keeper_->tenure().end_plain_release(false);
        // A shutdown must know of a failed release, though the guard may still be there.
        is_last_ || client_.is_shut_down() ? keeper_->abandon() : keeper_->give_back();
        if (next_ != nullptr) next_->signal();
    }

    /// Returns the link to `release` among the releases of the tenure. Null stands for their end.
    [[nodiscard]] Runner*& place_of(const Runner* release) {
        Runner** place = &keeper_->release;
        while (*place != release) place = &static_cast<GuardRelease*>(*place)->next_;
        return *place;
    }

    const std::shared_ptr<TenureKeeper> keeper_;
    bool is_last_;            // nobody will hear of a failure, so the background repeats the release
    Runner* next_ = nullptr;  // the next release of the same tenure
    std::optional<protocol::PlainRelease> plain_;  // set at the beginning, even if it is not sent
    Answer answer_;                                // to the plain release
    std::unique_ptr<protocol::Lease> lease_;  // borrowed from the tenure, unless the plain release is enough
};

}  // namespace kunci::detail::loop
