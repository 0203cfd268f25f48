#include <kunci/engine/protocol/client/failure.hpp>

#include "support/scripted_waiter.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <memory>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::detail::protocol::failure_test {

using namespace std::chrono_literals;
using test::LeaseScript;
using Answer = Verdict::Answer;

/// The nodes are at "a", "b" and "c".
std::string letter_of(std::size_t node) {
    return std::string{"abc"}.substr(node, 1);
}

Verdict agreed() {
    return {.answer = Answer::yes};
}
Verdict refused() {
    return {.answer = Answer::no, .code = Errc::lock_held};
}
Verdict full() {
    return {.answer = Answer::failed, .code = Errc::out_of_memory, .detail = "OOM", .in_reply = true};
}
Verdict down() {
    Verdict verdict = interpret_fault(Fault::not_sent(Errc::unreachable, "c is down"));
    verdict.node = 2;
    return verdict;
}

Verdict of_nodes(Verdict common, std::vector<Verdict> nodes) {
    for (std::size_t i = 0; i < nodes.size(); ++i) nodes[i].node = i;
    common.nodes = std::make_shared<const std::vector<Verdict>>(std::move(nodes));
    return common;
}

template <typename Thrown>
Thrown thrown_for(const Failure& failure) {
    try {
        raise(failure);
    } catch (const Thrown& error) {
        return error;
    }
}

TEST(FailureTest, names_the_address_unless_it_is_unknown_or_the_fault_has_named_it) {
    EXPECT_EQ(words_of(full(), letter_of), "redis at a: OOM");
    EXPECT_EQ(words_of(full(), [](std::size_t) { return std::string{}; }), "OOM");
    EXPECT_EQ(words_of(down(), letter_of), "c is down");
    const Verdict open{.code = Errc::no_answer, .detail = words_of_open_request, .node = 1};
    EXPECT_EQ(words_of(open, letter_of), "redis at b: no answer yet");
    EXPECT_TRUE(words_of(granted_too_late(), letter_of).starts_with("redis at a: it was granted too late"));
}

TEST(FailureTest, names_the_node_of_a_fault_once) {
    const auto words = [](const Verdict& verdict) {
        return words_of_one(verdict, [](std::size_t) { return std::string{"seed:6379/0"}; });
    };
    const auto fault = [](const char* message) { return interpret_fault(Fault::maybe_executed(message)); };
    EXPECT_EQ(words(fault("redis at master:7001: reset")), "redis at master:7001: reset");
    EXPECT_EQ(words(fault("seed:6379 is down")), "seed:6379 is down");
    EXPECT_EQ(words(fault("the connection threw: oops")), "redis at seed:6379/0: the connection threw: oops");
}

TEST(FailureTest, names_the_node_of_a_fault_only_among_several) {
    const Verdict threw = interpret_fault(Fault::maybe_executed("oops"));
    EXPECT_EQ(words_of(threw, letter_of), "oops");
    EXPECT_EQ(words_of(of_nodes(threw, {threw, agreed(), threw}), letter_of),
              "1 of 3 nodes agreed; redis at a: oops; redis at c: oops");
}

TEST(FailureTest, lists_the_nodes_that_did_not_agree) {
    const Verdict verdict = of_nodes(down(), {agreed(), full(), down()});
    const Failure failure = failure_of("acquire", "k", verdict, letter_of, Errc::unreachable);
    EXPECT_EQ(failure.what, "kunci: cannot acquire \"k\": 1 of 3 nodes agreed; redis at b: OOM; c is down");
    ASSERT_EQ(failure.nodes.size(), 3U);
    EXPECT_FALSE(failure.nodes[0].error);
    EXPECT_EQ(failure.nodes[1].address, "b");
    EXPECT_EQ(failure.nodes[1].error, Errc::out_of_memory);
}

TEST(FailureTest, has_no_words_for_a_refusal_unless_a_node_has_failed) {
    EXPECT_EQ(words_of(refused(), letter_of), "");
    EXPECT_EQ(words_of(of_nodes(refused(), {refused(), refused(), agreed()}), letter_of), "");
    EXPECT_TRUE(
        words_of(of_nodes(refused(), {refused(), refused(), down()}), letter_of).ends_with("c is down"));
}

TEST(FailureTest, blames_no_node_for_a_refresh_that_a_quorum_has_confirmed) {
    EXPECT_EQ(words_of_refresh(of_nodes({}, {agreed(), agreed(), agreed()}), letter_of), "");
    EXPECT_EQ(words_of_refresh(of_nodes({}, {agreed(), agreed(), down()}), letter_of), "");
    EXPECT_EQ(words_of_refresh(of_nodes({}, {agreed(), full(), down()}), letter_of),
              "1 of 3 nodes agreed; redis at b: OOM; c is down");
}

