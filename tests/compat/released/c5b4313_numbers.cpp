// The values of `Errc` and `Event::Kind` that this release adds keep their numbers and their groups.
#include <kunci/errc.hpp>
#include <kunci/observer.hpp>

#include <cassert>

static_assert(static_cast<int>(kunci::Errc::unacknowledged) == 24);
static_assert(static_cast<int>(kunci::Errc::no_such_master) == 56);

static_assert(static_cast<int>(kunci::Event::Kind::server_missed) == 10);
static_assert(static_cast<int>(kunci::Event::Kind::server_back) == 11);

int main() {
    assert(make_error_code(kunci::Errc::unacknowledged) == kunci::Errc::maybe_executed);
    assert(make_error_code(kunci::Errc::no_such_master) == kunci::Errc::misconfigured);
    return 0;
}
