// The values of `Errc` and `Event::Kind` that this release adds keep their numbers and their groups.
#include <kunci/errc.hpp>
#include <kunci/observer.hpp>

#include <cassert>

static_assert(static_cast<int>(kunci::Errc::witnesses_disagree) == 16);
static_assert(static_cast<int>(kunci::Event::Kind::abandoned) == 12);

int main() {
    assert(make_error_code(kunci::Errc::witnesses_disagree) == kunci::Errc::unreachable);
    return 0;
}
