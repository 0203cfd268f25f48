// The members that this release adds keep their order and their defaults.
#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/async_lock_options.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/observer.hpp>
#include <kunci/testing/simulation/world.hpp>

#include <cassert>
#include <chrono>

using namespace std::chrono_literals;

namespace ab1d898 {

template <typename Options>
void check_kind_of_lock(const Options& options) {
    assert(options.shared && options.limit == 6 && options.lock_delay.value() == 7s);
    const Options defaults;
    assert(!defaults.shared && !defaults.limit && defaults.lock_delay.value() == 0s);
}

void check_hiredis_options() {
    const kunci::HiredisOptions defaults;
    assert(!defaults.map_address && !defaults.sentinel_without_tls);

    const auto forward = [](const kunci::HostAndPort& announced) {
        return kunci::HostAndPort{"gateway", announced.port};
    };
    const kunci::HiredisOptions options{"", "", "", "", "", true, 0s,      false, false,
                                        0s, {}, 0s, "", "", 0,    forward, true};
    assert(options.map_address({"inside", 7000}).text() == "gateway:7000" && options.sentinel_without_tls);
}

void check_event() {
    assert(!kunci::Event{}.ends_tenure);
    const kunci::Event event{kunci::Event::Kind::lost,
                             "lock:a",
                             1,
                             0s,
                             1s,
                             0s,
                             make_error_code(kunci::Errc::lease_lost),
                             "",
                             "",
                             true};
    assert(event.ends_tenure && event.is_loss() && event.is_error() && event.error_name() == "lease_lost");
}

void check_holders() {
    const kunci::LockHolders holders{true, false, 5, 4, {{"web-1", 9ms}}, 3, 2, 1};
    assert(holders.locked && !holders.shared && holders.limit == 5 && holders.count == 4U);
    assert(holders.list.at(0).label == "web-1" && holders.list.at(0).time_left == 9ms);
    assert(holders.reserved == 3U && holders.kept == 2U && holders.waiters == 1U);
    static_assert(kunci::LockHolders::most_listed == 100);
}

void check_kinds_of_a_world() {
    const kunci::testing::World world{.kinds = {{true, 3}, {}}};
    assert(world.kinds.at(0).shared && world.kinds.at(0).limit == 3);
    assert(!world.kinds.at(1).shared && !world.kinds.at(1).limit);
}

}  // namespace ab1d898

int main() {
    ab1d898::check_kind_of_lock(kunci::LockOptions{1s, 2s, 3s, false, false, false, 4s, 5s, {}, true, 6, 7s});
    ab1d898::check_kind_of_lock(kunci::AsyncLockOptions{1s, 2s, 3s, false, false, 4s, 5s, true, 6, 7s});
    ab1d898::check_hiredis_options();
    ab1d898::check_event();
    ab1d898::check_holders();
    ab1d898::check_kinds_of_a_world();
    return 0;
}