TEST(FailureTest, blames_a_node_that_was_too_busy_to_be_sent_the_refresh) {
    LeaseScript s{{.nodes = 3, .ttl = 3s}};
    s.acquire();
    s.now += 2s;
    NodeSet busy;
    busy.add(1);
    while (const auto request = s.lease.next_request(s.now, busy))
        s.answer(*request, request->node == 0 ? LeaseScript::unreachable() : LeaseScript::integer(1));
    s.lease.on_time(s.now + 1s);
    EXPECT_EQ(words_of_refresh(s.lease.verdict(), letter_of),
              "1 of 3 nodes agreed; redis at a: Connection refused; "
              "redis at b: not asked, because earlier requests have no answer yet");
}

TEST(FailureTest, says_what_is_known_about_the_holder) {
    Verdict verdict = refused();
    EXPECT_EQ(failure_of_refusal("k", verdict, {1001us, true}, letter_of).what,
              "kunci: cannot acquire \"k\": held by this process: by another thread or task, or by an outer "
              "lock of this caller; its key lives on for 2 ms");
    verdict.holder_ttl = 5s;
    EXPECT_EQ(failure_of_refusal("k", verdict, {1s, false}, letter_of).holder_ttl, 5s);
}

TEST(FailureTest, of_a_cancelled_wait_says_what_was_last_heard) {
    WaitReport heard;
    const auto what = [&] { return failure_of_cancelled_wait("k", heard, {}, letter_of).what; };
    EXPECT_EQ(what(), "kunci: gave up waiting for \"k\"");
    heard.note(LeaseTry::refused, refused(), false);
    EXPECT_TRUE(what().ends_with(", which somebody else holds"));
    for (const bool cut_off : {false, false, true}) heard.note(LeaseTry::failed, down(), cut_off);
    EXPECT_TRUE(what().ends_with(
        "c is down (heard 2 times in a row; the last try was cut off by the end of the wait)"));
}

TEST(FailureTest, gives_its_reason_once) {
    const auto what = [](const Verdict& verdict) {
        return std::string{
            thrown_for<Error>(failure_of("acquire", "k", verdict, letter_of, verdict.code)).what()};
    };
    EXPECT_EQ(what(refused()), "kunci: cannot acquire \"k\": the lock is held by somebody else");
    EXPECT_EQ(what(down()), "kunci: cannot acquire \"k\": c is down; nothing was executed");
    Verdict sentence = full();
    sentence.detail = "OOM.";
    EXPECT_EQ(what(of_nodes(sentence, {sentence, sentence, agreed()})),
              "kunci: cannot acquire \"k\": 1 of 3 nodes agreed; redis at a: OOM; redis at b: OOM");
}

TEST(FailureTest, does_not_add_to_a_timeout_that_the_wait_has_ended) {
    WaitReport heard;
    heard.note(LeaseTry::failed, {.code = Errc::no_answer}, true);
    EXPECT_EQ(note_on_wait(heard), "");
}

TEST(FailureTest, of_a_wait_has_the_code_of_what_ended_it) {
    const auto code_after = [](const Outcome& outcome, Duration wait_timeout) {
        test::LineScript client;
        test::scripted::Waiter waiter{client, {}, wait_timeout};
        waiter.poll({outcome});
        waiter.caller.cancel();  // only a wait that goes on is cancelled
        const Failure failure = failure_of_wait("k", waiter.caller, {}, letter_of);
        EXPECT_EQ(failure.attempts, 1U);
        return failure.code;
    };
    EXPECT_EQ(code_after(LeaseScript::taken(), 0s), Errc::lock_held);
    EXPECT_EQ(code_after(LeaseScript::unreachable(), 0s), Errc::unreachable);
    EXPECT_EQ(code_after(LeaseScript::taken(), 10s), Errc::cancelled);
}

TEST(FailureTest, becomes_the_exception_of_its_group) {
    EXPECT_EQ(thrown_for<LockAcquisitionFailed>({.code = Errc::lock_held, .attempts = 3}).attempts(), 3U);
    EXPECT_THROW(raise({.code = Errc::cancelled}), WaitCancelled);
    EXPECT_THROW(raise({.code = Errc::lease_lost}), LeaseLost);
    for (const Errc code : {Errc::loading, Errc::too_young, Errc::acl_denied, Errc::tls_failed})
        EXPECT_EQ(thrown_for<ServerError>({.code = code}).errc(), code);
    for (const Errc code : {Errc::connection_refused, Errc::no_answer})
        EXPECT_EQ(thrown_for<ConnectionError>({.code = code}).errc(), code);
}

TEST(FailureTest, is_thrown_only_if_the_caller_gave_no_error_code) {
    const Result failed{.failure = Failure{.code = Errc::no_answer}};
    EXPECT_THROW((void)report(failed, nullptr), ConnectionError);
    std::error_code error;
    EXPECT_FALSE(report(failed, &error));
    EXPECT_EQ(error, Errc::no_answer);
    EXPECT_FALSE(report(Result{.was_ours = false}, &error));
    EXPECT_FALSE(error);
    EXPECT_TRUE(report(Result{.was_ours = true}, nullptr));
}

}  // namespace kunci::detail::protocol::failure_test
