#include <kunci/engine/scripts/admin_scripts.hpp>
#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/engine/scripts/holders_script.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/sha1.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>
#include <kunci/fencing_token.hpp>

#include <gtest/gtest.h>

#include <string>
#include <string_view>

namespace {

namespace scripts = kunci::detail::scripts;
using kunci::detail::scripts::Form;
using kunci::detail::scripts::Script;
using kunci::detail::scripts::sha1_hex;

std::string sha1(std::string_view text) {
    const auto digits = sha1_hex(text);
    return {digits.begin(), digits.end()};
}

TEST(Sha1, agrees_with_the_published_examples) {
    // RFC 3174 section 7.3 and FIPS 180.
    EXPECT_EQ(sha1("abc"), "a9993e364706816aba3e25717850c26c9cd0d89d");
    EXPECT_EQ(sha1(""), "da39a3ee5e6b4b0d3255bfef95601890afd80709");
    EXPECT_EQ(sha1("abcdbcdecdefdefgefghfghighijhijkijkljklmklmnlmnomnopnopq"),
              "84983e441c3bd26ebaae4aa1f95129e5e54670f1");
    EXPECT_EQ(sha1(std::string(1'000'000, 'a')), "34aa973cd4c4daa4f61eeb2bdbad27316534016f");
}

TEST(Sha1, pads_right_at_every_length_around_a_block) {
    // sha1sum of so many letters x.
    EXPECT_EQ(sha1(std::string(55, 'x')), "cef734ba81a024479e09eb5a75b6ddae62e6abf1");
    EXPECT_EQ(sha1(std::string(56, 'x')), "901305367c259952f4e7af8323f480d59f81335b");
    EXPECT_EQ(sha1(std::string(63, 'x')), "0ddc4e0cccd9a12850deb5abb0853a4425559fec");
    EXPECT_EQ(sha1(std::string(64, 'x')), "bb2fa3ee7afb9f54c6dfb5d021f14b1ffe40c163");
}

TEST(Scripts, give_their_constants_to_cpp) {
    constexpr std::string_view lua = "-- LAST is below\nlocal FIRST = 57 -- ms\nlocal LAST = '-4294967296'\n";
    static_assert(scripts::constant(lua, "FIRST") == 57);
    static_assert(scripts::constant("\nlocal GAP_MS = 1\nlocal GAP = 2\n", "GAP") == 2);
    EXPECT_EQ(scripts::constant(lua, "LAST"), -4294967296);
    EXPECT_EQ(scripts::constant(scripts::counter_functions, "LARGEST_NUMBER"), kunci::FencingToken::largest);
}

class EveryScript : public testing::TestWithParam<Script> {};

TEST_P(EveryScript, states_its_contract_in_its_first_comment) {
    const auto text = GetParam().text;
    auto end = text.find('\n');
    while (text.substr(end).starts_with("\n--")) end = text.find('\n', end + 1);
    const auto first = text.substr(0, end);
    EXPECT_TRUE(first.starts_with("-- KEYS: ")) << first;
    EXPECT_NE(first.find("ARGV: "), std::string_view::npos) << first;
    EXPECT_NE(first.find("returns "), std::string_view::npos) << first;
}

TEST_P(EveryScript, names_its_arguments_before_its_first_function) {
    const auto text = GetParam().text;
    if (text.find("\n-- ARGV: none\n") != std::string_view::npos) {
        EXPECT_EQ(text.find("ARGV["), std::string_view::npos);
    } else {
        EXPECT_LT(text.rfind("ARGV["), text.find("function"));
    }
}

TEST_P(EveryScript, is_called_by_digest_first_and_by_text_after_that) {
    const auto& script = GetParam();
    const auto by_digest = scripts::call(script, Form::digest);
    EXPECT_EQ(by_digest.name(), "EVALSHA");
    EXPECT_EQ(by_digest[1], sha1(script.text));
    EXPECT_EQ(by_digest[2], std::string_view(&script.keys, 1));
    const auto by_text = scripts::call(script, Form::text);
    EXPECT_EQ(by_text.name(), "EVAL");
    EXPECT_EQ(by_text[1], script.text);
    EXPECT_EQ(by_text[2], std::string_view(&script.keys, 1));
}

INSTANTIATE_TEST_SUITE_P(Scripts, EveryScript,
                         testing::Values(scripts::claim, scripts::refresh, scripts::release,
                                         scripts::fenced_claim, scripts::next_number, scripts::fenced_get,
                                         scripts::fenced_set, scripts::queue_up, scripts::hand_over,
                                         scripts::shared_claim, scripts::shared_refresh,
                                         scripts::shared_release, scripts::shared_queue_up, scripts::holders,
                                         scripts::tenure_of_rest, scripts::tenure_of_group,
                                         scripts::break_string, scripts::break_group));

}  // namespace
