// Any keys, labels, tokens, durations and options, through their validation and into what uses them.
//
// The first digit of the input chooses the subject. See `run`.

#include <kunci/client_options.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/engine/protocol/client/client_state.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/hiredis_options.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include "stress/fuzz/checks.hpp"
#include "stress/fuzz/input.hpp"
#include "support/caller_script.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <ratio>
#include <string>
#include <string_view>

namespace kunci::fuzz {
namespace {

namespace protocol = kunci::detail::protocol;
using namespace std::chrono_literals;
__extension__ using Wide = __int128;  // exact where the library must saturate
using Limits = std::numeric_limits<std::int64_t>;

constexpr Duration century = 24h * 365 * 100;

Milestone numbered_tag{"a key whose companion needs a number for a tag"};
Milestone labelled{"a valid label"};
Milestone saturated{"a duration that saturates"};
Milestone too_short{"a ttl that is too short"};
Milestone lived{"a lock that was refreshed and released"};
Milestone connectable{"valid options of a connection"};

// ---- keys, labels and tokens ---------------------------------------------------------------------------

/// The slot of a key, bit by bit and without the library's help.
unsigned slot_of(std::string_view key) {
    const std::size_t open = key.find('{');
    const std::size_t close = key.find('}', open);
    if (close != std::string_view::npos && close > open + 1) key = key.substr(open + 1, close - open - 1);
    unsigned crc = 0;
    for (const char c : key) {
        crc ^= static_cast<unsigned char>(c) * 256U;
        for (int bit = 0; bit < 8; ++bit) crc = (crc << 1U) ^ (crc >> 15U & 1U) * 0x1021U;
    }
    return crc % 16384;
}

void check_companion(std::string_view key, std::string_view other_key) {
    const std::string counter = fencing_counter_key(key);
    require(detail::hash_slot_of(key) == slot_of(key), "a key has the slot that a cluster gives it");
    require(slot_of(counter) == slot_of(key), "a companion is in the slot of its lock");
    require(other_key.empty() || (key == other_key) == (counter == fencing_counter_key(other_key)),
            "different keys have different companions");
    numbered_tag.note(counter.starts_with("fence:{") && !counter.ends_with(std::string{key} + '}'));
}

void check_release_command(std::string_view key, std::string_view token) {
    const Command command =
        protocol::LockCommands{key, token}.hand_over(kunci::detail::scripts::Form::digest);
    require(command.routing_key() == key && command[command.size() - 1] == token,
            "a command carries any bytes of key and token");
    require(slot_of(command[4]) == slot_of(key), "the mark of the waiters is in the slot of its lock");
}

void check_keys(Input& input) {
    const std::string prefix{input.line()};
    const std::string name{input.line()};
    const std::string_view token = input.line();
    const auto refusal = refusal_of([&] { return LockToken{LockKey{prefix, name}, token, {}}; });
    require(refusal.has_value() == (name.empty() || token.empty()), "only empty keys and tokens are refused");
    if (refusal) return;
    const LockToken made{LockKey{prefix, name}, token, {}};
    require(made.key() == prefix + name && made.token() == token, "a key and a token keep their bytes");
    require(LockToken{made.key(), made.token()} == made, "a token can be rebuilt from its strings");
    require(token.ends_with(label_of(token)), "a label is the end of its token");
    check_companion(made.key(), input.rest());
    check_release_command(made.key(), token);
}

bool has_control(std::string_view text) {
    return std::ranges::any_of(text, [](unsigned char c) { return c < ' ' || c == 0x7F; });
}

void check_label(Input& input) {
    const std::string label{input.rest()};
    const std::string shown = detail::printable(label);
    require(!has_control(shown) && shown.size() <= 4 * 80 + 5, "any bytes are shown as one short line");
    const auto refusal = refusal_of([&] { validate({.label = label}); });
    require(refusal.has_value() == (label.size() > 200 || has_control(label)), "only bad labels are refused");
    if (refusal) return;
    labelled.note();
    require(label_of(std::string(32, 'a') + '/' + label) == label, "a label comes back from its token");
}

void check_stripe(Input& input) {
    const auto id = input.number<std::int64_t>({0, 37, -1, Limits::min(), Limits::max()});
    const auto stripes = input.number<unsigned>({16, 0, 1, std::numeric_limits<unsigned>::max()});
    const auto refusal = refusal_of([&] { return striped_key("k", id, stripes); });
    require(refusal.has_value() == (stripes == 0), "only zero stripes are refused");
    if (stripes == 0) return;
    const auto stripe = static_cast<unsigned>((Wide{id} % stripes + stripes) % stripes);
    require(striped_key("k", id, stripes) == "k:" + std::to_string(stripe), "a stripe is the remainder");
}

// ---- times ---------------------------------------------------------------------------------------------

std::int64_t any_count(Input& input) {
    return input.number<std::int64_t>({0, 1, -1, 3'000'000, 30'000'000'000, century.count(),
                                       century.count() + 1, Limits::max(), Limits::min()});
}

Duration any_duration(Input& input) {
    return Duration{any_count(input)};
}

std::int64_t clamped(Wide value) {
    return static_cast<std::int64_t>(std::clamp<Wide>(value, Limits::min(), Limits::max()));
}

template <typename Rep, typename Period>
void check_conversion(std::int64_t bits) {
    const auto count = static_cast<Rep>(bits);
    const Wide scaled = Wide{count} * Period::num * 1'000'000'000;
    const std::int64_t expected = clamped(scaled / Period::den + (scaled % Period::den > 0 ? 1 : 0));
    const std::int64_t got = TimeSpan{std::chrono::duration<Rep, Period>{count}}.value().count();
    // The most negative spans need not be told apart.
    const auto floored = [](std::int64_t ns) { return std::max(ns, -Limits::max()); };
    require(floored(got) == floored(expected), "a duration is rounded up, and saturates");
    saturated.note(got == Limits::max());
}

void check_floating(double seconds) {
    TimeSpan span;
    const auto refusal = refusal_of([&] { span = std::chrono::duration<double>{seconds}; });
    require(refusal.has_value() == std::isnan(seconds), "only a NaN is refused as a duration");
    require((span > TimeSpan{}) == (seconds > 0), "a positive duration stays positive");
}

void check_times(Input& input) {
    const std::int64_t a = any_count(input);
    const std::int64_t b = any_count(input);
    const TimePoint at{Duration{a}};
    require(saturating_add(at, Duration{b}) == TimePoint{Duration{clamped(Wide{a} + b)}}, "a sum saturates");
    require(saturating_until(at, TimePoint{Duration{b}}).count() == clamped(std::max<Wide>(Wide{b} - a, 0)),
            "a difference saturates");
    check_conversion<std::int64_t, std::pico>(a);
    check_conversion<std::int64_t, std::nano>(a);
    check_conversion<std::uint64_t, std::nano>(a);
    check_conversion<std::int64_t, std::milli>(a);
    check_conversion<std::int64_t, std::ratio<1, 60>>(a);
    check_conversion<std::uint64_t, std::ratio<1, std::int64_t{1} << 32U>>(a);
    check_conversion<std::int32_t, std::ratio<3600>>(a);
    check_floating(input.number({1.5, 1e-30, 1e30, -1e30, std::nan("")}));
}

// ---- options of a client and of a lock -----------------------------------------------------------------

void check_terms(const protocol::LeaseTerms& terms, Duration asked) {
    require(terms.ttl % 1ms == 0ns && terms.ttl >= asked && terms.ttl - 1ms < asked, "a ttl is rounded up");
    require(terms.validity() > 0ns && terms.validity() <= terms.ttl - 2ms, "a lease is shorter than its ttl");
    require(terms.refresh_interval() < terms.validity(), "a refresh is due within the lease");
    for (const Duration each : {terms.try_timeout(), terms.refresh_timeout(), terms.destructor_timeout()})
        require(each > 0ns && each <= terms.operation_timeout, "each timeout is within operation_timeout");
}

/// Gives each request that is due the same reply. Returns whether there was one.
template <typename Machine>
bool answer_all(Machine& machine, TimePoint now, const Reply& reply) {
    bool any = false;
    while (const auto request = machine.next_request(now)) {
        require(!request->command.wire().contains("\r\n-"), "no command has a negative number");
        machine.on_outcome(request->node, request->id, reply, now);
        any = true;
    }
    return any;
}

/// Takes valid options through a wait, a refresh and a release. The sanitizer reports any overflow.
void live(const protocol::LeaseTerms& terms, const LockOptions& options) {
    test::LineScript client;
    client.subscribe(0);
    TimePoint& now = client.now = TimePoint{24h * 365};
    protocol::Lease lease{LockKey{"lock:", "k"}, "token", terms, 42};
    const Duration wait = std::max(options.wait_timeout.value(), 0ns);
    test::CallerScript script{client, lease, {now, wait, options.retry_interval}, 1};
    const auto first = script.caller.next_request(now);
    script.caller.on_outcome(first->node, first->id, Reply::nil(), now);
    script.advance();
    require(script.caller.state() != protocol::Caller::State::granted, "a refusal grants nothing");
    if (script.caller.is_over()) return;
    now = std::max(now, script.caller.wake_at());
    script.advance();
    answer_all(script.caller, now, Reply::array({Reply::integer(1), Reply::integer(-2)}));
    if (lease.phase() != protocol::LeasePhase::held) return;
    now = std::max(now, lease.wake_at());
    const bool is_refreshed = lease.wake_at() < lease.valid_until() && now < lease.valid_until();
    if (const auto refresh = lease.next_request(now))
        lease.on_outcome(refresh->node, refresh->id, Reply::integer(1), now);
    require(lease.valid_until() <= now + terms.ttl, "a lease never outlasts its ttl");
    lease.release(now, saturating_add(now, terms.operation_timeout));
    answer_all(lease, now, Reply::integer(1));
    require(lease.release_state() == protocol::LeaseRelease::released, "a held lock can be released");
    lived.note(is_refreshed);
}

/// The message for a short ttl names the shortest one. That one must work, and no shorter one.
void check_advice(const std::string& message, double drift_factor) {
    constexpr std::string_view words = "it must be at least ";
    if (!message.contains(words)) return;
    too_short.note();
    const std::chrono::milliseconds least{std::stoll(message.substr(message.find(words) + words.size()))};
    const auto is_refused = [&](Duration ttl) {
        return refusal_of([&] { return protocol::checked_ttl(ttl, drift_factor); }).has_value();
    };
    // Above this drift, a millisecond of ttl adds less to the lease than the rounding to nanoseconds takes.
    if (drift_factor > 0.999) return;
    require(!is_refused(least) && is_refused(least - 1ms), "the ttl that a refusal names is the shortest");
}

void check_lock_options(Input& input, const ClientOptions& client) {
    LockOptions options{any_duration(input), any_duration(input), any_duration(input)};
    options.hold_at_least = any_duration(input);
    if (input.flag()) options.max_hold = any_duration(input);
    const bool is_bad = options.ttl.value() <= 2ms || options.ttl.value() > century ||
                        options.retry_interval.value() <= 0ns || options.hold_at_least.value() < 0ns ||
                        options.hold_at_least.value() > century ||
                        options.max_hold.value_or(1ns).value() <= 0ns;
    const protocol::ClientState state{client, {""}, 0ns};
    protocol::LeaseTerms terms;
    if (const auto refusal = refusal_of([&] { terms = state.terms_of(options); })) {
        require(is_bad || refusal->contains("clock drift"), "only bad options of a lock are refused");
        return check_advice(*refusal, client.drift_factor);
    }
    require(!is_bad, "bad options of a lock are refused");
    check_terms(terms, options.ttl);
    live(terms, options);
}

void check_client_options(Input& input) {
    ClientOptions client;
    client.drift_factor = input.number({0.1, 0.0, 0.5, std::nextafter(1.0, 0.0), 1.0, -0.01, std::nan("")});
    client.operation_timeout = any_duration(input);
    const bool is_good =
        client.drift_factor >= 0 && client.drift_factor < 1 && client.operation_timeout.value() > 0ns;
    require(refusal_of([&] { validate(client); }).has_value() != is_good, "only bad clients are refused");
    if (is_good) check_lock_options(input, client);
}

// ---- options of a connection ---------------------------------------------------------------------------

void check_connection_times(const HiredisOptions& options) {
    std::chrono::seconds uptime{};
    const Duration asked = options.min_uptime;
    const auto refusal = refusal_of([&] { uptime = detail::redis::checked_min_uptime(options); });
    require(refusal.has_value() == (asked < 0ns), "only a negative min_uptime is refused");
    const Wide added = Wide{uptime.count()} * 1'000'000'000 - asked.count();
    require(refusal || (added >= 0 && added < 1'000'000'000), "min_uptime is rounded up to seconds");
    const Duration age = options.max_connection_age;
    require(refusal_of([&] { return detail::redis::checked_max_connection_age(options); }).has_value() ==
                (age != 0ns && age < 100ms),
            "only a short max_connection_age is refused");
}

/// The options that name files stay empty, so that no file is opened. A `Target` opens no socket.
void check_connection_options(Input& input) {
    const std::string_view url =
        input.one_of({"redis://h", "rediss://h", "redis://:s3cret@h", "redis+sentinel://:s3cret@h/m"});
    HiredisOptions options{.min_uptime = any_duration(input), .max_connection_age = any_duration(input)};
    options.acknowledged_by = input.number({0, 1, -1});
    options.tls_dangerously_accept_anybody = input.flag();
    if (input.flag()) options.credentials = [] { return RedisCredentials{}; };
    if (input.flag()) options.sentinel_password = "s3cret too";
    options.tls_server_name = input.rest();
    check_connection_times(options);
    const bool has_tls_option = options.tls_dangerously_accept_anybody || !options.tls_server_name.empty();
    const bool is_bad = options.acknowledged_by < 0 || (has_tls_option && !url.starts_with("rediss")) ||
                        (options.credentials && url.contains("@")) ||
                        (!options.sentinel_password.empty() && !url.contains("sentinel"));
    const auto refusal = refusal_of([&] { return detail::redis::Target{url, options}; });
    require(refusal.has_value() == is_bad, "only options that do not fit the URL are refused");
    require(!refusal.value_or("").contains("s3cret"), "a refusal shows no password");
    connectable.note(!refusal);
}

void run(Input input) {
    input.one_of({check_keys, check_label, check_stripe, check_times, check_client_options,
                  check_connection_options})(input);
}

}  // namespace
}  // namespace kunci::fuzz

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    kunci::fuzz::run({data, size});
    return 0;
}
