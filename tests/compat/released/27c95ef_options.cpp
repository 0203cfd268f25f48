// The members of the option structs keep their order. Lists with names need that to compile. Lists without names also need
// that nothing is put in between.
#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/client_options.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/observer.hpp>
#include <kunci/testing/fault_plan.hpp>

#include <cassert>
#include <chrono>
#include <stop_token>

using namespace std::chrono_literals;

namespace {

class Deaf : public kunci::Observer {
    void on_event(const kunci::Event& /*event*/) override {}
};

void check_lock_options(bool auto_refresh, bool own_refresher, bool fencing) {
    const std::stop_source source;
    const kunci::LockOptions options{1s,      2s, 3s, auto_refresh,      own_refresher,
                                     fencing, 4s, 5s, source.get_token()};
    assert(options.ttl.value() == 1s && options.wait_timeout.value() == 2s);
    assert(options.retry_interval.value() == 3s);
    assert(options.auto_refresh == auto_refresh && options.own_refresher == own_refresher);
    assert(options.fencing == fencing);
    assert(options.max_hold && options.max_hold->value() == 4s && options.hold_at_least.value() == 5s);
    assert(options.cancel == source.get_token());
}

void check_client_options() {
    Deaf observer;
    const kunci::ClientOptions options{"app:", 0.25, 2s, "worker-7", &observer};
    assert(options.key_prefix == "app:" && options.drift_factor == 0.25);
    assert(options.operation_timeout.value() == 2s);
    assert(options.label == "worker-7" && options.observer == &observer);
}

void check_hiredis_options() {
    const kunci::HiredisOptions files{"ca.pem", "cas", "cert.pem", "key.pem", "redis.internal"};
    assert(files.tls_ca_file == "ca.pem" && files.tls_ca_directory == "cas");
    assert(files.tls_cert_file == "cert.pem" && files.tls_key_file == "key.pem");
    assert(files.tls_server_name == "redis.internal");
    // With names only, since the two releases disagree on what the sixth member means.
    const kunci::HiredisOptions rest{
        .tls_server_name = "redis.internal", .tls_dangerously_accept_anybody = true, .min_uptime = 30s};
    assert(rest.tls_dangerously_accept_anybody && rest.min_uptime.value() == 30s);
}

void check_event() {
    const auto error = std::make_error_code(std::errc::timed_out);
    const kunci::Event event{kunci::Event::Kind::lost, "lock:a", 7, 1s, 2s, 3s, error, "words"};
    assert(event.kind == kunci::Event::Kind::lost && event.key == "lock:a" && event.attempts == 7);
    assert(event.waited == 1s && event.held_for == 2s && event.validity_left == 3s);
    assert(event.error == error && event.detail == "words");
}

void check_fault_scope() {
    const kunci::testing::FaultScope scope{"SET", 3, true};
    assert(scope.command == "SET" && scope.times == 3 && scope.then_cut_link);
}

}  // namespace

int main() {
    check_lock_options(true, false, false);
    check_lock_options(false, true, false);
    check_lock_options(false, false, true);
    check_client_options();
    check_hiredis_options();
    check_event();
    check_fault_scope();
    return 0;
}
