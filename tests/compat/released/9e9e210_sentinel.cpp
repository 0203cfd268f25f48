// A client logs in at the sentinels with what `sentinel_credentials` returns. The launcher with_sentinel runs this.
#include "9e9e210_common.hpp"

#include <atomic>
#include <cassert>
#include <stdexcept>
#include <string>
#include <system_error>

namespace v9e9e210 {

void credentials_are_asked_for_again(const std::string& url) {
    // The sentinel has only its default user, which takes any password.
    std::atomic<const char*> user = "nobody";
    const auto log_in = [&] { return kunci::RedisCredentials{user.load(), "secret"}; };
    kunci::RedisLock locks{url, {.sentinel_credentials = log_in}, {.operation_timeout = 10s}};
    int round = 0;
    std::error_code error;
    const auto has_run = [&] {
        return locks.with_lock(
            std::to_string(++round), {.ttl = 1h}, [] {}, error);
    };
    await([&] {
        assert(!has_run());
        return error == kunci::Errc::wrong_password;
    });
    user = "default";
    await(has_run);

    assert(throws<std::invalid_argument>([&] {
        return kunci::HiredisConnection{url, {.sentinel_password = "secret", .sentinel_credentials = log_in}};
    }));
}

}  // namespace v9e9e210

int main(int argc, char** argv) {
    assert(argc == 2);
    v9e9e210::credentials_are_asked_for_again(argv[1]);
    return 0;
}
