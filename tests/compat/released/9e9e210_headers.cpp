// The header for users that this release adds keeps its path.
#include <kunci/adapters/hiredis/clients.hpp>
#include <kunci/version.hpp>

static_assert(KUNCI_VERSION_MAJOR > 0 || KUNCI_VERSION_MINOR >= 4);

int main() {
    return 0;
}
