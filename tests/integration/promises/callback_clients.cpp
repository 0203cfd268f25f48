#include <kunci/callback.hpp>
#include <kunci/hiredis.hpp>

#include "clients.hpp"
#include "guard_of.hpp"
#include "support/answer.hpp"
#include "support/at_destruction.hpp"
#include "support/process_facts.hpp"

#include <functional>
#include <stdexcept>

namespace kunci::test::promises {
namespace callback_clients {

/// Calls `start(callback)`, and does with the answer what a blocking call does: it throws if `code` is null, and for an
/// invalid argument.
template <typename Value, typename Start>
Value await(std::error_code* code, Start start) {
    const Answer<Value> answer;
    start(answer);
    const CallbackError error = answer.take_error();
    if (code == nullptr || error.code() == std::errc::invalid_argument) error.rethrow();
    if (code != nullptr) *code = error.code();
    return answer.take();
}

inline constexpr auto ignore = [](const CallbackError& /*error*/, const auto& /*result*/) {};

template <typename Real>
class CallbackGuard final : public GuardOf<Real> {
  public:
    using GuardOf<Real>::GuardOf;

    bool release(std::error_code* error) override {
        return await<bool>(error, [this](auto callback) { this->guard_.release(callback); });
    }
    void start_release() override { this->guard_.release(ignore); }
};

class CallbackClient final : public Client::Any {
  public:
    CallbackClient(const std::vector<std::string>& urls, const HiredisOptions& connection,
                   ClientOptions options)
        : locks_{hiredis_connections(urls, connection), std::move(options)} {}

    std::optional<Guard> lock(std::string_view key, const LockOptions& given, Client::Busy busy,
                              std::error_code* error) override {
        if (busy == Client::Busy::no_failure) {
            return wrap(await<std::optional<CallbackLockGuard>>(error, [&](auto callback) {
                locks_.try_lock(key, options_of(given), given.cancel, callback);
            }));
        }
        auto guard = await<CallbackLockGuard>(
            error, [&](auto callback) { locks_.lock(key, options_of(given), given.cancel, callback); });
        return wrap_unless(error, std::move(guard));
    }
    std::optional<Guard> lock_all(const std::vector<std::string>& keys, const LockOptions& given,
                                  Client::Busy busy, std::error_code* error) override {
        if (busy == Client::Busy::no_failure) {
            return wrap(await<std::optional<CallbackMultiLockGuard>>(error, [&](auto callback) {
                locks_.try_lock_all(keys, options_of(given), given.cancel, callback);
            }));
        }
        auto guard = await<CallbackMultiLockGuard>(
            error, [&](auto callback) { locks_.lock_all(keys, options_of(given), given.cancel, callback); });
        return wrap_unless(error, std::move(guard));
    }
    std::optional<LockToken> acquire(std::string_view key, const LockOptions& given, Client::Busy busy,
                                     std::error_code* error) override {
        return await<std::optional<LockToken>>(error, [&](auto callback) {
            if (busy == Client::Busy::no_failure)
                return locks_.try_acquire(key, options_of(given), given.cancel, callback);
            locks_.acquire(key, options_of(given), given.cancel, callback);
        });
    }
    bool release(LockToken& token, std::error_code* error) override {
        return await<bool>(error, [&](auto callback) { locks_.release(std::ref(token), callback); });
    }
    bool refresh(LockToken& token, TimeSpan ttl, std::error_code* error) override {
        return await<bool>(error, [&](auto callback) { locks_.refresh(std::ref(token), ttl, callback); });
    }

    void run_as_leader(const std::string& /*key*/, const LockOptions& /*options*/,
                       const Term& /*term*/) override {
        throw std::logic_error("the callback client has no run_as_leader");
    }

    void start_job(const std::string& key, const LockOptions& options) override {
        objects_.push_back(
            std::make_shared<Guard>(lock(key, options, Client::Busy::failure, nullptr).value()));
    }
    void start_waiter(const std::string& key, const LockOptions& options) override {
        locks_.lock(key, options_of(options), ignore);
    }
    void release_at_the_end(const LockToken& token) override {
        objects_.push_back(at_destruction([this, token] { locks_.release(token, ignore); }));
    }
    void release_at_the_end(Guard guard) override { objects_.push_back(releasing(std::move(guard))); }

  private:
    template <typename Real>
    static std::optional<Guard> wrap(std::optional<Real> guard) {
        if (!guard) return std::nullopt;
        return Guard{std::make_unique<CallbackGuard<Real>>(*std::move(guard))};
    }
    template <typename Real>
    static std::optional<Guard> wrap_unless(const std::error_code* error, Real guard) {
        if (error != nullptr && *error) return std::nullopt;
        return wrap(std::optional{std::move(guard)});
    }

    CallbackLockClient locks_;
    std::vector<std::shared_ptr<void>> objects_;
};

class CallbackRuntime final : public Runtime {
  public:
    Client client(const std::vector<std::string>& urls, const HiredisOptions& connection,
                  ClientOptions options) override {
        return Client{std::make_unique<CallbackClient>(urls, connection, std::move(options))};
    }
    bool holds_in_child(const std::function<bool()>& check) override { return test::holds_in_child(check); }
};

}  // namespace callback_clients

std::unique_ptr<Runtime> callback_runtime() {
    return std::make_unique<callback_clients::CallbackRuntime>();
}

}  // namespace kunci::test::promises
