#pragma once

#include <kunci/adapters/callback/impl/private_loop.hpp>
#include <kunci/client_options.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/detach_thread.hpp>
#include <kunci/detail/is_locked.hpp>
#include <kunci/detail/loss_line.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/os/condition_variable.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/detail/process_mark.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/asio/call.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <exception>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

namespace kunci::detail::callback {

class Dispatcher;

/// A reference of the application, through the client or a guard. The threads end when the last one is gone. No call
/// has one, because it could be the last, and the call would then wait for its own callback.
using Handle = std::shared_ptr<Dispatcher>;

enum class Canceller : std::uint8_t { stop_token, destructor };

/// Only the callback of a call that has `begun` will run.
enum class Start : std::uint8_t {
    begun,
    dropped,   // a callback that tries again after each failure must not keep the destructor for ever
    too_late,  // the threads have ended
};

using KeyAndToken = std::pair<std::string, std::string>;
/// Identifies the guard or the token of a release. The pointer is only compared.
using ReleaseTarget = std::variant<const detail::AsyncTenure*, KeyAndToken>;

/// A call, until its callback begins. So long, its grant can be taken back.
class PendingCall : public AsyncCall {
  protected:
    /// `is_acquire`: the call is neither a release nor a refresh. So a tenure or token in it is a grant.
    explicit PendingCall(bool is_acquire) : AsyncCall{true, is_acquire} {}

    std::optional<Canceller> canceller_;  ///< The first that has tried, for the message.

  private:
    friend Dispatcher;

    enum class Stage : std::uint8_t {
        created,
        running,      // in the engine
        ready,        // it has its result, and waits for the thread of the callbacks
        handed_over,  // perhaps to the application's event loop
        done,
    };

    virtual void start(AsyncEngine& engine, const std::shared_ptr<AsyncCall>& self) = 0;
    /// Empty unless the call is a release.
    [[nodiscard]] virtual std::optional<ReleaseTarget> release_target() const = 0;
    /// Runs the callback, and destroys it. `owner` is for a guard, and is null if there is none.
    virtual void invoke(Handle owner) = 0;
    /// Only destroys the callback.
    virtual void forget() noexcept = 0;

    /// How many calls in a row, including this call, callbacks have started while a destructor waited.
    int depth_ = 0;
    Stage stage_ = Stage::created;                                // guarded by the dispatcher's mutex
    std::list<std::shared_ptr<PendingCall>>::iterator position_;  // in the list of its stage
};

/// Starts calls on a `PrivateLoop`, and runs their callbacks one after the other on a second thread, or posts them from
/// there. Thread-safe. Do not `start` a call in a forked child.
///
/// A destructor cancels each call and waits for its callback, which may start further calls. A loop of retries would
/// never let it return, so calls beyond two generous limits are dropped.
///
/// Its mutex comes before that of the `AsioClient`. No code of the application runs with it.
class Dispatcher : public std::enable_shared_from_this<Dispatcher> {
    using Call = std::shared_ptr<PendingCall>;
    using Lock = std::unique_lock<std::mutex>;
    using Stage = PendingCall::Stage;

  public:
    using Post = std::function<void(std::function<void()>)>;

    /// Throws `std::invalid_argument` for an invalid argument, and `std::system_error` if a thread cannot be started.
    template <typename C>
    [[nodiscard]] static Handle make(std::vector<C> servers, ClientOptions options, Post post) {
        auto dispatcher = std::make_shared<Dispatcher>(std::move(post));
        dispatcher->loop_.emplace(std::move(servers), std::move(options)).start();
        dispatcher->thread_ = detail::start_thread([dispatcher] { dispatcher->run_callbacks(); });
        Handle handle{dispatcher.get(),
                      [dispatcher](Dispatcher*) mutable { std::exchange(dispatcher, nullptr)->close(); }};
        dispatcher->handle_ = handle;
        return handle;
    }

    explicit Dispatcher(Post post) : post_{std::move(post)} {}

    [[nodiscard]] bool is_inherited() const { return !home_.is_of_this_process(); }
    /// REQUIRES: a `Handle` exists, or the mutex is held and the dispatcher is not closed.
    [[nodiscard]] const AsioClient::Handle& client() const {
        KUNCI_ASSERT(loop_.has_value());
        return loop_->client();
    }

