// The functions that this release adds without overloads keep their addresses and their signatures.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>
#include <kunci/testing/simulation.hpp>

#include "aa1be34_common.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <ostream>
#include <string>
#include <string_view>
#include <vector>

namespace addresses_of_27c95ef {

using namespace kunci;
using namespace kunci::testing;
using aa1be34::is;
using aa1be34::is_function;

static_assert(is<std::string(std::string_view)>(&fencing_counter_key));
static_assert(is<std::optional<std::string_view>(std::string_view, std::string_view)>(&info_field));
static_assert(is<std::string_view(std::string_view) noexcept>(&label_of));
static_assert(is<std::string_view(Mishap::Kind)>(&name_of));
static_assert(is<std::optional<Finding>(World, std::uint64_t, std::size_t)>(&shrink));
static_assert(is<Schedule(const World&, std::uint64_t, std::ostream*)>(&simulate));
static_assert(is<void(std::ostream&, const Finding&)>(&write_as_test));
static_assert(is<Duration() const noexcept>(&Clock::time_of_day));
static_assert(is<bool(Wakeup&, TimePoint)>(&Clock::watch_until));
static_assert(is<Command&(std::string_view, std::size_t)>(&Command::add_formatted));
static_assert(is<std::array<std::string_view, Command::capacity>() const noexcept>(&Command::arguments));
static_assert(is<Command(std::string_view, std::size_t)>(&Command::formatted));
static_assert(is<bool() const noexcept>(&Command::is_urgent));
static_assert(is<Command&() noexcept>(&Command::make_urgent));
static_assert(is<std::string_view() const noexcept>(&Command::wire));
static_assert(is<FencingToken() const>(&DistributedMutex::fencing_token));
static_assert(is<const Error::Nodes&() const noexcept>(&Error::nodes));
static_assert(is<Experience&(const Experience&)>(&Experience::operator+=));
static_assert(is<void(FaultScope)>(&FaultPlan::hold_request));
static_assert(is<void(std::function<void()>)>(&FaultPlan::keep));
static_assert(is<std::size_t()>(&FaultPlan::let_go));
static_assert(is<FencingToken() const noexcept>(&FencedOut::newest));
static_assert(
    is<std::optional<std::string>(std::string_view, FencingToken)>(&FencedStore<HiredisConnection>::get));
static_assert(is<std::string(std::string_view)>(&FencedStore<HiredisConnection>::mark_of));
static_assert(
    is<void(std::string_view, std::string_view, FencingToken)>(&FencedStore<HiredisConnection>::set));
static_assert(is<bool(FencingToken) noexcept>(&FencingGate::admit));
static_assert(is<FencingToken() const noexcept>(&FencingGate::newest));
static_assert(is<std::uint64_t() const noexcept>(&FencingToken::value));
static_assert(is<std::optional<Completion>(Deadline)>(&HiredisConnection::Calls::next));
static_assert(
    is<void(HiredisConnection&, const Command&, Deadline, std::uint64_t)>(&HiredisConnection::Calls::submit));
static_assert(is<void() noexcept>(&HiredisConnection::Calls::wake));
static_assert(is<void(std::optional<std::uint64_t>)>(&HiredisConnection::Calls::withdraw));
static_assert(is<std::optional<Completion>(Deadline)>(&ImmediateCalls<InMemoryConnection>::next));
static_assert(is<void(InMemoryConnection&, const Command&, Deadline, std::uint64_t)>(
    &ImmediateCalls<InMemoryConnection>::submit));
static_assert(is<void() noexcept>(&ImmediateCalls<InMemoryConnection>::wake));
static_assert(is<const Keyspace::Entries&() const>(&Keyspace::entries));
static_assert(is<Likelihoods()>(&Likelihoods::none));
static_assert(is<FencingToken() const>(&LockGuard::fencing_token));
static_assert(is<FencingToken() const noexcept>(&LockToken::fencing_token));
static_assert(is<const Keyspace::Entry*(std::string_view) const>(&ModelRedis::find));
static_assert(is<const Keyspace::Entries&() const>(&ModelRedis::keys));
static_assert(is<Command() const>(&Recall::command));
static_assert(is<Reply(std::string_view)>(&Reply::status));
static_assert(is<LockOperations&()>(&SimulatedClient::locks));
static_assert(is<void(TimeSpan)>(&SimulatedClient::pause));
static_assert(is<void(TimeSpan)>(&SimulatedClient::sleep));
static_assert(is<void(std::function<void()>)>(&SimulatedClient::start));
static_assert(is<std::string() const>(&SimulatedConnection::address));
static_assert(is<std::optional<Completion>(Deadline)>(&SimulatedConnection::Calls::next));
static_assert(is<void(SimulatedConnection&, const Command&, Deadline, std::uint64_t)>(
    &SimulatedConnection::Calls::submit));
static_assert(is<void() noexcept>(&SimulatedConnection::Calls::wake));
static_assert(is<std::uint64_t() const>(&SimulatedServer::changes));
static_assert(is<Reply(std::initializer_list<std::string_view>)>(&SimulatedServer::command));
static_assert(is<const Keyspace::Entry*(std::string_view, Duration) const>(&SimulatedServer::find));
static_assert(is<std::string_view(std::string_view) const>(&SimulatedServer::find_lasting));
static_assert(is<bool() const>(&SimulatedServer::is_up));
static_assert(is<void(Duration)>(&SimulatedServer::shift_time));
static_assert(is<void(bool)>(&SimulatedServer::start));
static_assert(is<void()>(&SimulatedServer::stop));
static_assert(is<void(TimeSpan, std::function<void()>)>(&Simulation::at));
static_assert(is<const std::optional<BrokenRule>&() const>(&Simulation::broken));
static_assert(is<SimulatedClient&(std::size_t)>(&Simulation::client));
static_assert(is<void(std::size_t, std::size_t, TimeSpan)>(&Simulation::cut));
static_assert(is<void(std::size_t, std::size_t, TimeSpan)>(&Simulation::delay));
static_assert(is<bool() const>(&Simulation::is_rough));
static_assert(is<void()>(&Simulation::look_for_ghosts));
static_assert(is<const std::vector<Mishap>&() const>(&Simulation::mishaps));
static_assert(is<Duration() const>(&Simulation::now));
static_assert(is<void(TimeSpan)>(&Simulation::run));
static_assert(is<SimulatedServer&(std::size_t)>(&Simulation::server));
static_assert(is<const World&() const>(&Simulation::world));
static_assert(is<bool(Wakeup&, TimePoint)>(&SystemClock::watch_until));
static_assert(is<void()>(&Wakeup::await));
static_assert(is<bool() const>(&Wakeup::pending));
static_assert(is<bool()>(&Wakeup::take));
static_assert(is<void() noexcept>(&Wakeup::Bed::wake));

static_assert(is_function(&SimulatedClient::clock));
static_assert(is_function(&SimulatedConnection::Calls::given_up));
static_assert(is_function(&SimulatedServer::execute));
static_assert(is_function(&Simulation::chance));
static_assert(is_function(&Simulation::rules));
static_assert(is_function(&Simulation::trace));
static_assert(is<Simulation::Watch(const SimulatedClient&, const LockGuard&)>(&Simulation::watch<LockGuard>));

}  // namespace addresses_of_27c95ef

int main() {
    return 0;
}
