#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/cancellation.hpp>
#include <kunci/detail/transport.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>

#include <cstddef>
#include <exception>
#include <new>
#include <string>

namespace kunci::driver {

using kunci::detail::Transport;

[[nodiscard]] inline protocol::Addresses addresses_of(Transport& transport) {
    protocol::Addresses addresses;
    for (std::size_t node = 0; node < transport.nodes(); ++node) addresses.push_back(transport.address(node));
    return addresses;
}

/// Returns `execute()`, a call to a connection. An exception proves nothing about the command, so it becomes
/// an unknown outcome.
template <typename Execute>
[[nodiscard]] Outcome outcome_of(Execute execute) {
    try {
        return execute();
    } catch (const std::exception& thrown) {
        try {
            return Fault::maybe_executed(std::string{"the connection threw: "} + thrown.what());
        } catch (const std::bad_alloc&) {
            return Fault{};
        }
    } catch (const kunci::detail::ForcedUnwind&) {
        throw;
    } catch (...) {
        return Fault{};
    }
}

}  // namespace kunci::driver
