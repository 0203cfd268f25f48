#include <kunci/hiredis.hpp>

#include "clients.hpp"
#include "guard_of.hpp"
#include "support/at_destruction.hpp"
#include "support/process_facts.hpp"

#include <condition_variable>
#include <mutex>
#include <thread>

namespace kunci::test::promises {
namespace blocking_clients {

template <typename Real>
class BlockingGuard final : public GuardOf<Real> {
  public:
    using GuardOf<Real>::GuardOf;

    bool release(std::error_code* error) override {
        return error ? this->guard_.release(*error) : this->guard_.release();
    }
    void start_release() override {
        std::error_code ignored;
        release(&ignored);
    }
};

class BlockingClient final : public Client::Any {
  public:
    BlockingClient(std::shared_ptr<LockOperations> locks, bool own_refresher)
        : locks_{std::move(locks)}, own_refresher_{own_refresher} {}
    ~BlockingClient() override {
        for (std::jthread& each : waiters_) each.request_stop();
    }

    std::optional<Guard> lock(std::string_view key, const LockOptions& given, Client::Busy busy,
                              std::error_code* error) override {
        LockOptions options = given;
        options.own_refresher |= own_refresher_;
        if (busy == Client::Busy::no_failure)
            return wrap(error ? locks_->try_lock(key, options, *error) : locks_->try_lock(key, options));
        return wrap(error ? locks_->lock(key, options, *error) : locks_->lock(key, options));
    }
    std::optional<Guard> lock_all(const std::vector<std::string>& keys, const LockOptions& options,
                                  Client::Busy busy, std::error_code* error) override {
        if (busy == Client::Busy::no_failure)
            return wrap(error ? locks_->try_lock_all(keys, options, *error)
                              : locks_->try_lock_all(keys, options));
        return wrap(error ? locks_->lock_all(keys, options, *error) : locks_->lock_all(keys, options));
    }
    std::optional<LockToken> acquire(std::string_view key, const LockOptions& options, Client::Busy busy,
                                     std::error_code* error) override {
        if (busy == Client::Busy::no_failure)
            return error ? locks_->try_acquire(key, options, *error) : locks_->try_acquire(key, options);
        return error ? locks_->acquire(key, options, *error) : locks_->acquire(key, options);
    }
    bool release(LockToken& token, std::error_code* error) override {
        return error ? locks_->release(token, *error) : locks_->release(token);
    }
    bool refresh(LockToken& token, TimeSpan ttl, std::error_code* error) override {
        return error ? locks_->refresh(token, ttl, *error) : locks_->refresh(token, ttl);
    }

    void run_as_leader(const std::string& key, const LockOptions& options, const Term& term) override {
        locks_->run_as_leader(key, options, [&](const std::stop_token& step_down, const LockGuard& guard) {
            if (!term.begin(guard.fencing_token())) return;
            std::mutex mutex;
            std::unique_lock lock{mutex};
            std::condition_variable_any{}.wait(lock, step_down, [] { return false; });
            term.step_down();
        });
    }

    void start_job(const std::string& key, const LockOptions& options) override {
        jobs_.push_back(locks_->lock(key, options));
    }
    void start_waiter(const std::string& key, const LockOptions& given) override {
        waiters_.emplace_back([this, key, options = given](const std::stop_token& stop) mutable {
            options.cancel = stop;
            std::error_code ignored;
            static_cast<void>(locks_->lock(key, options, ignored));
        });
    }
    void release_at_the_end(const LockToken& token) override {
        objects_.push_back(at_destruction([locks = locks_, token] {
            std::error_code ignored;
            static_cast<void>(locks->release(token, ignored));
        }));
    }
    void release_at_the_end(Guard guard) override { objects_.push_back(releasing(std::move(guard))); }

  private:
    template <typename Real>
    static std::optional<Guard> wrap(std::optional<Real> guard) {
        if (!guard) return std::nullopt;
        return Guard{std::make_unique<BlockingGuard<Real>>(*std::move(guard))};
    }

    std::shared_ptr<LockOperations> locks_;
    bool own_refresher_;
    std::vector<LockGuard> jobs_;
    std::vector<std::shared_ptr<void>> objects_;
    std::vector<std::jthread> waiters_;
};

class BlockingRuntime final : public Runtime {
  public:
    explicit BlockingRuntime(bool own_refresher) : own_refresher_{own_refresher} {}

    Client client(const std::vector<std::string>& urls, const HiredisOptions& connection,
                  ClientOptions options) override {
        return Client{std::make_unique<BlockingClient>(
            make_lock_client(hiredis_connections(urls, connection), std::move(options)), own_refresher_)};
    }
    bool holds_in_child(const std::function<bool()>& check) override { return test::holds_in_child(check); }

  private:
    bool own_refresher_;
};

}  // namespace blocking_clients

std::unique_ptr<Runtime> blocking_runtime(bool own_refresher) {
    return std::make_unique<blocking_clients::BlockingRuntime>(own_refresher);
}

}  // namespace kunci::test::promises
