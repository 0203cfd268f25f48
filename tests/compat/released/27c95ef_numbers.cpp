// The numbers of `Errc` and `Event::Kind` stand in users' logs and alarms, so none of them may change.
#include <kunci/errc.hpp>
#include <kunci/observer.hpp>

#include <cassert>
#include <sstream>

namespace {

using kunci::Errc;
using Kind = kunci::Event::Kind;

constexpr int number(auto value) {
    return static_cast<int>(value);
}

static_assert(number(Errc::lock_held) == 1);
static_assert(number(Errc::cancelled) == 2);
static_assert(number(Errc::lease_lost) == 3);
static_assert(number(Errc::fenced_out) == 4);
static_assert(number(Errc::unreachable) == 10);
static_assert(number(Errc::connection_refused) == 11);
static_assert(number(Errc::connect_timeout) == 12);
static_assert(number(Errc::name_not_found) == 13);
static_assert(number(Errc::no_descriptors) == 14);
static_assert(number(Errc::not_sent_in_time) == 15);
static_assert(number(Errc::maybe_executed) == 20);
static_assert(number(Errc::connection_lost) == 21);
static_assert(number(Errc::no_answer) == 22);
static_assert(number(Errc::bad_reply) == 23);
static_assert(number(Errc::server_refused) == 30);
static_assert(number(Errc::loading) == 31);
static_assert(number(Errc::script_running) == 32);
static_assert(number(Errc::read_only) == 33);
static_assert(number(Errc::master_down) == 34);
static_assert(number(Errc::too_few_replicas) == 35);
static_assert(number(Errc::disk_failing) == 36);
static_assert(number(Errc::out_of_memory) == 37);
static_assert(number(Errc::cluster_down) == 38);
static_assert(number(Errc::too_many_clients) == 39);
static_assert(number(Errc::too_young) == 131);
static_assert(number(Errc::not_permitted) == 40);
static_assert(number(Errc::password_required) == 41);
static_assert(number(Errc::wrong_password) == 42);
static_assert(number(Errc::acl_denied) == 43);
static_assert(number(Errc::misconfigured) == 50);
static_assert(number(Errc::wrong_node) == 51);
static_assert(number(Errc::cross_slot) == 52);
static_assert(number(Errc::no_such_database) == 53);
static_assert(number(Errc::not_redis) == 54);
static_assert(number(Errc::tls_failed) == 55);

static_assert(number(Kind::acquired) == 0);
static_assert(number(Kind::waiting) == 1);
static_assert(number(Kind::trouble) == 2);
static_assert(number(Kind::refused) == 3);
static_assert(number(Kind::failed) == 4);
static_assert(number(Kind::refreshed) == 5);
static_assert(number(Kind::refresh_failed) == 6);
static_assert(number(Kind::lost) == 7);
static_assert(number(Kind::released) == 8);
static_assert(number(Kind::release_failed) == 9);

}  // namespace

int main() {
    std::ostringstream log;
    log << make_error_code(Errc::tls_failed);
    assert(log.str() == "kunci:55");
    assert(make_error_code(Errc::tls_failed) == Errc::misconfigured);
    assert(make_error_code(Errc::too_young) == Errc::server_refused);
    return 0;
}
