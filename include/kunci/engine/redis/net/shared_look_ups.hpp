#pragma once

#include <kunci/engine/redis/net/endpoint.hpp>

#include <condition_variable>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kunci::detail::redis {

/// Looks up names for all links of one connection, with at most one look-up in flight for each name. Copies share
/// that. Thread-safe.
class SharedLookUps {
  public:
    using Function = Addresses (*)(const std::string& host, std::uint16_t port, int flags);

    SharedLookUps() = default;
    explicit SharedLookUps(Function function) : function_{function} {}

    /// May block for any time.
    [[nodiscard]] Addresses operator()(const std::string& host, std::uint16_t port) const {
        std::unique_lock lock{state_->mutex};
        const auto [entry, is_first] = state_->in_flight.try_emplace(host, std::make_shared<Result>());
        const std::shared_ptr<Result> result = entry->second;
        if (is_first) {
            lock.unlock();
            Addresses found = look_up(host, port);
            lock.lock();
            *result = std::move(found);
            state_->in_flight.erase(entry);
            state_->done.notify_all();
        }
        state_->done.wait(lock, [&] { return result->has_value(); });
        Addresses addresses = **result;
        for (Endpoint& each : addresses.endpoints) each.set_port(port);
        return addresses;
    }

  private:
    using Result = std::optional<Addresses>;

    struct State {
        std::mutex mutex;
        std::condition_variable done;
        std::map<std::string, std::shared_ptr<Result>> in_flight;
    };

    [[nodiscard]] Addresses look_up(const std::string& host, std::uint16_t port) const noexcept {
        try {
            return function_(host, port, 0);
        } catch (const std::exception&) {
            return {{}, {}, true};  // out of memory: an error text might not fit either
        }
    }

    Function function_ = get_addresses;
    std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace kunci::detail::redis