    /// A call that already has an error goes straight to its callback.
    [[nodiscard]] Start start(const Call& call) {
        std::list<Call> entry{call};  // allocated first, so that each call in the engine is in a list
        const Lock lock{mutex_};
        KUNCI_ASSERT(call->stage_ == Stage::created);
        if (is_closed_) return Start::too_late;
        if (is_draining_ && !admit_late(*call)) return Start::dropped;
        if (is_client_closed_ && call->acquires_for_handler) cancel_locked(*call, Canceller::destructor);
        const bool has_result = static_cast<bool>(call->error);
        if (!has_result) start_in_engine(call);
        call->stage_ = Stage::running;
        call->position_ = entry.begin();
        running_.splice(running_.end(), entry);
        if (has_result) make_ready(*call);
        return Start::begun;
    }

    /// For an operation that does not start as a call. If it is a release, it happens all the same.
    void release_without_callback(const auto& operation) noexcept {
        if (is_inherited() || !operation.is_release()) return;
        const Lock lock{mutex_};
        if (!is_closed_) detail::asio::release_without_handler(*client(), operation);
    }

    /// Call when the engine has delivered the result.
    void complete(PendingCall& call) noexcept {
        const Lock lock{mutex_};
        if (call.stage_ == Stage::running && call.has_grant() && call.tenure)
            call.tenure->set_loss_line(LossLine::never);  // see `refuse_if_lost`
        make_ready(call);
    }

    /// For the stop token of an acquire, at any stage.
    void cancel(PendingCall& call) noexcept {
        if (is_inherited()) return;
        const Lock lock{mutex_};
        cancel_locked(call, Canceller::stop_token);
    }

    /// Cancels a call whose callback will never run. Does nothing if that has begun. REQUIRES: the caller owns `call`.
    void discard(PendingCall& call) noexcept {
        if (is_inherited()) return;
        {
            const Lock lock{mutex_};
            if (call.stage_ == Stage::created || call.stage_ == Stage::done) return;
            cancel_locked(call, Canceller::destructor);
            remove(call);
        }
        call.forget();
    }

    /// Cancels all calls, and all later acquires. Returns when each callback has run or is posted.
    void close_client() noexcept {
        if (is_inherited()) return;
        const os::CancellationDeferred deferred;
        Lock lock{mutex_};
        is_client_closed_ = true;
        for (const Call& each : handed_over_) cancel_locked(*each, Canceller::destructor);
        for (const Call& each : ready_) cancel_locked(*each, Canceller::destructor);
        drain(lock);
    }

  private:
    /// Ends a loop of retries soon, also if each retry takes a while.
    static constexpr int max_depth = 1000;
    /// Ends thousands of such loops, and retries that multiply.
    static constexpr int max_late_calls = 100'000;

    [[nodiscard]] bool is_on_own_thread() const { return thread_.get_id() == std::this_thread::get_id(); }

    /// Counts a call that starts while a destructor waits. Returns false if it is beyond a limit.
    [[nodiscard]] bool admit_late(PendingCall& call) {
        KUNCI_ASSERT(is_locked(mutex_) && is_client_closed_);
        call.depth_ = is_on_own_thread() ? depth_of_callback_ : 0;
        // A closed client grants no more locks. So first releases come to an end, and no tenure's address is reused.
        const std::optional<ReleaseTarget> target = call.release_target();
        if (target && released_late_.insert(*target).second) return true;
        if (++call.depth_ > max_depth || late_calls_ == max_late_calls) return false;
        ++late_calls_;
        return true;
    }

    /// While a destructor waits, the call is cancelled before the engine runs again, so that no reply can come first.
    void start_in_engine(const Call& call) {
        KUNCI_ASSERT(is_locked(mutex_));
        client()->begin([&](AsyncEngine& engine) {
            call->start(engine, call);
            if (is_draining_ && call->running != nullptr) call->running->cancel();
        });
    }

    /// Cancels the calls that run, and waits until each callback has run or is posted.
    void drain(Lock& lock) noexcept {
        is_draining_ = true;
        while (!running_.empty() || !ready_.empty() || (is_dispatching_ && !is_on_own_thread())) {
            if (!running_.empty()) {
                cancel_locked(*running_.front(), Canceller::destructor);
            } else if (is_on_own_thread()) {
                dispatch_first(lock);
            } else {
                dispatched_.wait(lock);
            }
        }
        is_draining_ = false;
    }

    /// It needs no turn of the loop, so no observer can hold it up. A release goes on.
    void cancel_locked(PendingCall& call, Canceller canceller) noexcept {
        KUNCI_ASSERT(is_locked(mutex_));
        if (call.stage_ == Stage::done) return;
        if (call.stage_ == Stage::running) client()->cancel(call);
        const bool had_grant = call.has_grant();
        if (had_grant) client()->give_back(call);
        if (had_grant || (call.stage_ == Stage::created && !call.error))
            call.error = make_error_code(Errc::cancelled);
        if (!call.canceller_) call.canceller_ = canceller;
        make_ready(call);
    }

