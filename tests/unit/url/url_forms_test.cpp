// The connection strings of other clients.

#include <kunci/url/redis_url.hpp>
#include <kunci/url/url_list.hpp>

#include "support/mentions.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <cstddef>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using Rows = std::vector<std::pair<std::string, std::string>>;

std::string parts_of(std::string_view text) {
    const RedisUrl url = parse_redis_url(text);
    return (url.tls ? "TLS " : "plain ") + url.user + ':' + url.password + '@' + url.address() + " db " +
           std::to_string(url.database);
}

std::string refusal_of_string(std::string_view text) {
    return words_of_refusal([&] { static_cast<void>(parse_redis_url(text)); });
}

std::string refusal_of_file(std::string_view text) {
    return words_of_refusal([&] { static_cast<void>(split_redis_urls(text)); });
}

/// Empty if the message has none.
std::string advised_url(const std::string& message) {
    constexpr std::string_view lead = "the URL to write is ";
    const std::size_t at = message.find(lead);
    return at == std::string::npos ? "" : message.substr(at + lead.size());
}

TEST(UrlForms, that_are_unambiguous_mean_the_same_as_a_url) {
    for (const auto& [string, url] : Rows{
             {"c.example:6380,password=a+b/c=,ssl=True,abortConnect=False",
              "rediss://:a+b%2Fc=@c.example:6380"},
             {"h, ssl=true, User=app, Password=p@%41, defaultDatabase=3", "rediss://app:p%40%2541@h:6380/3"},
             {"h,password=p,connectTimeout=5000,syncTimeout=5000", "redis://:p@h"},
             {"h:6380,ssl=false", "redis://h:6380"},
             {"h:1,ssl=true,sslProtocols=Tls12|Tls13", "rediss://h:1"},
             {"[::1],ssl=true", "rediss://[::1]:6380"},
             {"a,b:1,serviceName=m,ssl=true,defaultDatabase=2", "rediss+sentinel://a,b:1/m/2"},
             {"redis://h:1/2?password=a+b/c%3D&ssl=True", "rediss://:a+b%2Fc=@h:1/2"},
             {"redis://app@h?password=p&tls=false", "redis://app:p@h"},
             {"tcp://h:1?auth=p&database=2", "redis://:p@h:1/2"},
             {"tcp://h?scheme=tls", "rediss://h"},
             {"tls://u:p@h:1?database=2", "rediss://u:p@h:1/2"},
             {"redis-cli --tls -u redis://default:p@h:1", "rediss://default:p@h:1"},
             {"redis-cli -u redis://p@h/2", "redis://:p@h/2"},
             {"valkey-cli -h ::1 -p 1 -a 'a $b' -n 2 --user \"u\"", "redis://u:a%20$b@[::1]:1/2"},
             {"redis-sentinel://p@a,b:1/2#m", "redis+sentinel://:p@a,b:1/m/2"},
             {"rediss-sentinel://u:p@a?sentinelMasterId=m&database=2", "rediss+sentinel://u:p@a/m/2"},
             {"redis+sentinel://a?sentinelMasterId=m", "redis+sentinel://a/m"},
             {"redis+socket://:p@/run/r.sock?virtual_host=2", "unix://:p@/run/r.sock?db=2"},
             {"export REDIS_URL=\"rediss://:p@h/2\" # live\r\n", "rediss://:p@h/2"},
             {"ConnectionStrings__Redis=h:1,password=p,ssl=true", "rediss://:p@h:1"},
         }) {
        ASSERT_EQ(refusal_of_string(string) + refusal_of_file(string), "") << string;
        EXPECT_EQ(parts_of(string), parts_of(url)) << string;
        const std::vector<std::string> list = split_redis_urls(string);
        ASSERT_EQ(list.size(), 1U) << string;
        EXPECT_EQ(parts_of(list[0]), parts_of(url)) << string;
    }
}

