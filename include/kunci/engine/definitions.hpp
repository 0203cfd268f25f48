#pragma once

#include <kunci/detail/factory.hpp>
#include <kunci/engine/common/many_nodes.hpp>
#include <kunci/engine/driver/fenced_client.hpp>
#include <kunci/engine/driver/lock_engine.hpp>
#include <kunci/engine/driver/threaded_nodes.hpp>

#include <memory>
#include <utility>

namespace kunci::detail {

// Defines the functions that detail/factory.hpp declares and documents.

template <typename OnDemand>
std::shared_ptr<Engine> make_engine(std::unique_ptr<Transport> transport, Clock& clock,
                                    ClientOptions&& options) {
    return std::make_shared<driver::LockEngine<OnDemand>>(std::move(transport), clock, std::move(options));
}

template <typename OnDemand>
std::unique_ptr<Transport> make_quorum(std::unique_ptr<Transport> servers, Clock& clock) {
    const std::shared_ptr<Transport> shared{std::move(servers)};
    return std::make_unique<common::ManyNodes<OnDemand>>(
        shared, driver::with_threads_if_needed<OnDemand>(shared, clock), clock);
}

template <typename OnDemand>
std::unique_ptr<Store> make_store(std::unique_ptr<Transport> transport, Clock& clock,
                                  TimeSpan operation_timeout) {
    return std::make_unique<driver::FencedClient<OnDemand>>(std::move(transport), clock, operation_timeout);
}

}  // namespace kunci::detail
