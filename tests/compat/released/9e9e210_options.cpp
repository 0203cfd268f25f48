// The member that this release adds keeps its place and its default.
#include <kunci/adapters/hiredis/options.hpp>

#include <cassert>
#include <chrono>

using namespace std::chrono_literals;

int main() {
    assert(!kunci::HiredisOptions{}.sentinel_credentials);

    const auto log_in = [] { return kunci::RedisCredentials{"watcher", "secret"}; };
    const kunci::HiredisOptions options{"", "", "", "", "", true, 0s, false, false,
                                        0s, {}, 0s, "", "", 0,    {}, true,  log_in};
    assert(options.sentinel_without_tls && !options.credentials);
    assert(options.sentinel_credentials().user == "watcher");
    return 0;
}
