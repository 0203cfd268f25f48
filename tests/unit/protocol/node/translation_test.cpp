// Which commands stand in for the lock scripts, and what their replies mean.
#include <kunci/engine/protocol/client/client_state.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/translation.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace kunci::test {
namespace {

namespace scripts = kunci::detail::scripts;
using namespace std::chrono_literals;
using Answer = protocol::Verdict::Answer;
using protocol::Verb;

class TranslationTest : public ::testing::Test {
  protected:
    /// Runs `command` against `replies_`. Returns the commands that were sent, with only the name of a script.
    std::string run(const Command& command) {
        std::string sent;
        for (protocol::Translation translation{command, facts_}; true;) {
            const Command next = translation.command();
            sent += (sent.empty() ? "" : ", ") +
                    (next.name().starts_with("EVAL") ? std::string{next.name()} : line_of(next));
            outcome_ = reply_to(next);
            outcome_.set_origin(session_);
            const auto grants = next.grant_test();
            waits_for_replicas_ = grants != nullptr && outcome_.has_reply() && grants(outcome_.reply());
            if (translation.is_over(outcome_)) break;
        }
        static_cast<void>(facts_.note(outcome_));
        return sent;
    }

    [[nodiscard]] Outcome reply_to(const Command& command) const {
        const std::string name{command.name() == "SET" ? command[3] : command.name()};
        if (const auto found = replies_.find(name); found != replies_.end()) return found->second;
        if (command.name() == "SET") return Reply::error("ERR syntax error");
        return Reply::error("ERR unknown command '" + name + "', with args beginning with: 'k' 'T'");
    }

    void reply(const std::string& name, const Outcome& outcome) { replies_.insert_or_assign(name, outcome); }
    [[nodiscard]] protocol::Verdict verdict(Verb verb) const {
        return protocol::interpret(verb, outcome_, "T");
    }

