// A managed Redis, with a user, a password and TLS. Without TLS it works as well.
//
// usage: managed_redis URL [AUTHORITY.pem]
#include <kunci/hiredis.hpp>

#include <cstdlib>
#include <exception>
#include <iostream>
#include <string>

namespace {

bool is_of_use(const std::string& url, const std::string& authority) {
    // [managed]
    // "rediss://app:p%40ssword@db.example.com:6380": rediss is TLS, %40 is '@'
    kunci::RedisLock locks{url, {.tls_ca_file = authority}};  // empty: the system's CAs
    // [/managed]
    return locks.try_lock("example:managed").was_free();
}

}  // namespace

int main(int argc, char** argv) {
    try {
        const bool granted =
            is_of_use(argc > 1 ? argv[1] : "redis://127.0.0.1:6379", argc > 2 ? argv[2] : "");
        std::cout << (granted ? "granted and released\n" : "somebody else has it\n");
        return EXIT_SUCCESS;
    } catch (const std::exception& e) {
        std::cerr << e.what() << '\n';
        return EXIT_FAILURE;
    }
}
