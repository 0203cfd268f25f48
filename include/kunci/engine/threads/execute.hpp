#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/tasks/transport/addresses.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <exception>
#include <new>
#include <stop_token>
#include <string>

namespace kunci::detail::threads {

using tasks::address_in;
using tasks::addresses_of;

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
    } catch (const os::ForcedUnwind&) {
        throw;
    } catch (...) {
        return Fault{};
    }
}

/// Executes `command` on `node`. `stop` may be null.
[[nodiscard]] inline Outcome execute(Transport& transport, std::size_t node, const Command& command,
                                     Deadline deadline, const std::stop_token* stop = nullptr) {
    return outcome_of([&] { return transport.execute(node, command, deadline, nullptr, stop); });
}

/// As above. If `source` is not null, it builds the command's recall.
template <typename Source>
[[nodiscard]] Outcome execute(Transport& transport, std::size_t node, const Command& command,
                              Deadline deadline, const Source* source, const std::stop_token* stop) {
    const auto make = [source] { return source->recall_command(); };
    const Recall recall{make};
    return outcome_of([&] {
        return transport.execute(node, command, deadline, source != nullptr ? &recall : nullptr, stop);
    });
}

}  // namespace kunci::detail::threads
