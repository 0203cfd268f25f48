// A program's own functions have names that later releases use. Argument-dependent lookup finds kunci's beside them.
#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/testing.hpp>

#include <concepts>
#include <string>
#include <system_error>
#include <type_traits>
#include <utility>
#include <vector>

namespace c5b4313::own_names {

/// What the program's functions return.
struct Own {};

constexpr auto code = kunci::Errc::lock_held;
constexpr auto kind = kunci::Event::Kind::lost;
using Servers = std::vector<kunci::testing::InMemoryConnection>;

namespace by_value {
Own to_string(auto value);
static_assert(std::same_as<decltype(to_string(code)), Own> && std::same_as<decltype(to_string(kind)), Own>);
}  // namespace by_value

namespace for_enums {
template <typename Enum>
requires std::is_enum_v<Enum> Own to_string(const Enum& value);
static_assert(std::same_as<decltype(to_string(code)), Own> && std::same_as<decltype(to_string(kind)), Own>);
}  // namespace for_enums

namespace variadic {
Own to_string(auto&&... values);
static_assert(std::same_as<decltype(to_string(code)), Own> && std::same_as<decltype(to_string(kind)), Own>);
}  // namespace variadic

namespace converting {
Own to_string(std::error_condition error);
static_assert(std::same_as<decltype(to_string(code)), Own>);
}  // namespace converting

namespace with_options {
template <typename C>
Own make_lock_client(std::vector<C> servers, kunci::ClientOptions options = {});
template <typename C>
Own make_lock_client(const asio::any_io_executor& executor, std::vector<C> servers,
                     kunci::ClientOptions options);

static_assert(requires(Servers servers, kunci::ClientOptions options, asio::any_io_executor executor) {
    { make_lock_client(std::move(servers), options) } -> std::same_as<Own>;
    { make_lock_client(executor, std::move(servers), options) } -> std::same_as<Own>;
});
}  // namespace with_options

namespace without_options {
template <typename C>
Own make_lock_client(std::vector<C> servers);
static_assert(std::same_as<decltype(make_lock_client(std::vector<kunci::HiredisConnection>{})), Own>);
}  // namespace without_options

namespace for_any_range {
Own make_lock_client(auto&& servers, const kunci::ClientOptions& options);
static_assert(std::same_as<decltype(make_lock_client(Servers{}, kunci::ClientOptions{})), Own>);
}  // namespace for_any_range

namespace for_a_url {
Own make_lock_client(const std::string& url, kunci::ClientOptions options);
static_assert(std::same_as<decltype(make_lock_client("redis://a", kunci::ClientOptions{})), Own>);
}  // namespace for_a_url

namespace for_urls {
Own hiredis_connections(const auto& urls, const kunci::HiredisOptions& options);
static_assert(requires(std::vector<std::string> urls, kunci::HiredisOptions options) {
    { hiredis_connections(urls, options) } -> std::same_as<Own>;
    { hiredis_connections("redis://a", options) } -> std::same_as<Own>;
});
}  // namespace for_urls

// kunci has these as members, or in private namespaces.
namespace around_clients {
Own lock_all(auto&&... arguments);
Own run_as_leader(auto&&... arguments);
Own failure_of(auto&&... arguments);
Own io_executor_of(auto&&... arguments);

static_assert(requires(kunci::LockOperations & locks, kunci::AsyncLockOperations& async,
                       kunci::AsyncLockGuard& guard) {
    { lock_all(locks, "a", "b") } -> std::same_as<Own>;
    { run_as_leader(locks, "a") } -> std::same_as<Own>;
    { run_as_leader(async, "a") } -> std::same_as<Own>;
    { failure_of(guard) } -> std::same_as<Own>;
    { io_executor_of(async) } -> std::same_as<Own>;
});
}  // namespace around_clients

}  // namespace c5b4313::own_names

int main() {
    return 0;
}
