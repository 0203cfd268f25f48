// A plug-in with hidden symbols, which is given locks and links nothing of kunci.

#include <kunci/locks.hpp>

extern "C" [[gnu::visibility("default")]] bool understands_errors(kunci::LockOperations& unreachable) {
    std::error_code error;
    if (unreachable.lock("job", {}, error).was_free() || error != kunci::Errc::unreachable) return false;
    try {
        static_cast<void>(unreachable.lock("job"));
    } catch (const kunci::ConnectionError& thrown) {
        return thrown.code() == kunci::Errc::connection_refused && thrown.code() != kunci::Errc::lock_held;
    }
    return false;
}
