#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include "clients.hpp"
#include "guard_of.hpp"
#include "support/at_destruction.hpp"
#include "support/process_facts.hpp"

#include <asio/bind_cancellation_slot.hpp>
#include <asio/co_spawn.hpp>
#include <asio/detached.hpp>
#include <asio/executor_work_guard.hpp>
#include <asio/io_context.hpp>
#include <asio/post.hpp>
#include <asio/steady_timer.hpp>
#include <asio/strand.hpp>
#include <asio/this_coro.hpp>
#include <asio/use_awaitable.hpp>

#include <chrono>
#include <exception>
#include <future>
#include <stdexcept>
#include <thread>

namespace kunci::test::promises {
namespace asio_clients {

template <typename Value>
asio::awaitable<void> store(asio::awaitable<Value> task, std::function<void(Value)> keep,
                            std::exception_ptr& thrown) {
    try {
        keep(co_await std::move(task));
    } catch (...) {
        thrown = std::current_exception();
    }
}

asio::awaitable<void> work_for_ever() {
    asio::steady_timer timer{co_await asio::this_coro::executor, std::chrono::hours{1}};
    co_await timer.async_wait(asio::use_awaitable);
}

asio::awaitable<void> serve_term(const Term& term, FencingToken token) {
    if (!term.begin(token)) co_return;
    const auto at_the_end = at_destruction(term.step_down);
    co_await work_for_ever();
}

/// Returns whether the call was cancelled.
asio::awaitable<bool> is_cancelled(asio::awaitable<void> call) {
    try {
        co_await std::move(call);
    } catch (const std::system_error& error) {
        if (error.code() != asio::error::operation_aborted) throw;
        co_return true;
    }
    co_return false;
}

class AsioRuntime final : public Runtime {
  public:
    ~AsioRuntime() override { end(); }

    Client client(const std::vector<std::string>& urls, const HiredisOptions& connection,
                  ClientOptions options) override;

    void stop() override {
        if (context_) context_->stop();
        threads_.clear();
    }
    void end() override {
        stop();
        context_.reset();
    }
    bool holds_in_child(const std::function<bool()>& check) override {
        stop();
        context_->restart();
        context_->notify_fork(asio::io_context::fork_prepare);
        const bool holds = test::holds_in_child([&] {
            context_->notify_fork(asio::io_context::fork_child);
            return check();
        });
        context_->notify_fork(asio::io_context::fork_parent);
        start_threads();
        return holds;
    }

    /// Does what `co_await task` does in a coroutine. `cancel` cancels it.
    template <typename Value>
    Value await(asio::awaitable<Value> task, const std::stop_token& cancel = {}) {
        std::optional<Value> value;
        std::exception_ptr thrown;
        run(store<Value>(
                std::move(task), [&value](Value given) { value.emplace(std::move(given)); }, thrown),
            cancel);
        if (thrown) std::rethrow_exception(thrown);
        return std::move(value).value();
    }

    /// Leaves `object` to a handler that is never called.
    void keep_until_the_end(std::shared_ptr<void> object) {
        const auto timer = std::make_shared<asio::steady_timer>(*context_, std::chrono::hours{1});
        timer->async_wait([timer, kept = std::move(object)](std::error_code) {});
    }

  private:
    void start_threads() {
        for (int i = 0; i < 2; ++i) {
            threads_.emplace_back([this] {
                const auto busy = asio::make_work_guard(*context_);
                context_->run();
            });
        }
    }

    void run(asio::awaitable<void> task, const std::stop_token& cancel) {
        struct Call {
            asio::cancellation_signal signal;
            std::promise<void> ended;
            bool has_ended = false;  // guarded by the strand
        };
        const auto call = std::make_shared<Call>();
        const std::future<void> ended = call->ended.get_future();
        const asio::any_io_executor strand = asio::make_strand(*context_);
        const auto on_end = [call, strand](const std::exception_ptr&) {
            call->has_ended = true;
            // Later, when the loop has dropped its copies of an exception. ThreadSanitizer does not see their count.
            asio::post(strand, [call] { call->ended.set_value(); });
        };
        asio::co_spawn(strand, std::move(task), asio::bind_cancellation_slot(call->signal.slot(), on_end));
        const std::stop_callback pass_on{cancel, [&] {
                                             asio::post(strand, [call] {
                                                 if (!call->has_ended)
                                                     call->signal.emit(asio::cancellation_type::terminal);
                                             });
                                         }};
        // A forked child runs the loop itself.
        while (threads_.empty() && ended.wait_for(std::chrono::seconds{0}) != std::future_status::ready) {
            context_->restart();
            context_->run_one();
        }
        ended.wait();
    }

    std::unique_ptr<asio::io_context> context_;
    std::vector<std::jthread> threads_;
};

template <typename Real>
class AsioGuard final : public GuardOf<Real> {
  public:
    AsioGuard(Real guard, AsioRuntime& runtime) : GuardOf<Real>{std::move(guard)}, runtime_{runtime} {}

