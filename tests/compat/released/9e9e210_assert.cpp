// Every release up to 0.4.0 included <cassert>, so programs could do without.
#include <kunci/kunci.hpp>

int main() {
    const kunci::LockOptions options;
    assert(options.auto_refresh);
}
