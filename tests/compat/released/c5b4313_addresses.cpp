// The functions that this release adds without overloads keep their addresses and their signatures.
#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/testing.hpp>
#include <kunci/testing/simulation.hpp>

#include "aa1be34_common.hpp"

#include <asio/detached.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

namespace addresses_of_c5b4313 {

using namespace kunci;
using namespace kunci::testing;
using aa1be34::is;
using aa1be34::is_function;

static_assert(is<std::string_view(std::string_view)>(&without_arguments));
static_assert(is<FencingToken() const>(&AsyncLockGuard::fencing_token));
static_assert(is<bool() const>(&AsyncLockGuard::held));
static_assert(is<Duration() const>(&AsyncLockGuard::remaining));
static_assert(is<std::stop_token() const>(&AsyncLockGuard::stop_token));
static_assert(is<LockToken() const>(&AsyncLockGuard::token));
static_assert(is<TimePoint() const>(&AsyncLockGuard::valid_until));
static_assert(is<asio::any_io_executor() const>(&AsyncLockOperations::get_executor));
static_assert(is<TimePoint() const>(&AsyncLockOperations::now));
static_assert(is<void(std::string_view, const AsyncLockOptions&) const>(&AsyncLockOperations::validate));
static_assert(is<Command::GrantTest() const noexcept>(&Command::grant_test));
static_assert(is<Command&(Command::GrantTest) noexcept>(&Command::set_grant_test));
static_assert(is<void() noexcept>(&FailoverListener::on_failover));
static_assert(is<void(FailoverListener&)>(&FaultyConnection<HiredisConnection>::add_failover_listener));
static_assert(
    is<void(FailoverListener&) noexcept>(&FaultyConnection<HiredisConnection>::remove_failover_listener));
static_assert(is<std::string(std::string_view)>(&FencedStore<HiredisConnection>::spare_key_of));
static_assert(is<void(FailoverListener&)>(&HiredisConnection::add_failover_listener));
static_assert(is<void()>(&HiredisConnection::reconnect));
static_assert(is<void(FailoverListener&) noexcept>(&HiredisConnection::remove_failover_listener));
static_assert(is<std::optional<Completion>()>(&HiredisConnection::Poller::next));
static_assert(is<std::optional<Outcome>()>(&HiredisConnection::Poller::next_message));
static_assert(is<Deadline(std::vector<Descriptor>&)>(&HiredisConnection::Poller::poll));
static_assert(is<void(const Command&, Deadline, std::uint64_t)>(&HiredisConnection::Poller::submit));
static_assert(is<void(std::string_view, Deadline)>(&HiredisConnection::Poller::subscribe));
static_assert(is<bool() noexcept>(&HiredisConnection::Poller::take_failover));
static_assert(is<void() noexcept>(&HiredisConnection::Poller::unsubscribe));
static_assert(is<void(std::uint64_t)>(&HiredisConnection::Poller::withdraw));
static_assert(is<void() noexcept>(&HiredisConnection::Subscription::close));
static_assert(is<std::optional<Outcome>(Deadline)>(&HiredisConnection::Subscription::next));
static_assert(is<bool(std::string_view, Deadline)>(&HiredisConnection::Subscription::subscribe));
static_assert(is<std::string() const>(&HostAndPort::text));
static_assert(is<std::uint64_t() const noexcept>(&Outcome::origin));
static_assert(is<void(std::uint64_t) noexcept>(&Outcome::set_origin));
static_assert(is<bool() const noexcept>(&RedisUrl::is_cluster));
static_assert(is<bool() const noexcept>(&RedisUrl::is_sentinel));
static_assert(is<void(FailoverListener&)>(&SimulatedConnection::add_failover_listener));
static_assert(is<void(FailoverListener&) noexcept>(&SimulatedConnection::remove_failover_listener));
static_assert(is<void() noexcept>(&SimulatedConnection::Subscription::close));
static_assert(is<std::optional<Outcome>(Deadline)>(&SimulatedConnection::Subscription::next));
static_assert(is<bool(std::string_view, Deadline)>(&SimulatedConnection::Subscription::subscribe));
static_assert(is<std::size_t() const>(&SimulatedServer::failovers));
static_assert(is<std::size_t() const>(&SimulatedServer::runs));
static_assert(is<std::size_t() const>(&SimulatedServer::stops));
static_assert(is<void(std::size_t, std::size_t)>(&Simulation::close_subscriptions));
static_assert(is<void(std::size_t, Failover)>(&Simulation::fail_over));

using Token = asio::detached_t;
using Work = asio::awaitable<void> (*)(AsyncLockGuard&);
static_assert(is_function(&AsyncLockGuard::release<Token>));
static_assert(is_function(&AsyncLockOperations::acquire<Token>));
static_assert(is_function(&AsyncLockOperations::lock<Token>));
static_assert(is_function(&AsyncLockOperations::try_acquire<Token>));
static_assert(is_function(&AsyncLockOperations::try_lock<Token>));
static_assert(is_function(&AsyncLockOperations::try_with_lock<Work, Token>));
static_assert(is_function(&AsyncLockOperations::with_lock<Work, Token>));

// A private overload leaves the address of a template as it is, but breaks a using-declaration.
struct Guard : AsyncLockGuard {
    using AsyncLockGuard::release;
};
struct Client : AsyncLockOperations {
    using AsyncLockOperations::acquire;
    using AsyncLockOperations::lock;
    using AsyncLockOperations::try_acquire;
    using AsyncLockOperations::try_lock;
    using AsyncLockOperations::try_with_lock;
    using AsyncLockOperations::with_lock;
};

}  // namespace addresses_of_c5b4313

int main() {
    return 0;
}