TEST(UrlForms, that_are_ambiguous_get_the_url_to_write) {
    for (const auto& [string, url] : Rows{
             {"h:6380,password=p", "rediss://:PASSWORD@h:6380"},
             {"10.0.0.1,ssl=true,sslHost=h,defaultDatabase=2", "rediss://10.0.0.1:6380/2"},
             {"redis+sentinel://h:26379/2?master_name=m", "redis+sentinel://h:26379/m/2"},
             {"redis://h?ssl_ca_certs=ca.pem", "rediss://h"},
             {"redis://h?socket_timeout=5&ssl=true&password=p&db=2", "rediss://:PASSWORD@h/2"},
             {"redis://word@h?timeout=5", "redis://USER@h"},
             {"redis://word@h?password=p&timeout=5", "redis://USER:PASSWORD@h"},
             {"redis-cli -u redis://p@h --user u -t 5", "redis://u:PASSWORD@h"},
             {"redis-cli --tls --cacert ca.pem -h h -n 2", "rediss://h/2"},
             {"sentinel://:p@a:1/2;sentinel://:p@b:1/2", "redis+sentinel://:PASSWORD@a:1,b:1/MASTER-NAME/2"},
             {"sentinel://a, sentinel://b", "redis+sentinel://a,b/MASTER-NAME"},
             {"https://h.example/get/k?_token=p", "rediss://:PASSWORD@h.example"},
             {"https://h.example:443", "rediss://:PASSWORD@h.example"},
         }) {
        EXPECT_EQ(advised_url(refusal_of_string(string)), url) << string;
        EXPECT_EQ(advised_url(refusal_of_file(string)), url) << string;
    }
}

TEST(UrlForms, with_the_address_of_kubernetes_for_a_port_name_that_cause) {
    for (const auto& [before, behind] : Rows{
             {"redis://h:", ""},
             {"rediss://app:s3cret@[::1]:", "/2?protocol=3"},
             {"h:", ""},
             {"redis://h?password=s3cret&port=", ""},
             {"redis+sentinel://:s3cret@a:26379,b:", "/m"},
             {"redis+cluster://a:", ",b:1"},
             {"redis://:s3cret@a:1 redis://b:", " redis://:s3cret@c:1"},
             {"sentinel://:s3cret@a:", ";sentinel://:s3cret@b:1"},
             {"tls://:s3cret@h:", ""},
             {"h:", ",password=s3cret@,ssl=true"},
             {"redis-cli -h h -p ", " -a s3cret"},
             {"redis-cli -a s3cret -p '", "'"},
             {"export REDIS_URL=\"redis://:s3cret@h:", "\""},
         }) {
        const std::string string = before + "tcp://10.0.0.1:6379" + behind;
        for (const std::string& message : {refusal_of_string(string), refusal_of_file(string)}) {
            EXPECT_TRUE(mentions(message, "tcp://... in the place of a port; Kubernetes")) << string;
            EXPECT_FALSE(mentions(message, "s3cret")) << string;
        }
    }
}

TEST(UrlForms, with_tcp_in_another_place_are_not_blamed_on_kubernetes) {
    for (const char* string : {"redis://u:tcp://x@h", "redis://a tcp://b:0", "url: tcp://h:1", "tcp://h:0"}) {
        for (const std::string& message : {refusal_of_string(string), refusal_of_file(string)}) {
            EXPECT_NE(message, "") << string;
            EXPECT_FALSE(mentions(message, "Kubernetes")) << string;
        }
    }
    EXPECT_EQ(parse_redis_url("redis-cli -a a:tcp://10.0.0.1:6379").password, "a:tcp://10.0.0.1:6379");
}

TEST(UrlForms, get_no_url_that_might_lead_elsewhere) {
    for (const auto& [string, cause] : Rows{
             {"redis://h/1?dbindex=2", "two different dbs"},
             {"sentinel://a/1;sentinel://b/2", "two different dbs"},
             {"redis+sentinel://h/m/2?master_name=n", "two different masters"},
             {"a:1,b:2,password=p,ssl=true", "a list of hosts"},
             {"rediss://u:p@a,b", "a list of hosts"},
             {"redis://:p@mymaster,h:26379/2", "a list of hosts"},
             {"redis-cli -u redis://h:1 -p 2", "and also -p"},
             {"redis://h?enableTLS=1", "unless it selects the server, the db or TLS"},
             {"redis://h?timeout=5;db=2", "remove it"},
             {"h,password=p;ssl=true", "';'"},
             {"h,password=p #q,ssl=true", "behind ' #'"},
             {"h,password=p,user=u #v,ssl=true", "behind ' #'"},
             {"a:1,abortConnect=false b:1,abortConnect=false", "a space"},
             {"redis-sentinel://a?timeout=1#m", "sentinelMasterId"},
             {"redis-cli -h $HOST", "only a shell"},
             {"redis-cli -a a\\ b", "only a shell"},
             {"redis-cli -a 'a'b", "only a shell"},
             {"redis-cli -h a -u redis://b", "more than -u"},
             {"redis://h?password=p&proxy=1", "an unknown parameter"},
             {"h,ssl=true,proxy=Twemproxy", "'proxy'"},
             {"rediss://h/2?ssl=false", "whether to use TLS"},
             {"redis://h?ssl=maybe&db=2", "whether to use TLS"},
             {"redis+socket:///r.sock?ssl=true", "has a socket"},
         }) {
        for (const std::string& message : {refusal_of_string(string), refusal_of_file(string)}) {
            EXPECT_TRUE(mentions(message, cause)) << string;
            EXPECT_EQ(advised_url(message), "") << string;
        }
    }
}

