#include <kunci/engine/protocol/client/client_state.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <stdexcept>
#include <vector>

namespace kunci::detail::protocol::client_state_test {

using namespace std::chrono_literals;
using test::LeaseScript;

constexpr TimePoint origin{1h};

ClientState client_of(const Addresses& addresses) {
    return {{}, addresses, 100h};
}

/// Lets `client` learn from an acquire in which only the first nodes have replied to their probes.
void probe(ClientState& client, std::size_t replies) {
    LeaseScript script{client.terms_of({})};
    script.lease.begin({});
    for (const Request& request : script.requests()) {
        const bool has_reply = request.verb == Verb::probe && request.node < replies;
        script.answer(request, has_reply ? LeaseScript::integer(0) : LeaseScript::unreachable());
    }
    for (const Request& request : script.requests()) script.answer(request, LeaseScript::unreachable());
    client.learn_from(script.lease);
}

/// A token that is valid for ten seconds, and stays taken for twenty.
LockToken token_of(const ClientState& client) {
    LockToken token{LockKey{"lock:", "k"}, "token", origin + 10s};
    KnownToken& known = kunci::detail::TokenAccess::known(token);
    known.taken_until = origin + 20s;
    known.key_on_nodes = {.nodes_id = client.terms_of({}).nodes_id, .ttl = 10s};
    return token;
}

std::vector<NodeIndex> nodes_asked(Lease lease) {
    std::vector<NodeIndex> nodes;
    while (const auto request = lease.next_request(origin)) nodes.push_back(request->node);
    return nodes;
}

TEST(ClientStateTest, makes_terms_from_the_options_of_the_client_and_of_the_lock) {
    const ClientState client{{.drift_factor = 0.2, .operation_timeout = 2s}, {"a", "b", "c"}, 100h};
    const LeaseTerms terms =
        client.terms_of({.ttl = 9001us, .fencing = true, .max_hold = 5s, .hold_at_least = 3s});
    EXPECT_EQ(terms.nodes, 3U);
    EXPECT_EQ(terms.ttl, 10ms);
    EXPECT_EQ(terms.validity(), 6ms);
    EXPECT_EQ(terms.operation_timeout, 2s);
    EXPECT_EQ(terms.max_hold, 5s);
    EXPECT_EQ(terms.hold_at_least, 3s);
    EXPECT_TRUE(terms.fencing && terms.auto_refresh);
    EXPECT_FALSE(client.terms_of({.auto_refresh = false}).auto_refresh);
}

TEST(ClientStateTest, refuses_invalid_options) {
    const ClientState client = client_of({""});
    const std::vector<LockOptions> invalid{
        {.ttl = 0s},      {.ttl = 2ms},           {.ttl = longest_ttl + 1ms}, {.retry_interval = 0s},
        {.max_hold = 0s}, {.hold_at_least = -1ns}};
    for (const LockOptions& options : invalid)
        EXPECT_THROW((void)client.terms_of(options), std::invalid_argument);
    EXPECT_NO_THROW((void)client.terms_of({.ttl = 3ms}));
    EXPECT_THROW((void)client.start_refresh(token_of(client), 2ms, origin), std::invalid_argument);
}

TEST(ClientStateTest, probes_the_nodes_with_an_address_until_a_quorum_has_passed) {
    EXPECT_TRUE(client_of({""}).terms_of({}).unprobed.empty());
    ClientState client = client_of({"a", "b", "c"});
    probe(client, 0);
    EXPECT_EQ(client.terms_of({}).unprobed.size(), 3U);
    const LeaseScript slow{client.terms_of({})};
    probe(client, 1);
    EXPECT_EQ(client.terms_of({}).unprobed.size(), 2U);
    probe(client, 2);
    EXPECT_TRUE(client.terms_of({}).unprobed.empty());
    client.learn_from(slow.lease);
    EXPECT_TRUE(client.terms_of({}).unprobed.empty());
}

TEST(ClientStateTest, has_one_first_contact_and_more_while_it_has_twins) {
    ClientState client = client_of({"a", "b", "c"});
    const auto is_first_contact = [&](bool has_twins) {
        auto terms = client.terms_of({});
        client.begin_acquire(terms, has_twins, {});
        return terms.first_contact;
    };
    EXPECT_TRUE(is_first_contact(false));
    EXPECT_FALSE(is_first_contact(false));
    EXPECT_TRUE(is_first_contact(true));
}

TEST(ClientStateTest, learns_the_time_of_day_only_from_a_fenced_acquire) {
    ClientState client = client_of({""});
    client.learn_from(LeaseScript{{.time_of_day = 200h}}.lease);
    EXPECT_EQ(client.terms_of({}).time_of_day, 100h);
    client.learn_from(LeaseScript{{.fencing = true, .time_of_day = 200h}}.lease);
    EXPECT_EQ(client.terms_of({}).time_of_day, 200h);
}

TEST(ClientStateTest, frees_a_lost_redlock_at_once_despite_hold_at_least) {
    const ClientState redlock = client_of({"a", "b", "c"});
    const ClientState single = client_of({"a"});
    EXPECT_EQ(redlock.start_release(token_of(redlock), origin + 10s - 1ns).taken_until(), origin + 20s);
    EXPECT_EQ(redlock.start_release(token_of(redlock), origin + 10s).taken_until(), TimePoint::min());
    LockToken released = token_of(redlock);
    kunci::detail::TokenAccess::known(released).note_released();
    EXPECT_EQ(redlock.start_release(released, origin + 10s).taken_until(), origin + 20s);
    EXPECT_EQ(single.start_release(token_of(single), origin + 10s).taken_until(), origin + 20s);
}

TEST(ClientStateTest, trusts_what_a_token_knows_only_on_the_same_nodes_in_the_same_order) {
    LockToken token = token_of(client_of({"a", "b", "c"}));
    kunci::detail::TokenAccess::known(token).key_on_nodes.absent.add(1);
    EXPECT_EQ(nodes_asked(client_of({"a", "b", "c"}).start_release(token, origin)),
              (std::vector<NodeIndex>{0, 2}));
    EXPECT_EQ(nodes_asked(client_of({"b", "a", "c"}).start_release(token, origin)).size(), 3U);
}

TEST(ClientStateTest, assumes_a_long_ttl_for_a_token_that_was_rebuilt_from_its_strings) {
    const ClientState client = client_of({"a"});
    EXPECT_EQ(client.start_release(token_of(client), origin).terms().ttl, 10s);
    Lease lease = client.start_release(LockToken{"lock:k", "token"}, origin);
    EXPECT_EQ(lease.terms().ttl, 24h);
    EXPECT_EQ(lease.next_request(origin).value().deadline, origin + 1s);
}

}  // namespace kunci::detail::protocol::client_state_test
