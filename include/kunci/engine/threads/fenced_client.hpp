#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/interface/store.hpp>
#include <kunci/engine/protocol/queries/fenced_call.hpp>
#include <kunci/engine/tasks/transport/addresses.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::threads {

/// Implements `FencedStore` for any connection. Runs a `protocol::FencedCall` with one deadline for each call.
/// Thread-safe.
template <typename OnDemand>  // see factory.hpp
class FencedClient final : public Store {
  public:
    FencedClient(std::unique_ptr<Transport> transport, Clock& clock, TimeSpan operation_timeout)
        : transport_{std::move(transport)}, clock_{clock}, operation_timeout_{operation_timeout} {
        validate({.operation_timeout = operation_timeout});
    }

    [[nodiscard]] std::optional<std::string> get(std::string_view key, FencingToken token) override {
        return run(key, std::nullopt, token).value();
    }

    void set(std::string_view key, std::string_view value, FencingToken token) override {
        run(key, value, token);
    }

  private:
    /// Returns the call if it has succeeded. Otherwise throws.
    protocol::FencedCall run(std::string_view key, std::optional<std::string_view> value,
                             FencingToken token) {
        const TimePoint started = clock_.now();
        const Deadline deadline = saturating_add(started, operation_timeout_);
        protocol::FencedCall call{key, value, token,
                                  saturating_until(answered_at_.load(std::memory_order_relaxed), started)};
        while (!call.is_over()) {
            Outcome outcome = execute(*transport_, 0, call.command(), deadline);
            call.on_outcome(std::move(outcome), clock_.now() < deadline);
        }
        if (call.has_reply()) answered_at_.store(clock_.now(), std::memory_order_relaxed);
        if (!call.has_succeeded()) call.fail(tasks::address_in(*transport_));
        return call;
    }

    std::unique_ptr<Transport> transport_;
    Clock& clock_;
    const Duration operation_timeout_;
    // The time of the last reply. Before the first reply it is max, so that no PING is sent.
    // Relaxed: it only decides whether a PING goes first. The server checks the fencing token either way.
    std::atomic<TimePoint> answered_at_{TimePoint::max()};
};

}  // namespace kunci::detail::threads