    static constexpr scripts::Form text = scripts::Form::text;
    const protocol::LockCommands commands_{"k", "T"};
    const Command release_ = commands_.release(scripts::Form::digest, std::nullopt);
    const Command refresh_ = commands_.refresh(text, 2s, 7s);
    const Command claim_ = commands_.claim(text, 2s);
    protocol::ServerFacts facts_;
    std::map<std::string, Outcome> replies_;  // by the name of the command, or by the condition of a SET
    std::uint64_t session_ = 1;
    Outcome outcome_ = Fault{};
    bool waits_for_replicas_ = false;
};

TEST_F(TranslationTest, leaves_the_usual_commands_alone) {
    EXPECT_TRUE(facts_.is_sent_as_it_is(commands_.set(1s)));
    EXPECT_TRUE(facts_.is_sent_as_it_is(commands_.hand_over(scripts::Form::digest)));
    EXPECT_TRUE(facts_.is_sent_as_it_is(commands_.refresh(scripts::Form::digest, 1s, std::nullopt)));
    EXPECT_FALSE(facts_.is_sent_as_it_is(release_));
    EXPECT_FALSE(facts_.is_sent_as_it_is(refresh_));
}

TEST_F(TranslationTest, finds_the_delete_of_a_server_once_in_each_session) {
    reply("DELIFEQ", Reply::integer(1));
    EXPECT_EQ(run(release_), "DELEX k IFEQ T, DELIFEQ k T");
    EXPECT_EQ(verdict(Verb::release).answer, Answer::yes);
    EXPECT_EQ(run(release_), "DELIFEQ k T");
    ++session_;
    EXPECT_EQ(run(release_), "DELIFEQ k T");
    EXPECT_EQ(run(release_), "DELEX k IFEQ T, DELIFEQ k T");
}

TEST_F(TranslationTest, falls_back_to_the_script_and_then_costs_nothing) {
    reply("EVALSHA", Reply::integer(1));
    EXPECT_EQ(run(release_), "DELEX k IFEQ T, DELIFEQ k T, CAD k T, EVALSHA");
    EXPECT_TRUE(facts_.is_sent_as_it_is(release_));
}

TEST_F(TranslationTest, takes_a_missing_key_and_one_of_another_type_for_not_ours) {
    for (const Reply& each :
         {Reply::integer(0), Reply::integer(-1), Reply::error("WRONGTYPE Operation against a key"),
          Reply::error("ERR Key should be of string type if conditions are specified")}) {
        reply("DELEX", each);
        EXPECT_EQ(run(release_), "DELEX k IFEQ T");
        EXPECT_EQ(verdict(Verb::release).answer, Answer::no);
    }
}

TEST_F(TranslationTest, tries_no_other_command_after_an_error_about_the_server) {
    for (const char* error :
         {"LOADING", "READONLY", "NOAUTH", "MOVED 1 h:1", "ERR max number of clients reached"}) {
        reply("DELEX", Reply::error(error));
        EXPECT_EQ(run(release_), "DELEX k IFEQ T");
        EXPECT_EQ(outcome_.reply().text(), error);
    }
}

TEST_F(TranslationTest, stays_with_scripts_behind_a_proxy_that_hangs_up_on_other_commands) {
    reply("DELEX", Fault::maybe_executed("closed", Errc::connection_lost));
    reply("EVALSHA", Reply::integer(1));
    EXPECT_EQ(run(release_), "DELEX k IFEQ T");
    EXPECT_EQ(verdict(Verb::release).answer, Answer::unknown);
    ++session_;
    EXPECT_EQ(run(release_), "EVALSHA");
    EXPECT_TRUE(facts_.is_sent_as_it_is(release_));
}

TEST_F(TranslationTest, goes_on_after_the_words_of_envoy_for_a_command_that_it_lacks) {
    reply("DELEX", Reply::error("unsupported command 'DELEX'"));
    reply("DELIFEQ", Reply::integer(1));
    EXPECT_EQ(run(release_), "DELEX k IFEQ T, DELIFEQ k T");
}

TEST_F(TranslationTest, sends_nothing_after_an_error_that_may_follow_a_change) {
    for (const char* error : {"upstream failure", "ERR nobody has seen this before"}) {
        reply("DELEX", Reply::error(error));
        EXPECT_EQ(run(release_), "DELEX k IFEQ T");
        EXPECT_EQ(verdict(Verb::release).answer, Answer::unknown);
        reply("IFEQ", Reply::error(error));
        EXPECT_EQ(run(refresh_), "EVAL, SET k T IFEQ T PX 2000");
        EXPECT_EQ(verdict(Verb::refresh).answer, Answer::unknown);
        facts_.dialect().forget();
    }
}

TEST_F(TranslationTest, refreshes_and_releases_with_set_alone) {
    reply("EVAL", Reply::error("NOPERM User a has no permissions to run the 'eval' command"));
    reply("IFEQ", Reply::status("OK"));
    EXPECT_EQ(run(refresh_), "EVAL, SET k T IFEQ T PX 2000");
    EXPECT_EQ(verdict(Verb::refresh).answer, Answer::yes);
    EXPECT_TRUE(waits_for_replicas_);
    EXPECT_EQ(run(commands_.release(text, 3s)), "SET k released IFEQ T PX 3000");
    EXPECT_EQ(run(release_), "DELEX k IFEQ T, DELIFEQ k T, CAD k T, SET k released IFEQ T PXAT 1");
    EXPECT_EQ(verdict(Verb::release).answer, Answer::yes);
    EXPECT_FALSE(waits_for_replicas_);

    reply("NX", Reply::status("OK"));
    EXPECT_EQ(run(commands_.set(2s)), "SET k T NX EX 2");
    reply("IFEQ", Reply::nil());
    EXPECT_EQ(run(refresh_), "SET k T IFEQ T PX 2000");
    EXPECT_EQ(verdict(Verb::refresh).answer, Answer::no);
}

TEST_F(TranslationTest, refreshes_by_cas) {
    reply("CAS", Reply::integer(-1));
    EXPECT_EQ(run(refresh_), "EVAL, SET k T IFEQ T PX 2000, CAS k T T PX 2000");
    EXPECT_EQ(verdict(Verb::refresh).answer, Answer::no);
}

TEST_F(TranslationTest, claims_a_free_key_and_its_own_and_no_other) {
    reply("IFEQ", Reply::nil());
    reply("NX", Reply::nil());
    EXPECT_EQ(run(claim_), "EVAL, SET k T IFEQ T PX 2000, SET k T NX GET PX 2000");
    EXPECT_EQ(verdict(Verb::claim).answer, Answer::yes);
    EXPECT_FALSE(verdict(Verb::claim).was_ours);
    EXPECT_TRUE(waits_for_replicas_);

    reply("NX", Reply::string("OK"));
    EXPECT_EQ(run(claim_), "SET k T NX GET PX 2000");
    EXPECT_EQ(verdict(Verb::claim).answer, Answer::no);
    EXPECT_EQ(verdict(Verb::claim).holder, scripts::holder_digest("OK"));

    reply("NX", Reply::string("T"));
    EXPECT_EQ(run(claim_), "SET k T NX GET PX 2000, SET k T IFEQ T PX 2000");
    EXPECT_EQ(verdict(Verb::claim).answer, Answer::no) << "it has expired in between";
    reply("IFEQ", Reply::status("OK"));
    run(claim_);
    EXPECT_TRUE(verdict(Verb::claim).was_ours);
}

TEST_F(TranslationTest, takes_no_key_that_it_could_not_refresh_and_reports_the_script) {
    reply("NX", Reply::nil());
    for (int i = 0; i < 2; ++i) EXPECT_EQ(run(claim_), "EVAL, SET k T IFEQ T PX 2000, CAS k T T PX 2000");
    EXPECT_EQ(outcome_.reply().text(), "ERR unknown command 'EVAL'");
}

TEST_F(TranslationTest, never_replaces_a_refresh_that_could_shorten_the_key) {
    reply("IFEQ", Reply::status("OK"));
    const protocol::ClientState state{{}, {"address"}, {}};
    const TimePoint now{1h};
    const auto refresh = [&](Duration first_ttl, Duration left, Duration ttl) {
        LockToken token{LockKey::from_complete("k"), "T", now + left};
        kunci::detail::TokenAccess::known(token).first_ttl = first_ttl;
        return run(protocol::with_script_text(
            state.start_refresh(token, ttl, now).next_request(now).value().command));
    };
    EXPECT_EQ(refresh(2s, 1s, 2s), "EVAL, SET k T IFEQ T PX 2000");
    EXPECT_EQ(refresh(2s, 1s, 3s), "EVAL");
    EXPECT_NE(outcome_.reply().text().find("must repeat the ttl"), std::string::npos);
    EXPECT_EQ(refresh(2s, 500ms, 1s), "EVAL");
    EXPECT_EQ(refresh(0s, 1s, 2s), "EVAL") << "the token was rebuilt from its strings";
    EXPECT_EQ(refresh(2s, 9s, 2s), "EVAL") << "a script has given it more";
    EXPECT_EQ(refresh(2s, 1s, 2s), "SET k T IFEQ T PX 2000");
}

TEST_F(TranslationTest, offers_the_digest_of_a_long_script_while_the_server_is_known_to_take_evalsha) {
    const auto digest_of = [&](const Command& command) {
        return annotations_of(protocol::Translation{command, facts_}.command()).offered_digest;
    };
    EXPECT_EQ(digest_of(commands_.hand_over(text)), nullptr);
    static_cast<void>(facts_.note(Reply::error("NOSCRIPT No matching script")));
    EXPECT_EQ(digest_of(commands_.hand_over(text)), &scripts::hand_over.sha1);
    EXPECT_EQ(digest_of(claim_), nullptr);
    static_cast<void>(facts_.note(Reply::error("ERR unknown command 'EVALSHA'")));
    EXPECT_EQ(digest_of(commands_.hand_over(text)), nullptr);
}

TEST_F(TranslationTest, insists_on_the_text_once_if_an_offered_digest_has_not_served) {
    Outcome no_script = Reply::error("NOSCRIPT No matching script");
    static_cast<void>(facts_.note(no_script));
    protocol::Translation translation{commands_.hand_over(text), facts_};
    ASSERT_FALSE(translation.is_over(no_script));
    EXPECT_EQ(translation.command().name(), "EVAL");
    EXPECT_EQ(annotations_of(translation.command()).offered_digest, nullptr);
    EXPECT_TRUE(translation.is_over(no_script));

    reply("EVAL", Reply::error("ERR user_script:1: it has failed halfway"));
    EXPECT_EQ(run(commands_.hand_over(text)), "EVAL");
}

}  // namespace
}  // namespace kunci::test
