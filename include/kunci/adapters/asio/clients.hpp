#pragma once

#include <kunci/adapters/asio/lock_operations.hpp>
#include <kunci/adapters/hiredis/from_urls.hpp>
#include <kunci/client_options.hpp>
#include <kunci/connection/async_connection.hpp>
#include <kunci/connection/from_url.hpp>
#include <kunci/engine/asio/callback_nodes.hpp>
#include <kunci/engine/asio/client.hpp>
#include <kunci/engine/asio/polled_nodes.hpp>
#include <kunci/hiredis_options.hpp>
#include <kunci/impl/any_options.hpp>

#include <concepts>
#include <memory>
#include <utility>
#include <vector>

namespace kunci {

namespace detail::asio {

template <typename Net, EventLoopConnection C>
[[nodiscard]] AsioClient<Net>::Handle make_client(const typename Net::Executor& executor,
                                                  std::vector<C> connections, bool is_quorum,
                                                  ClientOptions options) {
    std::unique_ptr<Nodes> nodes;
    if constexpr (AsyncConnection<C>) {
        nodes.reset(new CallbackNodes<C>{std::move(connections)});
    } else {
        nodes.reset(new PolledNodes<Net, C>{executor, std::move(connections)});
    }
    return AsioClient<Net>::make(executor, std::move(nodes), is_quorum, std::move(options));
}

template <typename C>
[[nodiscard]] std::vector<C> only(C connection) {
    std::vector<C> all;
    all.push_back(std::move(connection));
    return all;
}

}  // namespace detail::asio

/// A lock client for one Redis server, on an Asio executor. Its name in a program is `AsyncDistributedLock`. Its
/// functions are those of `BasicAsyncLockOperations`.
///
///     kunci::AsyncDistributedLock locks{context.get_executor(), "redis://127.0.0.1"};
///     co_await locks.try_with_lock("daily-notif", {.ttl = 30s}, send_notifications());
///
/// It has no thread while its event loop exists, except while a `HiredisConnection` connects. So a handler that blocks
/// the loop delays the refreshes, and the notice of a loss. A guard's `held()` is right even then. The observer is
/// called on the executor, and must outlive the client, its guards and its operations.
///
/// The client keeps the event loop running while an operation runs, while a guard holds its lock, and until a
/// server has answered each release. It gives a release up after one TTL, or after one `operation_timeout` if the
/// client and its guards are gone. Further cleaning up after a fault goes on only while an `io_context` runs anyway.
/// The destructor of the loop waits for the releases that are left, for a bounded time.
template <typename Net>
class BasicAsyncDistributedLock : public BasicAsyncLockOperations<Net> {
  public:
    /// Creates a client that owns `connection`. Sends nothing to the server. Throws `std::invalid_argument` if an
    /// option is invalid.
    template <EventLoopConnection C>
    BasicAsyncDistributedLock(const Net::Executor& executor, C connection,
                              ClientOptions options = ClientOptions())
        : BasicAsyncLockOperations<Net>{detail::asio::make_client<Net>(
              executor, detail::asio::only(std::move(connection)), false, std::move(options))} {}

    /// Creates a client for the server at `url`. Include hiredis.hpp for this. Sends nothing to the server. Throws
    /// `std::invalid_argument` if the URL or an option is invalid.
    template <typename Options = HiredisOptions>
    BasicAsyncDistributedLock(const Net::Executor& executor, detail::OneUrl&& url,
                              ClientOptions options = ClientOptions())
        : BasicAsyncDistributedLock{executor, std::move(url), Options(), std::move(options)} {}

    /// Creates a client for the server at `url`, with options for the connection, such as those of TLS.
    ///
    ///     kunci::AsyncDistributedLock locks{executor, url, {.tls_ca_file = "ca.pem"}, {.key_prefix = "shop:"}};
    template <std::same_as<HiredisOptions> Options = HiredisOptions>
    BasicAsyncDistributedLock(const Net::Executor& executor, detail::OneUrl&& url, const Options& connection,
                              ClientOptions options = ClientOptions())
        : BasicAsyncLockOperations<Net>{detail::asio::make_client<Net>(
              executor, detail::connections_from({url.text}, connection), false, std::move(options))} {}

    /// \private
    template <typename = void>
    KUNCI_REFUSED_OPTIONS BasicAsyncDistributedLock(const Net::Executor&, const detail::OneUrl&,
                                                    detail::AnyOptions, detail::AnyOptions = {});
    /// \private
    template <EventLoopConnection C, std::same_as<detail::AnyOptions> Options = detail::AnyOptions>
    KUNCI_REFUSED_OPTIONS BasicAsyncDistributedLock(const Net::Executor&, C, Options);
};

/// A lock client for several independent Redis servers, on an Asio executor. Its name in a program is
/// `AsyncRedlock`. It treats the servers as `Redlock` does, and the event loop as `BasicAsyncDistributedLock` does.
template <typename Net>
class BasicAsyncRedlock : public BasicAsyncLockOperations<Net> {
  public:
    /// Creates a client that owns one connection to each server. Sends nothing. Throws like the constructor of
    /// `Redlock`.
    template <EventLoopConnection C>
    BasicAsyncRedlock(const Net::Executor& executor, std::vector<C> servers,
                      ClientOptions options = ClientOptions())
        : BasicAsyncLockOperations<Net>{
              detail::asio::make_client<Net>(executor, std::move(servers), true, std::move(options))} {}

    /// Creates a client for the servers at `urls`: a vector, a braced list, or a text with several URLs. Include
    /// hiredis.hpp for this. Sends nothing. Throws `std::invalid_argument` if a URL or an option is invalid, or unless
    /// the number of servers is odd and from 3 to 31.
    template <typename Options = HiredisOptions>
    BasicAsyncRedlock(const Net::Executor& executor, detail::Urls&& urls,
                      ClientOptions options = ClientOptions())
        : BasicAsyncRedlock{executor, detail::connections_from(urls.all, Options()), std::move(options)} {}

    /// Creates a client for the servers at `urls`, with options for each connection.
    ///
    ///     kunci::AsyncRedlock locks{executor, urls, {.min_uptime = 30s}};
    template <std::same_as<HiredisOptions> Options = HiredisOptions>
    BasicAsyncRedlock(const Net::Executor& executor, detail::Urls&& urls, const Options& connection,
                      ClientOptions options = ClientOptions())
        : BasicAsyncRedlock{executor, detail::connections_from(urls.all, connection), std::move(options)} {}

    /// \private
    template <typename = void>
    KUNCI_REFUSED_OPTIONS BasicAsyncRedlock(const Net::Executor&, const detail::Urls&, detail::AnyOptions,
                                            detail::AnyOptions = {});
};

namespace detail::asio {

template <typename Net, EventLoopConnection C>
[[nodiscard]] std::unique_ptr<BasicAsyncLockOperations<Net>> make_lock_client(
    const typename Net::Executor& executor, std::vector<C> servers, ClientOptions options) {
    if (servers.size() == 1)
        return std::make_unique<BasicAsyncDistributedLock<Net>>(executor, std::move(servers.front()),
                                                                std::move(options));
    return std::make_unique<BasicAsyncRedlock<Net>>(executor, std::move(servers), std::move(options));
}

}  // namespace detail::asio

}  // namespace kunci
