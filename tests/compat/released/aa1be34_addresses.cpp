// The functions that this release adds without overloads keep their addresses and their signatures.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "aa1be34_common.hpp"

#include <cassert>
#include <chrono>
#include <cstddef>
#include <functional>
#include <future>
#include <mutex>
#include <optional>
#include <ratio>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace addresses_of_aa1be34 {

using namespace kunci;
using namespace kunci::testing;
using aa1be34::is;
using aa1be34::is_function;

static_assert(is<const std::error_category&() noexcept>(&error_category));
static_assert(is<Errc(Errc) noexcept>(&group_of));
static_assert(is<std::error_code(Errc) noexcept>(&make_error_code));
static_assert(is<std::error_condition(Errc) noexcept>(&make_error_condition));
static_assert(is<std::optional<Errc>(std::string_view)>(&not_executed_error));
static_assert(is<RedisUrl(std::string_view)>(&parse_redis_url));
static_assert(is<TimePoint(TimePoint, Duration)>(&saturating_add));
static_assert(is<Duration(TimePoint, TimePoint)>(&saturating_until));
static_assert(is<std::string_view(std::string_view)>(&server_error_word));
static_assert(is<void(const ClientOptions&)>(&validate));
static_assert(is<TimePoint() const noexcept>(&Clock::now));
static_assert(is<void(Wakeup&, TimePoint)>(&Clock::sleep_until));
static_assert(is<Command&(std::string_view)>(&Command::add_key));
static_assert(is<std::string_view() const noexcept>(&Command::body));
static_assert(is<std::string_view() const noexcept>(&Command::name));
static_assert(is<std::string_view(std::size_t) const noexcept>(&Command::operator[]));
static_assert(is<std::string_view() const noexcept>(&Command::routing_key));
static_assert(is<std::size_t() const noexcept>(&Command::size));
static_assert(is<bool() const>(&DistributedMutex::held));
static_assert(is<void()>(&DistributedMutex::lock));
static_assert(is<std::stop_token() const>(&DistributedMutex::stop_token));
static_assert(is<bool()>(&DistributedMutex::try_lock));
static_assert(is<void() noexcept>(&DistributedMutex::unlock));
static_assert(is<Errc() const noexcept>(&Error::errc));
static_assert(is<Fault(std::string, Errc)>(&Fault::maybe_executed));
static_assert(is<Fault(Errc, std::string, std::string)>(&Fault::not_sent));
static_assert(is<ManualClock*() const noexcept>(&FaultPlan::clock));
static_assert(is<void()>(&FaultPlan::cut_link));
static_assert(is<void(TimeSpan, FaultScope)>(&FaultPlan::delay));
static_assert(is<void(FaultScope)>(&FaultPlan::disconnect));
static_assert(is<void(FaultScope)>(&FaultPlan::drop_reply));
static_assert(is<void(FaultScope)>(&FaultPlan::drop_request));
static_assert(is<bool() const>(&FaultPlan::link_is_cut));
static_assert(is<void()>(&FaultPlan::mend_link));
static_assert(is<void(Reply, FaultScope)>(&FaultPlan::reply));
static_assert(is<bool() const>(&FaultPlan::used_up));
static_assert(is<std::string() const>(&HiredisConnection::address));
static_assert(is<void()>(&InMemoryServer::clear_commands));
static_assert(is<Reply(std::initializer_list<std::string_view>) const>(&InMemoryServer::command));
static_assert(is<std::size_t() const>(&InMemoryServer::command_count));
static_assert(is<std::vector<std::vector<std::string>>() const>(&InMemoryServer::commands));
static_assert(is<InMemoryConnection() const>(&InMemoryServer::connect));
static_assert(is<void()>(&Keyspace::clear));
static_assert(is<bool(std::string_view, std::chrono::milliseconds)>(&Keyspace::erase));
static_assert(is<void(std::string_view, Keyspace::Entry)>(&Keyspace::put));
static_assert(is<std::size_t(std::chrono::milliseconds)>(&Keyspace::size));
static_assert(is<std::size_t() const noexcept>(&LockAcquisitionFailed::attempts));
static_assert(
    is<std::optional<std::chrono::milliseconds>() const noexcept>(&LockAcquisitionFailed::holder_ttl));
