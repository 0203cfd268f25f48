// The functions that this release adds without overloads keep their addresses and their signatures.
#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/testing.hpp>
#include <kunci/testing/simulation.hpp>

#include "aa1be34_common.hpp"

#include <asio/detached.hpp>

#include <chrono>
#include <cstddef>
#include <ratio>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

namespace addresses_of_ab1d898 {

using namespace kunci;
using namespace kunci::testing;
using aa1be34::is;
using aa1be34::is_function;

static_assert(is<TimeSpan(std::string_view)>(&parse_time));
static_assert(is<std::vector<std::string>(std::string_view)>(&split_redis_urls));
static_assert(is<FencingToken(std::string_view) const>(&AsyncMultiLockGuard::fencing_token));
static_assert(is<bool() const>(&AsyncMultiLockGuard::held));
static_assert(is<Duration() const>(&AsyncMultiLockGuard::remaining));
static_assert(is<std::stop_token() const>(&AsyncMultiLockGuard::stop_token));
static_assert(is<TimePoint() const>(&AsyncMultiLockGuard::valid_until));
static_assert(is<std::shared_ptr<void>(const Wakeup*, std::string_view)>(&Clock::track_thread));
static_assert(is<void()>(&DistributedMutex::lock_shared));
static_assert(is<bool()>(&DistributedMutex::try_lock_shared));
static_assert(is<void() noexcept>(&DistributedMutex::unlock_shared));
static_assert(is<std::string_view() const noexcept>(&Event::error_name));
static_assert(is<bool() const noexcept>(&Event::is_error));
static_assert(is<bool() const noexcept>(&Event::is_loss));
static_assert(is<void() noexcept>(&HiredisConnection::Poller::note_end_of_loop));
static_assert(is<bool(TimeSpan, TimeSpan)>(&ManualClock::advance_in_steps));
static_assert(is<bool(TimeSpan) const>(&ManualClock::await_idle));
static_assert(is<bool(std::string_view, std::size_t, TimeSpan) const>(&ManualClock::await_waiters));
static_assert(is<std::shared_ptr<void>(const Wakeup*, std::string_view)>(&ManualClock::track_thread));
static_assert(is<FencingToken(std::string_view) const>(&MultiLockGuard::fencing_token));
static_assert(is<bool() const>(&MultiLockGuard::held));
static_assert(is<Duration() const>(&MultiLockGuard::remaining));
static_assert(is<std::stop_token() const>(&MultiLockGuard::stop_token));
static_assert(is<TimePoint() const>(&MultiLockGuard::valid_until));
static_assert(is<void(std::size_t, std::size_t)>(&Simulation::refuse_subscriptions));
static_assert(is<void(std::size_t, const ClientOptions&)>(&Simulation::set_options));

static_assert(is<bool(const std::chrono::seconds&)>(
    &DistributedMutex::try_lock_shared_for<std::chrono::seconds::rep, std::ratio<1>>));
static_assert(
    is<bool(const TimePoint&)>(&DistributedMutex::try_lock_shared_until<TimePoint::clock, Duration>));

using Lead = void (*)(std::stop_token);
static_assert(is<void(std::string_view, LockOptions, Lead&&)>(&LockOperations::run_as_leader<Lead>));
static_assert(is_function(&standalone_asio::make_lock_client<HiredisConnection>));

using Token = asio::detached_t;
using Work = asio::awaitable<void> (*)(AsyncLockGuard&);
using WorkOnAll = asio::awaitable<void> (*)(AsyncMultiLockGuard&);
static_assert(is_function(&AsyncMultiLockGuard::release<Token>));
static_assert(is_function(&AsyncLockOperations::holders<Token>));
static_assert(is_function(&AsyncLockOperations::lock_all<Token>));
static_assert(is_function(&AsyncLockOperations::run_as_leader<Work>));
static_assert(is_function(&AsyncLockOperations::shutdown<Token>));
static_assert(is_function(&AsyncLockOperations::try_lock_all<Token>));
static_assert(is_function(&AsyncLockOperations::try_with_lock_all<WorkOnAll, Token>));
static_assert(is_function(&AsyncLockOperations::with_lock_all<WorkOnAll, Token>));

// A private overload leaves the address of a template as it is, but breaks a using-declaration.
struct Mutex : DistributedMutex {
    using DistributedMutex::try_lock_shared_for;
    using DistributedMutex::try_lock_shared_until;
};
struct BlockingClient : LockOperations {
    using LockOperations::run_as_leader;
};
struct Guard : AsyncMultiLockGuard {
    using AsyncMultiLockGuard::release;
};
struct Client : AsyncLockOperations {
    using AsyncLockOperations::holders;
    using AsyncLockOperations::lock_all;
    using AsyncLockOperations::run_as_leader;
    using AsyncLockOperations::shutdown;
    using AsyncLockOperations::try_lock_all;
    using AsyncLockOperations::try_with_lock_all;
    using AsyncLockOperations::with_lock_all;
};

}  // namespace addresses_of_ab1d898

int main() {
    return 0;
}
