#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/mode.hpp>
#include <kunci/engine/interface/engine.hpp>
#include <kunci/engine/interface/store.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/time.hpp>

#include <memory>

namespace kunci::detail {

// The only functions that create the engine. Only the constructors of DistributedLock, Redlock and
// FencedStore call them. They throw `std::invalid_argument` for invalid arguments.
//
// These functions and the classes that they create are templates, so that a file compiles only the part of
// the engine that it uses. `OnDemand` has no other purpose. Plain classes would add compile time to every
// file: g++ instantiates everything that an inline function names, and optimises every override that a
// virtual call might reach.

template <typename OnDemand = void>
[[nodiscard]] std::shared_ptr<Engine> make_engine(std::unique_ptr<Transport> transport, Clock& clock,
                                                  ClientOptions&& options);

/// Wraps the servers of a Redlock in the transport that `make_engine` needs.
template <typename OnDemand = void>
[[nodiscard]] std::unique_ptr<Transport> make_quorum(std::unique_ptr<Transport> servers, Clock& clock);

template <typename OnDemand = void>
[[nodiscard]] std::unique_ptr<Store> make_store(std::unique_ptr<Transport> transport, Clock& clock,
                                                TimeSpan operation_timeout);

}  // namespace kunci::detail

#ifndef KUNCI_COMPILED
#include <kunci/engine/definitions.hpp>
#endif
