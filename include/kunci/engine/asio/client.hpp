#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/async_engine.hpp>
#include <kunci/detail/async_factory.hpp>
#include <kunci/engine/asio/idle_timer.hpp>
#include <kunci/engine/asio/nodes.hpp>
#include <kunci/engine/asio/shutdown.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <exception>
#include <functional>
#include <iterator>
#include <memory>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::asio_detail {

/// Runs a `detail::AsyncEngine` on an Asio executor. Thread-safe. `Net` names the parts of one Asio.
///
/// A mutex guards the engine, so that an operation needs no trip through a strand to begin. Nothing blocks
/// while it is held. Only an active client has work in the event loop.
template <typename Net>
class Client final : public Host, public ShutdownListener, public std::enable_shared_from_this<Client<Net>> {
    using Lock = std::unique_lock<std::mutex>;

  public:
    using Executor = typename Net::Executor;
    /// A reference of the application, through a lock client, a guard or an operation. The engine is closed when
    /// the last one is gone. Never drop one with the mutex held.
    using Handle = std::shared_ptr<Client>;

    /// Throws `std::invalid_argument` for invalid arguments.
    [[nodiscard]] static Handle make(const Executor& executor, std::unique_ptr<Nodes> nodes, bool is_quorum,
                                     ClientOptions options) {
        if (!executor) throw std::invalid_argument("kunci: a lock client needs an executor");
        auto engine =
            detail::make_async_engine(*nodes, is_quorum, SystemClock::instance(), std::move(options));
        auto client = std::make_shared<Client>(executor, std::move(nodes), std::move(engine));
        client->nodes_->host = client;
        Net::template use_service<ShutdownService<Net>>(executor).add(client);
        return Handle{client.get(), [client](Client*) mutable { std::exchange(client, nullptr)->close(); }};
    }

    Client(const Executor& executor, std::unique_ptr<Nodes> nodes,
           std::unique_ptr<detail::AsyncEngine> engine)
        : executor_{executor},
          nodes_{std::move(nodes)},
          engine_{std::move(engine)},
          timer_{std::in_place, executor} {}
    virtual ~Client() = default;

    [[nodiscard]] const Executor& executor() const { return executor_; }
    /// For the engine's thread-safe functions.
    [[nodiscard]] const detail::AsyncEngine& engine() const { return *engine_; }

    /// Returns `read(engine)`. The engine does not run for that.
    template <typename Read>
    auto read(Read read) {
        const Lock lock{mutex};
        return read(*engine_);
    }

    /// Calls `start(engine)`, and sees to it that the engine runs. No handler runs inside this function.
    template <typename Start>
    void begin(Start start) {
        const Lock lock{mutex};
        start(*engine_);
        go_on();
    }

    void cancel(detail::AsyncCall& call) noexcept {
        const Lock lock{mutex};
        if (call.running == nullptr) return;
        call.running->cancel();
        go_on();
    }

    void abandon(const std::shared_ptr<detail::AsyncTenure>& tenure) noexcept {
        const Lock lock{mutex};
        if (engine_->abandon(tenure)) go_on();
    }

  private:
    /// Asio's clock stands still while the machine is suspended, and a lease does not.
    static constexpr Duration longest_sleep = std::chrono::seconds{1};

    /// Marks the calling thread as one that runs this client's handlers, and so is on its executor.
    struct DeliveringScope {
        explicit DeliveringScope(const Client& client) : before{std::exchange(delivering, &client)} {}
        DeliveringScope(const DeliveringScope&) = delete;
        DeliveringScope& operator=(const DeliveringScope&) = delete;
        ~DeliveringScope() { delivering = before; }

        const Client* const before;
    };

    /// Waits for an observer that another thread is calling, because the application may destroy it next.
    void close() noexcept {
        Lock lock{mutex};
        engine_->close();
        if (!engine_->is_idle()) go_on();
        notified_.wait(lock, [this] {
            return notifier_ == std::thread::id{} || notifier_ == std::this_thread::get_id();
        });
    }