    void make_ready(PendingCall& call) noexcept {
        KUNCI_ASSERT(is_locked(mutex_));
        if (call.stage_ != Stage::running) return;
        call.stage_ = Stage::ready;
        ready_.splice(ready_.end(), running_, call.position_);
        has_work_.notify_one();
    }

    /// REQUIRES: the caller owns `call`.
    void remove(PendingCall& call) noexcept {
        KUNCI_ASSERT(is_locked(mutex_));
        KUNCI_ASSERT(call.stage_ == Stage::ready || call.stage_ == Stage::handed_over);
        (call.stage_ == Stage::ready ? ready_ : handed_over_).erase(call.position_);
        call.stage_ = Stage::done;
        if (is_draining_) dispatched_.notify_all();
    }

    void run_callbacks() noexcept {
        Lock lock{mutex_};
        while (true) {
            has_work_.wait(lock, [this] { return is_closed_ || !ready_.empty(); });
            if (is_closed_) return;
            is_dispatching_ = true;
            dispatch_first(lock);
            is_dispatching_ = false;
            dispatched_.notify_all();
        }
    }

    /// Unlocks `lock` meanwhile. The callback and its guard are gone before it is locked again.
    void dispatch_first(Lock& lock) noexcept {
        Call call = ready_.front();
        call->stage_ = Stage::handed_over;
        handed_over_.splice(handed_over_.end(), ready_, call->position_);
        depth_of_callback_ = call->depth_;
        lock.unlock();
        if (post_) {
            post_(posted(call));
        } else {
            deliver(*call);
        }
        call.reset();
        lock.lock();
    }

    /// An event loop that ends may destroy the function, and never call it. The lock is then given back.
    [[nodiscard]] std::function<void()> posted(const Call& call) {
        const auto self = shared_from_this();
        const Call discarding{call.get(), [self, call](PendingCall*) { self->discard(*call); }};
        return [self, discarding] { self->deliver(*discarding); };
    }

    void deliver(PendingCall& call) {
        if (is_inherited()) return;
        Handle owner;
        {
            const Lock lock{mutex_};
            if (call.stage_ == Stage::done) return;
            if (call.has_grant()) refuse_if_lost(call);
            remove(call);
            if (call.tenure) owner = handle_.lock();
            KUNCI_ASSERT(owner || !call.tenure);  // the client's destructor takes all grants back
        }
        call.invoke(std::move(owner));
    }

    /// A grant may have waited long for its callback, which takes the lack of an error for the lock.
    void refuse_if_lost(PendingCall& call) {
        call.exception = client()->read([&](auto& /*engine*/) -> std::exception_ptr {
            if (call.tenure) {
                if (call.tenure->remaining() <= Duration::zero())
                    return std::make_exception_ptr(call.tenure->explain_loss());
                call.tenure->set_loss_line(LossLine::at_once);
                return nullptr;
            }
            if (call.token->valid_until() > SteadyClock::now()) return nullptr;
            return std::make_exception_ptr(LeaseLost{"kunci: the lease of " +
                                                     detail::printable(call.token->key()) +
                                                     " has ended before the callback could run"});
        });
        if (!call.exception) return;
        call.error = make_error_code(Errc::lease_lost);
        client()->give_back(call);
    }

    /// The client and its guards are gone. In a forked child, the thread's reference keeps all this alive.
    void close() noexcept {
        if (is_inherited()) return;
        const os::CancellationDeferred deferred;
        loop_->finish_releases();
        {
            Lock lock{mutex_};
            drain(lock);  // the releases of the guards that have outlived the client
            is_closed_ = true;
        }
        has_work_.notify_one();
        detail::join_or_detach_self(thread_);
        loop_.reset();
    }

    const Post post_;
    const ProcessMark home_;
    std::optional<PrivateLoop> loop_;
    std::thread thread_;
    std::weak_ptr<Dispatcher> handle_;

    std::mutex mutex_;
    os::ConditionVariable has_work_;
    os::ConditionVariable dispatched_;
    std::list<Call> running_;  // guarded by mutex_, as is all below
    std::list<Call> ready_;
    std::list<Call> handed_over_;
    std::set<ReleaseTarget> released_late_;  // while a destructor waited
    bool is_dispatching_ = false;
    bool is_draining_ = false;       // a destructor waits for the callbacks
    int late_calls_ = 0;             // how many have started meanwhile
    int depth_of_callback_ = 0;      // that of the call whose callback has begun last
    bool is_client_closed_ = false;  // the client's destructor has begun
    bool is_closed_ = false;         // its guards are gone too, and so is the loop
};

}  // namespace kunci::detail::callback
