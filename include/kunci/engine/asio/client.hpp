#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/os/condition_variable.hpp>
#include <kunci/detail/os/descriptor.hpp>
#include <kunci/engine/asio/context_service.hpp>
#include <kunci/engine/asio/idle_timer.hpp>
#include <kunci/engine/asio/nodes.hpp>
#include <kunci/engine/asio/stand_in.hpp>
#include <kunci/engine/async_factory.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <exception>
#include <functional>
#include <iterator>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::detail::asio {

/// Runs a `AsyncEngine` on an Asio executor. Thread-safe. `Net` names the parts of one Asio.
///
/// A mutex guards the engine, so that an operation needs no trip through a strand to begin. Nothing blocks
/// while it is held. Only an active client has work in the event loop. A forked child neither runs nor destroys it.
template <typename Net>
class AsioClient final : public Host,
                         public ContextListener,
                         public std::enable_shared_from_this<AsioClient<Net>> {
    using Lock = std::unique_lock<std::mutex>;

  public:
    using Executor = Net::Executor;
    /// A reference of the application, through a lock client, a guard or an operation. The engine is closed when
    /// the last one is gone. Never drop one with the mutex held.
    using Handle = std::shared_ptr<AsioClient>;

    /// Throws `std::invalid_argument` for invalid arguments.
    [[nodiscard]] static Handle make(const Executor& executor, std::unique_ptr<Nodes> nodes, bool is_quorum,
                                     ClientOptions options) {
        if (!executor) throw std::invalid_argument("kunci: a lock client needs an executor");
        {
            const os::StandardStreamsReserved reserved;
            const typename Net::Timer first{executor};  // makes Asio open the descriptors of its reactor
        }
        auto engine = make_async_engine(*nodes, is_quorum, SystemClock::instance(), std::move(options));
        std::shared_ptr<AsioClient> client{new AsioClient{executor, std::move(nodes), std::move(engine)},
                                           destroy};
        client->nodes_->host = client;
        ContextService<Net>::of(executor).add(client);
        return Handle{client.get(),
                      [client](AsioClient*) mutable { std::exchange(client, nullptr)->close(); }};
    }

    AsioClient(const Executor& executor, std::unique_ptr<Nodes> nodes, std::unique_ptr<AsyncEngine> engine)
        : Host{*nodes},
          executor_{executor},
          nodes_{std::move(nodes)},
          engine_{std::move(engine)},
          timer_{std::in_place, executor} {}

    /// Keeps the event loop from ending while an operation starts, perhaps on another thread.
    class Visit {
      public:
        explicit Visit(AsioClient& client) : client_{client} { ++client_.visits_; }
        Visit(const Visit&) = delete;
        Visit& operator=(const Visit&) = delete;
        ~Visit() { --client_.visits_; }

        [[nodiscard]] bool has_loop() const { return client_.has_loop(); }

      private:
        AsioClient& client_;
    };

    /// Empty once the event loop is being destroyed.
    [[nodiscard]] Executor executor_if_any() {
        const Visit visit{*this};
        return visit.has_loop() ? executor_ : Executor{};
    }
    /// REQUIRES: a `Visit` has found the event loop, or the caller is a handler of that loop.
    [[nodiscard]] const Executor& executor() const {
        KUNCI_ASSERT(static_cast<bool>(executor_));
        return executor_;
    }
    /// For the engine's thread-safe functions.
    [[nodiscard]] const AsyncEngine& engine() const { return *engine_; }

    /// Leaves it to `stop` to stop the token of each lost lock. It is called on the executor, and must not throw.
    /// REQUIRES: no operation has begun.
    void stop_tokens_with(std::function<void(std::stop_source&)> stop) { stop_ = std::move(stop); }

    /// Returns `read(engine)`. The engine does not run for that. In a forked child, only a tenure may be asked.
    template <typename Read>
    auto read(Read read) {
        const Lock lock = is_inherited() ? Lock{} : Lock{mutex};
        return read(*engine_);
    }

    /// Calls `start(engine)`, and sees to it that the engine runs. No handler runs inside this function.
    template <typename Start>
    void begin(Start start) {
        if (is_inherited()) return;
        const Lock lock{mutex};
        nodes_->use();
        start(*engine_);
        go_on();
    }

    void cancel(AsyncCall& call) noexcept {
        if (is_inherited()) return;
        const Lock lock{mutex};
        if (call.running == nullptr) return;
        call.running->cancel();
        go_on();
    }

    /// Frees the lock of an acquire whose result no handler has got, and empties that result.
    void give_back(AsyncCall& call) noexcept {
        begin([&](AsyncEngine& engine) { engine.give_back(call); });
        call.tenure = nullptr;  // the engine has not done that in a forked child, where it does not run
        call.token.reset();
    }

    void abandon(const std::shared_ptr<detail::AsyncTenure>& tenure) noexcept {
        if (is_inherited()) return;
        const Lock lock{mutex};
        if (engine_->abandon(tenure)) go_on();
    }

  private:
    /// Marks the calling thread as one that runs this client's handlers, and so is on its executor.
    struct DeliveringScope {
        explicit DeliveringScope(const AsioClient& client) : before{std::exchange(delivering, &client)} {}
        DeliveringScope(const DeliveringScope&) = delete;
        DeliveringScope& operator=(const DeliveringScope&) = delete;
        ~DeliveringScope() { delivering = before; }

        const AsioClient* const before;
    };

    /// A lone command is sent at once. While others are in flight, commands gather until the next turn, and are
    /// sent together.
    void go_on() noexcept {
        try {
            if (stage_ == Stage::ended) return stand_in_.go_on();
            if (is_turn_posted_ || !has_loop()) return;
            const bool may_send = nodes_->sends_anywhere() || delivering == this;
            if (!may_send || nodes_->has_commands()) return post_turn();
            advance();
            if (engine_->has_deliveries() || may_rest()) post_turn();
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch)
            // Out of memory. The work is done in the next turn that anything causes.
        }
    }

    void post_turn() {
        Net::post(executor_, [self = this->shared_from_this()] {
            self->take_turn_after([&] { self->is_turn_posted_ = false; });
        });
        is_turn_posted_ = true;
    }

    void take_turn(Lock lock) override {
        if (!has_loop()) return;
        advance();
        try {
            if (engine_->has_deliveries() && tell_losses(lock) && notifier_ == std::thread::id{})
                deliver(engine_->take_deliveries(), lock);
        } catch (...) {  // a handler has thrown
            if (resume(lock) && may_rest()) rest();
            throw;
        }
        // This comes last, because a handler often starts the next operation. The waits then stay as they are.
        if (resume(lock) && may_rest()) rest();
    }

    /// Locks the mutex again after the application's code has run. Returns false if the turn must end, because that
    /// code has forked, or has destroyed the client of a stopped loop.
    [[nodiscard]] bool resume(Lock& lock) {
        if (is_inherited()) return false;
        if (!lock) lock.lock();
        return has_loop();
    }

    /// No loss waits for the observer. Nor does it wait for another holder's callback, if a thread is free.
    [[nodiscard]] bool tell_losses(Lock& lock) {
        while (std::optional<std::stop_source> lost = engine_->take_loss()) {
            if (engine_->has_deliveries() && !is_turn_posted_) post_turn();
            lock.unlock();
            stop_(*lost);
            if (!resume(lock)) return false;
        }
        return true;
    }

    /// Drops the mutex meanwhile. Only one handler runs inside the turn, so a handler that throws or takes long
    /// holds up no other.
    void deliver(Deliveries deliveries, Lock& lock) {
        if (!deliveries.callbacks.empty()) notify(deliveries.callbacks, lock);
        if (deliveries.calls.empty()) return;
        if (lock) lock.unlock();
        {
            const DeliveringScope scope{*this};
            const auto calls = std::move(deliveries.calls);  // destroyed without the mutex
            for (auto each = std::next(calls.begin()); each != calls.end(); ++each) (*each)->complete(false);
            calls.front()->complete(true);
        }
        if (resume(lock) && is_turn_posted_) advance();  // the posted turn must deliver, but need not send
    }

    /// Only losses are told meanwhile. So events keep their order, and come before later handlers.
    void notify(const std::vector<std::function<void()>>& callbacks, Lock& lock) noexcept {
        notifier_ = std::this_thread::get_id();
        lock.unlock();
        for (const auto& callback : callbacks) callback();
        if (is_inherited()) return;
        lock.lock();
        notifier_ = {};
        notified_.notify_all();
        if (engine_->has_deliveries()) go_on();
    }

    /// Whether the event loop may end.
    [[nodiscard]] bool may_rest() const {
        return !nodes_->has_commands() && (idle_timer_ ? !engine_->is_urgent() : engine_->is_idle());
    }
    [[nodiscard]] bool has_loop() const { return stage_ == Stage::running; }

    /// Runs the engine, and then waits for what it needs. The timer is set again only for an earlier time, so
    /// commands in quick succession do not touch it.
    void advance() {
        run_at_ = nodes_->run(*engine_, std::exchange(has_timer_fired_, false));
        if (may_rest()) return;
        const TimePoint next = std::min(run_at_, nodes_->await());
        if (alarm_ <= next && alarm_ != TimePoint::max()) return;
        const TimePoint now = SteadyClock::now();
        const Duration sleep = sleep_from(now, next);
        timer_->expires_after(sleep);
        timer_->async_wait([self = this->shared_from_this()](Net::ErrorCode error) {
            if (error) return;
            self->take_turn_after([&] {
                self->alarm_ = TimePoint::max();
                self->has_timer_fired_ = true;
            });
        });
        alarm_ = now + sleep;
    }

    void rest() {
        nodes_->rest();
        timer_->cancel();
        alarm_ = TimePoint::max();
        self_ = nullptr;  // the turn has another reference
        if (!idle_timer_ || (engine_->is_idle() && !engine_->is_subscribed())) return;
        idle_timer_->set(sleep_from(SteadyClock::now(), run_at_), [weak = this->weak_from_this()] {
            if (const auto self = weak.lock()) self->wake();
        });
    }

    void wake() {
        if (is_inherited()) return;
        const Lock lock{mutex};
        if (has_loop() && !is_turn_posted_) post_turn();
    }

    // ---- the end, and forks ----------------------------------------------------------------------------

    /// Waits for an observer that another thread is calling, because the application may destroy it next. Without
    /// a running event loop, it also waits for the releases.
    void close() noexcept {
        if (is_inherited()) return;
        Lock lock{mutex};
        engine_->close();
        is_closed_ = true;
        if (has_loop() && !engine_->is_idle()) {
            const bool is_stopped =
                nodes_->sends_anywhere() && idle_timer_ && idle_timer_->is_context_stopped();
            if (is_stopped) {
                leave_loop();
                stage_ = Stage::ended;
            } else {
                self_ = this->shared_from_this();
            }
        }
        if (!engine_->is_idle()) go_on();
        if (stage_ == Stage::ended) stand_in_.await_releases(lock, true);
        notified_.wait(lock, [this] {
            return notifier_ == std::thread::id{} || notifier_ == std::this_thread::get_id();
        });
    }

    /// A forked child leaks the client. It stays reachable from a static list, so leak checkers do not report it.
    static void destroy(AsioClient* client) noexcept {
        static std::atomic<AsioClient*> left{nullptr};
        if (client->is_inherited()) {
            client->next_left_ = left.exchange(client);
        } else {
            delete client;
        }
    }

    void leave_loop() noexcept {
        nodes_->leave_loop();
        idle_timer_.reset();
        timer_.reset();
        executor_ = {};
    }

    /// Destroys the handlers of all operations, as Asio does with its own. They may own guards and this client.
    void on_shutdown() noexcept override {
        if (Stage running = Stage::running; !stage_.compare_exchange_strong(running, Stage::ending)) return;
        while (visits_ != 0 && !is_inherited()) std::this_thread::yield();
        Deliveries dropped;  // destroyed without the mutex
        // In a forked child, the mutex may never become free. The client is then left as it is.
        const Lock lock = is_inherited() ? Lock{mutex, std::try_to_lock} : Lock{mutex};
        if (!lock) return;
        self_ = this->shared_from_this();
        nodes_->note_end_of_loop();
        engine_->end_loop();
        dropped = engine_->take_deliveries();
        leave_loop();
    }

    void on_end() noexcept override {
        if (is_inherited()) return;
        const Lock lock{mutex};
        if (stage_ != Stage::ending) return;
        stage_ = Stage::ended;
        go_on();
    }

    void after_end() noexcept override {
        if (is_inherited()) return;
        Lock lock{mutex};
        stand_in_.await_releases(lock, is_closed_);
        self_ = nullptr;  // the caller has another reference
    }

    /// Ends the operations of the parent, so that they keep no work running in the child.
    ///
    /// It does without the mutex, which a thread of the parent may have held to ask a guard. Asio requires that no
    /// thread has used the context meanwhile.
    void on_fork() override {
        if (!is_inherited() || !has_loop()) return;
        engine_->leave_to_parent();
        nodes_->leave_loop();
        idle_timer_.reset();
        timer_->cancel();
        const Deliveries deliveries = engine_->take_deliveries();
        while (std::optional<std::stop_source> lost = engine_->take_loss()) lost->request_stop();
        for (const auto& each : deliveries.calls) each->complete(false);
    }

    enum class Stage : std::uint8_t {
        running,
        ending,  // the context is destroying its handlers; the releases gather
        ended,   // the stand-in runs the engine
    };

    Executor executor_;
    const std::unique_ptr<Nodes> nodes_;
    const std::unique_ptr<AsyncEngine> engine_;
    std::optional<typename Net::Timer> timer_;
    std::optional<IdleTimer<Net>> idle_timer_ = IdleTimer<Net>::on(executor_);
    StandIn stand_in_{*nodes_, *engine_};
    std::function<void(std::stop_source&)> stop_ = [](std::stop_source& lost) { lost.request_stop(); };
    std::atomic<Stage> stage_{Stage::running};
    std::atomic<int> visits_{0};
    // The context may destroy the handlers that keep a client with releases alive.
    std::shared_ptr<AsioClient> self_;
    TimePoint run_at_ = TimePoint::max();
    TimePoint alarm_ = TimePoint::max();
    bool has_timer_fired_ = false;
    bool is_turn_posted_ = false;
    bool is_closed_ = false;
    std::thread::id notifier_;  // the thread that is calling the observer, if any
    os::ConditionVariable notified_;
    AsioClient* next_left_ = nullptr;
    static inline thread_local const AsioClient* delivering = nullptr;
};

}  // namespace kunci::detail::asio
