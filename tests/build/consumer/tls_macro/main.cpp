// Succeeds if this program takes a rediss:// URL. Needs no server.

#include <kunci/adapters/hiredis/connection.hpp>

#include <cstdio>
#include <stdexcept>

int main() {
    try {
        const kunci::HiredisConnection connection{"rediss://127.0.0.1:1"};
    } catch (const std::invalid_argument& refused) {
        std::puts(refused.what());
        return 1;
    }
}
