// The clients for event loops are made from URLs, also those of other clients, and over the server in memory.
#include <kunci/asio.hpp>
#include <kunci/callback.hpp>
#include <kunci/testing.hpp>

#include "4c91b89_common.hpp"

#include <asio/io_context.hpp>

#include <cassert>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace v4c91b89 {

const kunci::ClientOptions patient{.operation_timeout = patience};

bool gets(asio::io_context& context, kunci::AsyncLockOperations& locks, const std::string& key) {
    bool is_granted = false;
    locks.try_acquire(key, {.ttl = 1h}, [&](const auto& error, const std::optional<kunci::LockToken>& token) {
        is_granted = !error && token;
    });
    context.restart();
    context.run();
    return is_granted;
}

bool gets(kunci::CallbackLockClient&& locks, const std::string& key) {
    std::promise<bool> is_granted;
    std::future<bool> result = is_granted.get_future();
    locks.try_acquire(key, {.ttl = 1h},
                      [sender = std::move(is_granted)](const kunci::CallbackError& error,
                                                       const std::optional<kunci::LockToken>& token) mutable {
                          sender.set_value(!error && token);
                      });
    return result.get();
}

void asio_clients_take_urls(Redis& redis, const std::string& url) {
    asio::io_context context;
    kunci::AsyncDistributedLock plain{context.get_executor(), url, patient};
    kunci::AsyncDistributedLock with_options{context.get_executor(), url, kunci::HiredisOptions{}, patient};
    const std::unique_ptr<kunci::AsyncLockOperations> made =
        kunci::make_lock_client(context.get_executor(), std::vector{url}, patient);
    assert(gets(context, plain, "a") && redis.has("lock:a"));
    assert(!gets(context, with_options, "a") && gets(context, *made, "b"));
    const kunci::AsyncRedlock three{context.get_executor(), "redis://127.0.0.1:1 redis://127.0.0.1:2 " + url};
}

void the_callback_client_takes_urls(Redis& redis, const std::string& url) {
    const auto at_once = [](const std::function<void()>& callback) { callback(); };
    assert(gets(kunci::CallbackLockClient{url, patient}, "c") && redis.has("lock:c"));
    assert(gets(kunci::CallbackLockClient{url, patient, at_once}, "d"));
    assert(gets(kunci::CallbackLockClient{url, kunci::HiredisOptions{}, patient}, "e"));
}

void the_strings_of_other_clients_are_urls(const std::string& url) {
    const std::string address = url.substr(url.find("//") + 2, url.rfind('/') - url.find("//") - 2);
    for (const std::string& each :
         {address + ",ssl=False,defaultDatabase=0", "redis-cli -u " + url, "export REDIS_URL=\"" + url + '"',
          "redis://" + address + "?database=0"}) {
        assert(kunci::RedisLock(each, patient).try_acquire(each, {.ttl = 1h}));
        assert(Redis{url}.has("lock:" + each));
    }
}

void both_take_the_server_in_memory() {
    kunci::testing::InMemoryServer server;
    kunci::testing::FaultPlan faults;
    asio::io_context context;
    kunci::AsyncDistributedLock locks{context.get_executor(),
                                      kunci::testing::FaultyConnection{server.connect(), faults}};
    assert(gets(context, locks, "a") && !gets(kunci::CallbackLockClient{server.connect()}, "a"));
    assert(gets(kunci::CallbackLockClient{server.connect()}, "b"));
}

}  // namespace v4c91b89

int main(int argc, char** argv) {
    assert(argc == 2);
    v4c91b89::Redis redis{argv[1]};
    v4c91b89::asio_clients_take_urls(redis, argv[1]);
    v4c91b89::the_callback_client_takes_urls(redis, argv[1]);
    v4c91b89::the_strings_of_other_clients_are_urls(argv[1]);
    v4c91b89::both_take_the_server_in_memory();
    return 0;
}
