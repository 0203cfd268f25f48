#pragma once

#include <kunci/client_options.hpp>
#include <kunci/engine/async_factory.hpp>
#include <kunci/engine/loop/lock_loop.hpp>
#include <kunci/engine/loop/node_transport.hpp>
#include <kunci/engine/tasks/transport/many_nodes.hpp>

#include <memory>
#include <utility>

namespace kunci::detail {

// Defines the function that engine/async_factory.hpp declares and documents.

template <typename OnDemand>
std::unique_ptr<AsyncEngine> make_async_engine(AsyncNodes& nodes, bool is_quorum, const Clock& clock,
                                               ClientOptions&& options) {
    std::shared_ptr<Transport> transport = std::make_shared<loop::NodeTransport>(nodes);
    if (is_quorum) transport = std::make_shared<tasks::ManyNodes<OnDemand>>(transport, transport, clock);
    return std::make_unique<loop::LockLoop<OnDemand>>(nodes, std::move(transport), clock, std::move(options));
}

}  // namespace kunci::detail