static_assert(is<bool() const>(&LockGuard::held));
static_assert(is<Duration() const>(&LockGuard::remaining));
static_assert(is<std::stop_token() const>(&LockGuard::stop_token));
static_assert(is<LockToken() const>(&LockGuard::token));
static_assert(is<TimePoint() const>(&LockGuard::valid_until));
static_assert(is<LockKey(std::string_view)>(&LockKey::from_complete));
static_assert(is<std::string_view() const noexcept>(&LockKey::view));
static_assert(is<TimePoint() const>(&LockOperations::now));
static_assert(is<void(std::string_view, const LockOptions&) const>(&LockOperations::validate));
static_assert(is<std::string_view() const noexcept>(&LockToken::key));
static_assert(is<std::string_view() const noexcept>(&LockToken::token));
static_assert(is<TimePoint() const noexcept>(&LockToken::valid_until));
static_assert(is<void(TimeSpan)>(&ManualClock::advance));
static_assert(is<void(TimePoint)>(&ManualClock::advance_to));
static_assert(is<bool(std::size_t, TimeSpan) const>(&ManualClock::await_sleepers));
static_assert(is<TimePoint() const noexcept>(&ManualClock::now));
static_assert(is<void(Wakeup&, TimePoint)>(&ManualClock::sleep_until));
static_assert(is<std::size_t() const>(&ManualClock::sleepers));
static_assert(is<void(const Event&)>(&Observer::on_event));
static_assert(is<const Fault&() const>(&Outcome::fault));
static_assert(is<bool() const noexcept>(&Outcome::has_reply));
static_assert(is<const Reply&() const>(&Outcome::reply));
static_assert(is<std::string() const>(&RedisUrl::address));
static_assert(is<bool() const noexcept>(&RedisUrl::has_credentials));
static_assert(is<bool() const noexcept>(&RedisUrl::is_unix_socket));
static_assert(is<Reply(std::vector<Reply>)>(&Reply::array));
static_assert(is<const std::vector<Reply>&() const noexcept>(&Reply::elements));
static_assert(is<Reply(std::string)>(&Reply::error));
static_assert(is<bool(Reply::Kind) const noexcept>(&Reply::is));
static_assert(is<Reply::Kind() const noexcept>(&Reply::kind));
static_assert(is<Reply()>(&Reply::nil));
static_assert(is<Reply(std::string)>(&Reply::string));
static_assert(is<const std::string&() const noexcept>(&Reply::text));
static_assert(is<const std::string&() const noexcept>(&ServerError::code_word));
static_assert(is<SteadyClock::time_point() noexcept>(&SteadyClock::now));
static_assert(is<SystemClock&()>(&SystemClock::instance));
static_assert(is<TimePoint() const noexcept>(&SystemClock::now));
static_assert(is<void(Wakeup&, TimePoint)>(&SystemClock::sleep_until));
static_assert(is<TimeSpan()>(&TimeSpan::max));
static_assert(is<Duration() const>(&TimeSpan::value));
static_assert(is<void()>(&Wakeup::signal));
static_assert(is<void()>(&Wakeup::wait));
static_assert(is<bool(Duration)>(&Wakeup::wait_for));

static_assert(is_function(&Command::header));
static_assert(is_function(&FaultPlan::take));
static_assert(is_function(&Reply::status));
static_assert(is<std::string(std::string_view, int, unsigned)>(&striped_key<int>));
static_assert(is<bool(const std::chrono::seconds&)>(
    &DistributedMutex::try_lock_for<std::chrono::seconds::rep, std::ratio<1>>));
static_assert(is<bool(const TimePoint&)>(&DistributedMutex::try_lock_until<TimePoint::clock, Duration>));

// A private overload leaves the address of a template as it is, but breaks a using-declaration.
struct JobMutex : private DistributedMutex {
    explicit JobMutex(LockOperations& locks) : DistributedMutex{locks, "job"} {}
    using DistributedMutex::lock;
    using DistributedMutex::try_lock;
    using DistributedMutex::try_lock_for;
    using DistributedMutex::try_lock_until;
    using DistributedMutex::unlock;
};

void lock_through_addresses() {
    InMemoryServer redis{SystemClock::instance()};
    DistributedLock locks{redis.connect()};
    DistributedMutex mutex{locks, "job"};
    JobMutex derived{locks};

    std::invoke(&DistributedMutex::lock, mutex);
    assert(!derived.try_lock());
    std::invoke(&DistributedMutex::unlock, mutex);

    const std::lock_guard held{derived};
    assert(!std::async(std::launch::async, &DistributedMutex::try_lock, &mutex).get());
}

}  // namespace addresses_of_aa1be34

int main() {
    addresses_of_aa1be34::lock_through_addresses();
    return 0;
}