TEST(UrlForms, that_are_rare_get_their_cause_and_a_pattern_with_db_and_tls) {
    for (const auto& [string, cause] : Rows{
             {"rediss:u:p@?host[a:1]&host[b:2]&redis_sentinel=m&dbindex=3", "Symfony"},
             {"redis://a?host[b]", "Symfony"},
             {"redis://p@/run/r.sock/2", "Symfony"},
             {"redis://h:6380,password=a/b=,ssl=True", "Azure"},
             {"redis://h:1,proxy=Twemproxy", "Azure"},
             {"h:1,proxy=Twemproxy,ssl=true", "an option behind its host that kunci does not know"},
             {"redis-cli -h h -n", "lacks a value"},
             {"REDISCLI_AUTH=p redis-cli -h h --tls", "before redis-cli"},
             {"redis-cli -c -h h --tls", "more than -u"},
             {"redis-cli -s /r.sock -n 2", "more than -u"},
             {"REDIS_URL=redis://:${PASSWORD}@h", "needs no shell"},
             {"REDIS_URL=redis://h:1\nREDIS_TLS_URL=rediss://h:2", "not a single variable"},
             {"REDIS_URL=redis://h\nREDIS_DB=2", "not a single variable"},
             {"REDIS_HOST=h:1", "a whole URL"},
         }) {
        for (const std::string& message : {refusal_of_string(string), refusal_of_file(string)}) {
            EXPECT_TRUE(mentions(message, cause)) << string;
            EXPECT_TRUE(mentions(message, "rediss://USER:PASSWORD@HOST:PORT/DB")) << string;
        }
    }
}

TEST(UrlForms, that_may_mean_sentinel_are_refused_with_its_form) {
    for (const char* string : {
             "redis://:p@mymaster,h:26379/2",
             "rediss://a:1,b:2/name/2",
             "redis://a,b?unknown=1",
             "redis://a:1;b:2",
             "redis://a:1, b:2",
             "redis://h:5000/name",
             "redis://h:26379/2#name",
             "redis://h:26379?socket_timeout=1",
             "redis://h?sentinel_password=p",
             "redis://name/2?sentinels=a:1,b:2",
             "redis://h?addr=b:1",
             "redis://:a@h/2?master_name=m&password=b",
             "redis://h:1,serviceName=m",
             "redis+sentinel://:1/m",
             "redis+sentinel://h/2/m",
             "redis-sentinel://p@a,b/m",
             "redis_sentinel://a/m?timeout=1",
             "sentinel://a/m/2",
             "redis:?host[a]&host[b]&redis_sentinel=m",
             "a:1,b:2,password=p",
             "a:1,b:2,proxy=None",
             "h:1?master_name=m",
             "{ sentinels: [{ host: 'a', port: 1 }], name: 'm' }",
         }) {
        for (const std::string& message : {refusal_of_string(string), refusal_of_file(string)})
            EXPECT_TRUE(mentions(message, "redis+sentinel://")) << string;
    }
}

TEST(UrlForms, without_a_sign_of_sentinel_get_no_advice_on_it) {
    for (const char* string : {"redis://redis-master?timeout=1", "redis://:sentinel@h:0",
                               "redis+cluster://a,b:0", "h:6380,password=p", "https://h.example/get"}) {
        const std::string message = refusal_of_string(string);
        EXPECT_NE(message, "") << string;
        EXPECT_FALSE(mentions(message, "+sentinel")) << string;
    }
}

TEST(UrlForms, with_an_empty_db_are_refused) {
    for (const char* string : {"h:1,defaultDatabase=", "h:1,defaultDatabase= ,ssl=true",
                               "redis://h?database=", "redis://h?db=&password=p", "tls://h?dbindex=",
                               "redis-cli -h h -n ''", "redis+socket:///r.sock?virtual_host="}) {
        for (const std::string& message : {refusal_of_string(string), refusal_of_file(string)})
            EXPECT_TRUE(mentions(message, "has a bad db in ")) << string;
    }
}

TEST(UrlForms, may_end_their_path_with_a_slash_and_no_db) {
    for (const char* string :
         {"redis://h/?password=p", "tls://h/", "redis-sentinel://h/#m", "redis-cli -u redis://h/"})
        EXPECT_EQ(parse_redis_url(string).database, 0) << string;
}

