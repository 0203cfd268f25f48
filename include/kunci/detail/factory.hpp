#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/detail/engine.hpp>
#include <kunci/detail/mode.hpp>
#include <kunci/detail/store.hpp>
#include <kunci/detail/transport.hpp>
#include <kunci/time.hpp>

#include <memory>

namespace kunci::detail {

// The one door to the engine. Only the constructors of DistributedLock, Redlock and FencedStore call these functions. All throw
// `std::invalid_argument` for what makes no sense.
//
// A file compiles only the part of the engine that it opens. For that, these functions and the classes that they make are templates;
// `OnDemand` means nothing else. Plain classes would cost every file: g++ instantiates all that an inline function names, and it
// optimises every override that a virtual call might reach.

template <typename OnDemand = void>
[[nodiscard]] std::shared_ptr<Engine> make_engine(std::unique_ptr<Transport> transport, Clock& clock,
                                                  ClientOptions&& options);

/// The servers of a Redlock, as `make_engine` needs them.
template <typename OnDemand = void>
[[nodiscard]] std::unique_ptr<Transport> make_quorum(std::unique_ptr<Transport> servers, Clock& clock);

template <typename OnDemand = void>
[[nodiscard]] std::unique_ptr<Store> make_store(std::unique_ptr<Transport> transport, Clock& clock,
                                                TimeSpan operation_timeout);

}  // namespace kunci::detail

#ifndef KUNCI_COMPILED
#include <kunci/engine/definitions.hpp>
#endif
