// The enumerators that this release adds keep their numbers and their names.
#include <kunci/adapters/admin/types.hpp>
#include <kunci/errc.hpp>
#include <kunci/observer.hpp>
#include <kunci/testing/simulation.hpp>

#include <cassert>
#include <system_error>

static_assert(static_cast<int>(kunci::Errc::would_deadlock) == 5);
static_assert(static_cast<int>(kunci::Event::Kind::unsafe_setting) == 13);

static_assert(static_cast<int>(kunci::LockStatus::State::unknown) == 0);
static_assert(static_cast<int>(kunci::LockStatus::State::free) == 1);
static_assert(static_cast<int>(kunci::LockStatus::State::held) == 2);
static_assert(static_cast<int>(kunci::LockStatus::State::released) == 3);
static_assert(static_cast<int>(kunci::LockStatus::State::foreign) == 4);

static_assert(static_cast<int>(kunci::BreakResult::Outcome::broken) == 0);
static_assert(static_cast<int>(kunci::BreakResult::Outcome::was_free) == 1);
static_assert(static_cast<int>(kunci::BreakResult::Outcome::changed_hands) == 2);
static_assert(static_cast<int>(kunci::BreakResult::Outcome::not_a_lock) == 3);

static_assert(static_cast<int>(kunci::testing::Mishap::Kind::flush) == 15);
static_assert(static_cast<int>(kunci::testing::Mishap::Kind::empty_restart) == 16);

int main() {
    const std::error_code deadlock = make_error_code(kunci::Errc::would_deadlock);
    assert(deadlock == std::errc::resource_deadlock_would_occur);
    assert(deadlock != kunci::Errc::unreachable && deadlock != kunci::Errc::misconfigured);
    assert(kunci::Event{.error = deadlock}.error_name() == "would_deadlock");
    assert(kunci::to_string(kunci::Event::Kind::unsafe_setting) == "unsafe_setting");
    assert(name_of(kunci::testing::Mishap::Kind::flush) == "flush");
    assert(name_of(kunci::testing::Mishap::Kind::empty_restart) == "empty_restart");
    return 0;
}