TEST(UrlForms, can_list_the_servers_of_a_redlock) {
    using Urls = std::vector<std::string>;
    EXPECT_EQ(split_redis_urls("a:1,password=p@\r\n'b:1, ssl=true'\n"),
              (Urls{"a:1,password=p@", "b:1, ssl=true"}));
    EXPECT_EQ(split_redis_urls("REDIS_URLS=\"tls://a, tls://b\""), (Urls{"tls://a", "tls://b"}));
}

/// Writes random settings in a random form.
class RandomString {
  public:
    explicit RandomString(unsigned seed) : random_{seed} {}

    [[nodiscard]] std::size_t below(std::size_t limit) { return random_() % limit; }

    /// `is_in_doubt` adds a parameter that kunci refuses.
    [[nodiscard]] std::string with(const std::string& password, bool is_in_doubt) {
        const std::string ssl = tls ? "true" : "false";
        const auto doubt = [&](const char* text) { return is_in_doubt ? text : ""; };
        const std::string login = user + ':' + password + '@';
        const std::vector<std::string> forms{
            "h:1,user=" + user + ",password=" + password + ",ssl=" + ssl + ",defaultDatabase=" + db +
                doubt(",sentinelUser=s"),
            "h:1,defaultDatabase=" + db + ",ssl=" + ssl + ",user=" + user + doubt(",sentinelUser=s") +
                ",password=" + password,
            "redis://h:1?username=" + user + doubt("&timeout=1") + "&password=" + password + "&ssl=" + ssl +
                "&db=" + db,
            (tls ? "tls://" : "tcp://") + login + "h:1?dbindex=" + db + doubt("&read_timeout=1"),
            "redis-cli -h h -p 1 --user '" + user + "' -a " + password + " -n " + db + (tls ? " --tls" : "") +
                doubt(" -t 1"),
            "redis-cli -u redis://" + login + "h:1/" + db + (tls ? " --tls" : "") + doubt(" -t 1"),
            (tls ? "rediss-sentinel://" : "redis-sentinel://") + login + "h:1/" + db +
                (is_in_doubt ? "" : "#m"),
            "REDIS_URL=redis://" + login + "h:1/" + db + "?ssl=" + ssl + doubt("&timeout=1")};
        return forms[below(forms.size())];
    }

  private:
    std::mt19937 random_;

  public:
    const bool tls = below(2) == 0;
    const std::string user = below(2) == 0 ? "" : "app";
    const std::string db = std::to_string(below(16));
};

TEST(UrlForms, keep_db_user_and_tls_in_their_meaning_and_in_advice) {
    for (unsigned seed = 0; seed < 500; ++seed) {
        RandomString random{seed};
        const bool is_in_doubt = random.below(2) == 0;
        const std::string string = random.with("s3+cret=", is_in_doubt);
        SCOPED_TRACE(string);
        const RedisUrl url = parse_redis_url(is_in_doubt ? advised_url(refusal_of_string(string)) : string);
        ASSERT_EQ(url.host, "h");
        ASSERT_EQ(url.tls, random.tls);
        ASSERT_EQ(url.user, random.user);
        ASSERT_EQ(std::to_string(url.database), random.db);
        ASSERT_EQ(url.password, is_in_doubt ? "PASSWORD" : "s3+cret=");
    }
}

TEST(UrlForms, never_show_a_piece_of_a_password_with_unescaped_separators) {
    constexpr std::string_view separators = ",;&=@:/?#% \n'\"\\$[]-+";
    for (unsigned seed = 0; seed < 5000; ++seed) {
        RandomString random{seed};
        std::string password = "ZQ";
        for (std::size_t left = 1 + random.below(4); left > 0; --left) {
            password += separators[random.below(separators.size())];
            if (random.below(4) != 0) password += "ZQ";
        }
        const std::string string = random.with(password, random.below(2) == 0);
        const std::string refusal = refusal_of_string(string);
        std::string shown = refusal.empty() ? parse_redis_url(string).address() : refusal;
        const std::string refusal_of_list = refusal_of_file(string);
        shown += '\n' + refusal_of_list;
        if (refusal_of_list.empty()) {
            for (const std::string& each : split_redis_urls(string)) shown += parse_redis_url(each).address();
        }
        EXPECT_EQ(shown.find("ZQ"), std::string::npos) << string << "\nshows " << shown;
        EXPECT_EQ(shown.find("zq"), std::string::npos) << string << "\nshows " << shown;
    }
}

}  // namespace
}  // namespace kunci::test
