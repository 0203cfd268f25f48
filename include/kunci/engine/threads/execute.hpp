#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/time.hpp>

#include <exception>
#include <new>
#include <stop_token>
#include <string>

namespace kunci::detail::threads {

/// Calls `Transport::execute`. An exception proves nothing about the command, so it becomes an unknown outcome.
[[nodiscard]] inline Outcome execute(Transport& transport, NodeIndex node, const Command& command,
                                     Deadline deadline, const Recall* recall = nullptr,
                                     const std::stop_token* stop = nullptr) {
    try {
        return transport.execute(node, command, deadline, recall, stop);
    } catch (const std::exception& thrown) {
        try {
            return Fault::maybe_executed(std::string{"the connection threw: "} + thrown.what());
        } catch (const std::bad_alloc&) {
            return Fault{};
        }
    } catch (const os::ForcedUnwind&) {
        throw;
    } catch (...) {
        return Fault{};
    }
}

}  // namespace kunci::detail::threads
