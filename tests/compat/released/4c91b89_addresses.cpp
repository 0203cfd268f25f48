// The functions that this release adds without overloads keep their addresses and their signatures.
#include <kunci/admin.hpp>
#include <kunci/batch_mutex.hpp>
#include <kunci/recursive_mutex.hpp>
#include <kunci/run_every.hpp>
#include <kunci/testing.hpp>

#include "aa1be34_common.hpp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string_view>
#include <vector>

namespace addresses_of_4c91b89 {

using namespace kunci;
using aa1be34::is;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

static_assert(is<LockLabel(std::string_view) noexcept>(&LockLabel::fit));
static_assert(is<Clock&() const>(&LockOperations::clock));
static_assert(is<std::weak_ptr<const void>() const noexcept>(&LockOperations::identity));
static_assert(is<void(LockOperations&, std::string_view, TimeSpan, const LockOptions&, void (&)())>(
    &run_every<void (&)()>));

static_assert(is<SelectedLocks(const LockSelection&) const>(&LockAdmin::select));
static_assert(is<std::vector<BreakReport>(const std::vector<LockStatus>&, const BreakOptions&) const>(
    &LockAdmin::break_locks));
static_assert(is<bool() const>(&BreakReport::is_broken));

template <typename Mutex>
constexpr bool has_the_calls_of_a_mutex =
    is<void()>(&Mutex::lock) && is<bool()>(&Mutex::try_lock) && is<void() noexcept>(&Mutex::unlock) &&
    is<bool(const milliseconds&)>(&Mutex::template try_lock_for<milliseconds::rep, milliseconds::period>) &&
    is<bool(const steady_clock::time_point&)>(
        &Mutex::template try_lock_until<steady_clock, steady_clock::duration>) &&
    is<bool() const>(&Mutex::held) && is<std::stop_token() const>(&Mutex::stop_token);
static_assert(has_the_calls_of_a_mutex<BatchMutex> && has_the_calls_of_a_mutex<RecursiveMutex>);
static_assert(is<FencingToken() const>(&RecursiveMutex::fencing_token));

using Poller = kunci::testing::ImmediatePoller<kunci::testing::InMemoryConnection>;
static_assert(is<void(const Command&, Deadline, std::uint64_t)>(&Poller::submit));
static_assert(is<void(std::uint64_t) noexcept>(&Poller::withdraw));
static_assert(is<Deadline(std::vector<Descriptor>&)>(&Poller::poll));
static_assert(is<std::optional<Completion>()>(&Poller::next));
static_assert(is<void(std::string_view, Deadline)>(&Poller::subscribe));
static_assert(is<void() noexcept>(&Poller::unsubscribe));
static_assert(is<std::optional<Outcome>()>(&Poller::next_message));

}  // namespace addresses_of_4c91b89

int main() {
    return 0;
}
