// A child that is forked while a thread is inside OpenSSL may inherit a locked mutex. Chance rarely shows that. So
// this test watches OpenSSL's allocator, which tells when a thread is inside.
#include <kunci/hiredis.hpp>

#include <gtest/gtest.h>

#ifdef KUNCI_TLS

#include <kunci/detail/fork_deferred.hpp>

#include "support/certificate.hpp"
#include "support/outcomes.hpp"
#include "support/over_tls.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"

#include <openssl/crypto.h>

#include <atomic>
#include <cstddef>
#include <cstdlib>
#include <string>

namespace kunci::test {
namespace {

std::atomic<long> uses_that_defer_forks{0};
std::atomic<long> other_uses{0};

void count_use() {
    ++(kunci::detail::ForkDeferred::is_active() ? uses_that_defer_forks : other_uses);
}

// OpenSSL accepts an allocator only before its first allocation.
const bool allocator_is_watched = ::CRYPTO_set_mem_functions(
                                      [](std::size_t size, const char* /*file*/, int /*line*/) {
                                          count_use();
                                          return std::malloc(size);
                                      },
                                      [](void* block, std::size_t size, const char* /*file*/, int /*line*/) {
                                          count_use();
                                          return std::realloc(block, size);
                                      },
                                      [](void* block, const char* /*file*/, int /*line*/) {
                                          count_use();
                                          std::free(block);
                                      }) == 1;

// openssl/openssl#19066
TEST(TlsAndFork, connection_and_its_ending_threads_use_openssl_only_while_forks_wait) {
    ASSERT_TRUE(allocator_is_watched);
    const TemporaryDirectory directory;
    const std::string own = directory.file("own");
    Certificate{Certificate::Content{}}.write(own);
    const ReservedPort port;
    const RedisServer server{tls_options(port.number(), own, own)};
    const std::string url = "rediss://127.0.0.1:" + std::to_string(port.number());
    uses_that_defer_forks = other_uses = 0;
    {
        HiredisConnection connection{
            url, {.tls_ca_file = own + ".crt", .tls_cert_file = own + ".crt", .tls_key_file = own + ".key"}};
        HiredisConnection::Calls calls;  // these never block, so a thread of kunci connects
        calls.submit(connection, Command{"PING"}, within(patience), 0);
        ASSERT_TRUE(calls.next(within(patience)));
        connection.reconnect();
        EXPECT_EQ(text(run(connection, {"PING"})), "PONG");

        HiredisConnection refusing{url, {.tls_ca_file = own + ".crt", .tls_server_name = "elsewhere"}};
        EXPECT_TRUE(is_not_sent(run(refusing, {"PING"}), Errc::tls_failed));
    }
    EXPECT_GT(uses_that_defer_forks, 0);
    EXPECT_EQ(other_uses, 0);
}

}  // namespace
}  // namespace kunci::test

#endif
