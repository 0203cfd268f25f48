#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/mode.hpp>
#include <kunci/engine/interface/async_engine.hpp>

#include <memory>

namespace kunci::detail {

/// Creates the engine for an event loop. `nodes` and `clock` must outlive it. `is_quorum`: the nodes are those
/// of a Redlock. Throws `std::invalid_argument` for invalid arguments. factory.hpp explains `OnDemand`.
template <typename OnDemand = void>
[[nodiscard]] std::unique_ptr<AsyncEngine> make_async_engine(AsyncNodes& nodes, bool is_quorum,
                                                             const Clock& clock, ClientOptions&& options);

}  // namespace kunci::detail

#ifndef KUNCI_COMPILED
#include <kunci/engine/async_definitions.hpp>
#endif
