#include <kunci/connection/from_url.hpp>
#include <kunci/url/url_list.hpp>

#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace {

using kunci::split_redis_urls;
using Urls = std::vector<std::string>;

/// What the refusal of a list says; "" if it is not refused.
std::string refusal_of_list(std::string_view text) {
    return kunci::test::words_of_refusal([&] { static_cast<void>(split_redis_urls(text)); });
}

TEST(UrlList, is_read_however_it_was_saved) {
    for (const char* text : {
             "redis://a redis://b redis://c",
             "redis://a,redis://b,redis://c",
             "redis://a, redis://b , redis://c,\n",
             "\"redis://a redis://b\tredis://c\"\n",
             "\"redis://a\",\"redis://b\",'redis://c'",
             "'redis://a redis://b redis://c' # production",
             "\xEF\xBB\xBF# ops@example.org\r\nredis://a # 1\r\n\r\nredis://b\r\n#redis://x\r\nredis://c\r\n",
         }) {
        EXPECT_EQ(split_redis_urls(text), (Urls{"redis://a", "redis://b", "redis://c"})) << text;
    }
}

TEST(UrlList, and_a_single_url_may_have_64_kib) {
    const std::string longest = "redis://:" + std::string(65'536 - 11, 'p') + "@h";
    EXPECT_EQ(split_redis_urls(longest).size(), 1U);
    const std::string refusal = "kunci: the Redis URL has more than 64 KiB";
    EXPECT_EQ(refusal_of_list(longest + 'h'), refusal);
    EXPECT_EQ(
        kunci::test::words_of_refusal([&] { static_cast<void>(kunci::parse_redis_url(longest + 'h')); }),
        refusal);
}

TEST(UrlList, may_have_256_urls_in_a_text_or_a_vector) {
    std::string text;
    for (int i = 0; i < 256; ++i) text += "redis://h,";
    EXPECT_EQ(split_redis_urls(text).size(), 256U);
    const std::string refusal = "kunci: the list has more than 256 Redis URLs";
    EXPECT_EQ(refusal_of_list(text + "redis://h"), refusal);
    using Connection = std::pair<std::string, int>;
    EXPECT_EQ(kunci::test::words_of_refusal(
                  [] { static_cast<void>(kunci::detail::connections_to<Connection>(Urls(257), 0)); }),
              refusal);
}

TEST(UrlList, is_empty_without_a_url) {
    for (const char* text : {"", " \n", "\"\"", "\xEF\xBB\xBF\r\n", "# none yet"})
        EXPECT_EQ(split_redis_urls(text), Urls{}) << text;
}

TEST(UrlList, keeps_the_commas_of_a_password_and_of_a_list_of_hosts) {
    EXPECT_EQ(split_redis_urls("redis+sentinel://:a,b@s1,s2/m,redis://:c,d@h tcp://h:1"),
              (Urls{"redis+sentinel://:a,b@s1,s2/m", "redis://:c,d@h", "tcp://h:1"}));
}

TEST(UrlList, names_a_blank_in_a_password_without_showing_it) {
    for (const char* text :
         {"redis://u:tops3cret\n@h", "redis://u:tops3cret word@h", "redis://u:1 tops3cret:2 x@h",
          "redis://u:a, tops3cret@h", "redis://u:1 #tops3cret@h"}) {
        const std::string message = refusal_of_list(text);
        EXPECT_NE(message.find("%20"), std::string::npos) << message;
        EXPECT_EQ(message.find("s3cret"), std::string::npos) << message;
    }
}

TEST(UrlList, asks_for_a_line_of_its_own_for_a_comment_with_an_at_sign) {
    for (const char* text : {"redis://a # ops@example.org", "redis://a\t# ops@example.org"})
        EXPECT_NE(refusal_of_list(text).find("give a comment its own line"), std::string::npos) << text;
}

TEST(UrlList, takes_no_piece_of_a_list_of_hosts_for_a_server) {
    for (const char* text : {"rediss://a:1, b:2, c:3", "redis+cluster://a:1, b:2, c:3", "a:1, b:2, c:3"})
        EXPECT_NE(refusal_of_list(text).find("without a scheme"), std::string::npos) << text;
    EXPECT_EQ(split_redis_urls("a:1\n"), Urls{"a:1"});
}

TEST(UrlList, says_which_url_is_bad) {
    EXPECT_TRUE(refusal_of_list("redis://a redis://b:0 redis://c").ends_with("65535 (URL 2 of 3)"));
    EXPECT_TRUE(refusal_of_list("redis://b:0").ends_with("65535"));
}

TEST(UrlList, names_utf_16) {
    EXPECT_TRUE(refusal_of_list({"\xFF\xFEh\0:\0"
                                 "1\0",
                                 8})
                    .ends_with("not UTF-16"));
}

}  // namespace