    bool release(std::error_code* error) override {
        return error ? runtime_.await(this->guard_.release(*error)) : runtime_.await(this->guard_.release());
    }
    void start_release() override { this->guard_.release(asio::detached); }

  private:
    AsioRuntime& runtime_;
};

class AsioClient final : public Client::Any {
  public:
    AsioClient(std::shared_ptr<AsyncLockOperations> locks, AsioRuntime& runtime)
        : locks_{std::move(locks)}, runtime_{runtime} {}

    std::optional<Guard> lock(std::string_view key, const LockOptions& given, Client::Busy busy,
                              std::error_code* error) override {
        const AsyncLockOptions options = options_of(given);
        const auto await = [&](auto task) {
            return wrap<AsyncLockGuard>(runtime_.await(std::move(task), given.cancel));
        };
        if (busy == Client::Busy::no_failure)
            return error ? await(locks_->try_lock(key, options, *error))
                         : await(locks_->try_lock(key, options));
        return error ? await(locks_->lock(key, options, *error)) : await(locks_->lock(key, options));
    }
    std::optional<Guard> lock_all(const std::vector<std::string>& keys, const LockOptions& given,
                                  Client::Busy busy, std::error_code* error) override {
        const AsyncLockOptions options = options_of(given);
        const auto await = [&](auto task) {
            return wrap<AsyncMultiLockGuard>(runtime_.await(std::move(task), given.cancel));
        };
        if (busy == Client::Busy::no_failure)
            return error ? await(locks_->try_lock_all(keys, options, *error))
                         : await(locks_->try_lock_all(keys, options));
        return error ? await(locks_->lock_all(keys, options, *error))
                     : await(locks_->lock_all(keys, options));
    }
    std::optional<LockToken> acquire(std::string_view key, const LockOptions& given, Client::Busy busy,
                                     std::error_code* error) override {
        const AsyncLockOptions options = options_of(given);
        const auto await = [&](auto task) -> std::optional<LockToken> {
            return runtime_.await(std::move(task), given.cancel);
        };
        if (busy == Client::Busy::no_failure) {
            return error ? await(locks_->try_acquire(key, options, *error))
                         : await(locks_->try_acquire(key, options));
        }
        return error ? await(locks_->acquire(key, options, *error)) : await(locks_->acquire(key, options));
    }
    bool release(LockToken& token, std::error_code* error) override {
        return error ? runtime_.await(locks_->release(token, *error))
                     : runtime_.await(locks_->release(token));
    }
    bool refresh(LockToken& token, TimeSpan ttl, std::error_code* error) override {
        return error ? runtime_.await(locks_->refresh(token, ttl, *error))
                     : runtime_.await(locks_->refresh(token, ttl));
    }

    void run_as_leader(const std::string& key, const LockOptions& options, const Term& term) override {
        const auto work = [&term](AsyncLockGuard& guard) { return serve_term(term, guard.fencing_token()); };
        if (runtime_.await(is_cancelled(locks_->run_as_leader(key, options_of(options), work)),
                           options.cancel) &&
            !options.cancel.stop_requested())
            throw std::logic_error("nobody has cancelled the leader");
    }

    void start_job(const std::string& key, const LockOptions& options) override {
        asio::co_spawn(locks_->get_executor(), locks_->with_lock(key, options_of(options), work_for_ever()),
                       asio::detached);
    }
    void start_waiter(const std::string& key, const LockOptions& options) override {
        locks_->lock(key, options_of(options), asio::detached);
    }
    void release_at_the_end(const LockToken& token) override {
        runtime_.keep_until_the_end(
            at_destruction([locks = locks_, token] { locks->release(token, asio::detached); }));
    }
    void release_at_the_end(Guard guard) override {
        runtime_.keep_until_the_end(releasing(std::move(guard)));
    }

  private:
    template <typename Real>
    std::optional<Guard> wrap(std::optional<Real> guard) {
        if (!guard) return std::nullopt;
        return Guard{std::make_unique<AsioGuard<Real>>(*std::move(guard), runtime_)};
    }

    std::shared_ptr<AsyncLockOperations> locks_;
    AsioRuntime& runtime_;
};

Client AsioRuntime::client(const std::vector<std::string>& urls, const HiredisOptions& connection,
                           ClientOptions options) {
    if (!context_) {
        context_ = std::make_unique<asio::io_context>();
        start_threads();
    }
    auto locks =
        make_lock_client(context_->get_executor(), hiredis_connections(urls, connection), std::move(options));
    return Client{std::make_unique<AsioClient>(std::move(locks), *this)};
}

}  // namespace asio_clients

std::unique_ptr<Runtime> asio_runtime() {
    return std::make_unique<asio_clients::AsioRuntime>();
}

}  // namespace kunci::test::promises
