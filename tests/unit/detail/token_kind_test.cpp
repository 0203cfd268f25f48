#include <kunci/detail/random_bytes.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/lock_token.hpp>

#include <gtest/gtest.h>

#include <string>

namespace kunci::detail::token_kind_test {

TEST(TokenKind, stands_between_the_digits_and_the_label) {
    EXPECT_EQ(RandomToken{"a*1"}.view().substr(token_digits), "/a*1");
    EXPECT_EQ(RandomToken({}, no_limit).view().substr(token_digits), "*");
    EXPECT_EQ(RandomToken("7", 25).view().substr(token_digits), "*25/7");
}

TEST(TokenKind, is_read_back_with_the_label) {
    const RandomToken reader{"a/b", no_limit};
    EXPECT_EQ(kind_of(reader.view()), "*");
    EXPECT_EQ(label_of(reader.view()), "a/b");
    const RandomToken place{"12", 3};
    EXPECT_EQ(kind_of(place.view()), "*3");
    EXPECT_EQ(label_of(place.view()), "12");
    EXPECT_EQ(label_of(RandomToken({}, 3).view()), "");
    EXPECT_EQ(kind_of(RandomToken{"*3"}.view()), "");
}

TEST(TokenKind, is_not_seen_in_the_token_of_another_library) {
    for (const std::string& token :
         {std::string{}, std::string(32, 'x') + "*", std::string(31, 'a') + "**", std::string(33, 'a') + "*"})
        EXPECT_FALSE(is_shared(token)) << token;
}

}  // namespace kunci::detail::token_kind_test
