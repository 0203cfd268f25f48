// The free functions that this release adds can be called, and pointed to, in each way that the release allows.
#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include <atomic>
#include <cassert>
#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

using namespace std::chrono_literals;

namespace ab1d898 {

using Servers = std::vector<kunci::HiredisConnection>;

void name_enumerators() {
    static_assert(kunci::to_string(kunci::Errc::witnesses_disagree) == "witnesses_disagree");
    static_assert(to_string(kunci::Event::Kind::abandoned) == "abandoned");
    static_assert(noexcept(to_string(kunci::Errc::lock_held)));
    using std::to_string;
    assert(to_string(kunci::Errc::lock_held) == "lock_held");

    const std::atomic last{kunci::Errc::no_answer};
    assert(kunci::to_string(last) == "no_answer");

    std::string_view (*const of_code)(kunci::Errc) = &kunci::to_string;
    std::string_view (*const of_kind)(kunci::Event::Kind) noexcept = kunci::to_string;
    assert(of_code(kunci::Errc::cancelled) == "cancelled" && of_kind(kunci::Event::Kind::lost) == "lost");
}

void read_a_configuration() {
    assert(kunci::parse_time("1h30m").value() == 90min && kunci::parse_time("1.5 s").value() == 1500ms);
    assert(kunci::parse_time("unlimited") == (kunci::TimeSpan::max)());

    const std::vector<std::string> urls = kunci::split_redis_urls("redis://a, redis://b\n# no more\n");
    assert((urls == std::vector<std::string>{"redis://a", "redis://b"}));
    assert(kunci::hiredis_connections(urls).size() == 2);
    assert(kunci::hiredis_connections({urls[0]}, {.acknowledged_by = 0}).size() == 1);
    assert(hiredis_connections("redis://a redis://b", kunci::HiredisOptions{}).size() == 2);
    Servers (*const connect)(const std::vector<std::string>&, const kunci::HiredisOptions&) =
        &kunci::hiredis_connections;
    assert(connect(urls, {}).size() == 2);
}

// A client sends nothing before its first lock, so these servers need not exist.
Servers one() {
    return kunci::hiredis_connections("redis://a");
}
Servers three() {
    return kunci::hiredis_connections("redis://a redis://b redis://c");
}

template <typename Client>
bool is(const auto& locks) {
    return dynamic_cast<Client*>(locks.get()) != nullptr;
}

void make_blocking_clients() {
    using Redlock = kunci::Redlock<kunci::HiredisConnection>;
    const kunci::ClientOptions options{.label = "web-1"};
    assert(is<kunci::RedisLock>(kunci::make_lock_client(one())));
    assert(is<Redlock>(kunci::make_lock_client(three(), {.label = "web-1"})));
    assert(is<Redlock>(make_lock_client(three(), options)));
    assert(is<Redlock>(kunci::make_lock_client<kunci::HiredisConnection>(three(), {})));
    std::unique_ptr<kunci::LockOperations> (*const make)(Servers, kunci::ClientOptions) =
        &kunci::make_lock_client;
    assert(is<kunci::RedisLock>(make(one(), options)));
}

void make_asynchronous_clients() {
    asio::io_context context;
    const auto executor = context.get_executor();
    assert(is<kunci::AsyncDistributedLock>(make_lock_client(executor, one())));
    assert(is<kunci::AsyncRedlock>(kunci::make_lock_client(executor, three(), {.label = "web-1"})));
    const auto make = &kunci::standalone_asio::make_lock_client<kunci::HiredisConnection>;
    assert(is<kunci::AsyncRedlock>(make(executor, three(), {})));
}

}  // namespace ab1d898

int main() {
    ab1d898::name_enumerators();
    ab1d898::read_a_configuration();
    ab1d898::make_blocking_clients();
    ab1d898::make_asynchronous_clients();
    return 0;
}