    /// A lone command is sent at once. While others are in flight, commands gather until the next turn, and are
    /// sent together.
    void go_on() noexcept {
        try {
            if (is_shut_down()) return run();
            if (is_turn_posted_) return;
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
            Lock lock{self->mutex};
            self->is_turn_posted_ = false;
            self->take_turn(std::move(lock));
        });
        is_turn_posted_ = true;
    }

    void take_turn(Lock lock) override {
        if (is_shut_down()) return;
        advance();
        try {
            if (engine_->has_deliveries() && notifier_ == std::thread::id{})
                deliver(engine_->take_deliveries(), lock);
        } catch (...) {  // a handler has thrown
            if (!lock.owns_lock()) lock.lock();
            if (may_rest()) rest();
            throw;
        }
        // This comes last, because a handler often starts the next operation. The waits then stay as they are.
        if (may_rest()) rest();
    }

    /// Drops the mutex meanwhile. Only one handler runs inside the turn, so a handler that throws or takes long
    /// holds up no other.
    void deliver(detail::Deliveries deliveries, Lock& lock) {
        if (!deliveries.callbacks.empty()) notify(deliveries.callbacks, lock);
        if (deliveries.calls.empty()) return;
        lock.unlock();
        {
            const DeliveringScope scope{*this};
            const auto calls = std::move(deliveries.calls);  // destroyed without the mutex
            for (auto each = std::next(calls.begin()); each != calls.end(); ++each) (*each)->complete(false);
            calls.front()->complete(true);
        }
        lock.lock();
        if (is_turn_posted_) advance();  // the posted turn must deliver, but need not send
    }

    /// Nothing else is delivered meanwhile. So events keep their order, and come before later handlers.
    void notify(const std::vector<std::function<void()>>& callbacks, Lock& lock) noexcept {
        notifier_ = std::this_thread::get_id();
        lock.unlock();
        for (const auto& callback : callbacks) callback();
        lock.lock();
        notifier_ = {};
        notified_.notify_all();
        if (engine_->has_deliveries()) go_on();
    }

    void run() {
        static_cast<void>(nodes_->poll(std::exchange(has_timer_fired_, false)));
        do run_at_ = engine_->run();
        while (nodes_->poll(false));
    }

    /// Whether the event loop may end.
    [[nodiscard]] bool may_rest() const {
        return !nodes_->has_commands() && (idle_timer_ ? !engine_->is_urgent() : engine_->is_idle());
    }
    [[nodiscard]] bool is_shut_down() const { return !timer_; }

    /// Runs the engine, and then waits for what it needs. The timer is set again only for an earlier time, so
    /// commands in quick succession do not touch it.
    void advance() {
        run();
        if (may_rest()) return;
        const TimePoint next = (std::min)(run_at_, nodes_->await());
        if (alarm_ <= next && alarm_ != (TimePoint::max)()) return;
        const TimePoint now = SteadyClock::now();
        const Duration sleep = sleep_from(now, next);
        timer_->expires_after(sleep);
        timer_->async_wait([self = this->shared_from_this()](typename Net::ErrorCode error) {
            if (error) return;
            Lock lock{self->mutex};
            self->alarm_ = (TimePoint::max)();
            self->has_timer_fired_ = true;
            self->take_turn(std::move(lock));
        });
        alarm_ = now + sleep;
    }

    void rest() {
        nodes_->rest();
        timer_->cancel();
        alarm_ = (TimePoint::max)();
        if (!idle_timer_ || (engine_->is_idle() && !engine_->is_subscribed())) return;
        idle_timer_->set(sleep_from(SteadyClock::now(), run_at_), [weak = this->weak_from_this()] {
            if (const auto self = weak.lock()) self->wake();
        });
    }

    void wake() {
        const Lock lock{mutex};
        if (!is_turn_posted_) post_turn();
    }

    [[nodiscard]] static Duration sleep_from(TimePoint now, TimePoint until) {
        return (std::min)(saturating_until(now, until), longest_sleep);
    }

    /// Destroys the handlers of all operations, as Asio does with its own. They may own guards and this client.
    /// The releases of guards are still written, if that takes no waiting.
    void on_shutdown() noexcept override {
        detail::Deliveries dropped;  // destroyed without the mutex
        const Lock lock{mutex};
        engine_->cancel_all();
        dropped = engine_->take_deliveries();
        nodes_->shut_down();
        idle_timer_.reset();
        timer_.reset();
        executor_ = {};
        go_on();
    }

    Executor executor_;
    const std::unique_ptr<Nodes> nodes_;
    const std::unique_ptr<detail::AsyncEngine> engine_;
    std::optional<typename Net::Timer> timer_;  // empty once the event loop is being destroyed
    std::optional<IdleTimer<Net>> idle_timer_ = IdleTimer<Net>::on(executor_);
    TimePoint run_at_ = (TimePoint::max)();
    TimePoint alarm_ = (TimePoint::max)();
    bool has_timer_fired_ = false;
    bool is_turn_posted_ = false;
    std::thread::id notifier_;  // the thread that is calling the observer, if any
    std::condition_variable notified_;
    static inline thread_local const Client* delivering = nullptr;
};

}  // namespace kunci::asio_detail
