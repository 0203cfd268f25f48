// The functions that this release adds without overloads keep their addresses and their signatures.
#include <kunci/admin.hpp>
#include <kunci/callback.hpp>
#include <kunci/testing/simulation.hpp>

#include "aa1be34_common.hpp"

#include <cstddef>
#include <exception>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace addresses_of_c4a466b {

using namespace kunci;
using aa1be34::is;
using kunci::testing::Simulation;

static_assert(is<std::string_view() const noexcept>(&LockLabel::view));

static_assert(is<Duration() const>(&HiredisConnection::failover_delay));
static_assert(is<std::size_t(std::string_view) const>(&HiredisConnection::shard_of));
static_assert(is<std::size_t() const>(&HiredisConnection::shards));

static_assert(is<LockPage(const ListOptions&) const>(&LockAdmin::list));
static_assert(is<LockStatus(std::string_view) const>(&LockAdmin::status));
static_assert(is<std::vector<LockStatus>(const std::vector<std::string>&) const>(&LockAdmin::status_of_all));
static_assert(is<bool() const noexcept>(&LockStatus::is_free));
static_assert(is<bool() const noexcept>(&LockStatus::is_reserved));
static_assert(is<bool() const noexcept>(&LockStatus::is_shared));

static_assert(is<std::error_code() const noexcept>(&CallbackError::code));
static_assert(is<const std::exception_ptr&() const noexcept>(&CallbackError::exception));
static_assert(is<std::string() const>(&CallbackError::message));
static_assert(is<void() const>(&CallbackError::rethrow));

static_assert(is<bool() const>(&CallbackLockGuard::held));
static_assert(is<Duration() const>(&CallbackLockGuard::remaining));
static_assert(is<std::stop_token() const>(&CallbackLockGuard::stop_token));
static_assert(is<LockToken() const>(&CallbackLockGuard::token));
static_assert(is<TimePoint() const>(&CallbackLockGuard::valid_until));
static_assert(is<bool() const>(&CallbackMultiLockGuard::held));
static_assert(is<Duration() const>(&CallbackMultiLockGuard::remaining));
static_assert(is<std::stop_token() const>(&CallbackMultiLockGuard::stop_token));
static_assert(is<TimePoint() const>(&CallbackMultiLockGuard::valid_until));

static_assert(is<void(std::size_t)>(&Simulation::flush));
static_assert(is<void(std::size_t, TimeSpan)>(&Simulation::restart_empty));
static_assert(is<void(std::size_t, TimeSpan)>(&Simulation::stall));

// These have overloads, or are templates. A private overload would break a using-declaration.
struct Admin : LockAdmin {
    using LockAdmin::break_lock;
};
struct Client : CallbackLockClient {
    using CallbackLockClient::acquire;
    using CallbackLockClient::holders;
    using CallbackLockClient::lock;
    using CallbackLockClient::lock_all;
    using CallbackLockClient::refresh;
    using CallbackLockClient::release;
    using CallbackLockClient::try_acquire;
    using CallbackLockClient::try_lock;
    using CallbackLockClient::try_lock_all;
};
struct Guard : CallbackLockGuard {
    using CallbackLockGuard::fencing_token;
    using CallbackLockGuard::release;
};

}  // namespace addresses_of_c4a466b

int main() {
    return 0;
}
