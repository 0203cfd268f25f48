// g++ 12 would destroy this lambda twice, so kunci refuses it there. Other compilers accept it.
// EXPECT: name it first

#include <kunci/asio.hpp>

#include <string>

asio::awaitable<void> send(std::string text);

asio::awaitable<void> use(kunci::AsyncLockOperations& locks, std::string text) {
#ifdef REJECT
    co_await locks.with_lock("daily-notif", {}, [text] { return send(text); });
#else
    const auto work = [text] { return send(text); };
    co_await locks.with_lock("daily-notif", {}, work);
#endif
}
