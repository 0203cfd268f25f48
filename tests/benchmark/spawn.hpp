#pragma once

#include <kunci/asio.hpp>

#include <asio/awaitable.hpp>
#include <asio/co_spawn.hpp>
#include <asio/io_context.hpp>

#include <exception>
#include <utility>

namespace kunci::benchmark {

using Task = asio::awaitable<void>;

/// An exception of the task comes out of the call that runs the event loop.
inline void spawn(asio::io_context& context, Task task) {
    asio::co_spawn(context, std::move(task), [](const std::exception_ptr& error) {
        if (error) std::rethrow_exception(error);
    });
}

}  // namespace kunci::benchmark
