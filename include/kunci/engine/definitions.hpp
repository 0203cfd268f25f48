#pragma once

#include <kunci/engine/factory.hpp>
#include <kunci/engine/tasks/transport/many_nodes.hpp>
#include <kunci/engine/threads/fenced_client.hpp>
#include <kunci/engine/threads/lock_engine.hpp>
#include <kunci/engine/threads/submitting.hpp>

#include <memory>
#include <utility>

namespace kunci::detail {

// Defines the functions that engine/factory.hpp declares and documents.

template <typename OnDemand>
std::shared_ptr<Engine> make_engine(std::unique_ptr<Transport> transport, Clock& clock,
                                    ClientOptions&& options) {
    return std::make_shared<threads::LockEngine<OnDemand>>(std::move(transport), clock, std::move(options));
}

template <typename OnDemand>
std::unique_ptr<Transport> make_quorum(std::unique_ptr<Transport> servers, Clock& clock) {
    const std::shared_ptr<Transport> shared{std::move(servers)};
    return std::make_unique<tasks::ManyNodes<OnDemand>>(
        shared, threads::with_threads_if_needed<OnDemand>(shared, clock), clock);
}

template <typename OnDemand>
std::unique_ptr<Store> make_store(std::unique_ptr<Transport> transport, Clock& clock,
                                  TimeSpan operation_timeout) {
    return std::make_unique<threads::FencedClient<OnDemand>>(std::move(transport), clock, operation_timeout);
}

}  // namespace kunci::detail
