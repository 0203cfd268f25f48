#include <kunci/url/redis_url.hpp>

#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <vector>

namespace {

using kunci::parse_redis_url;
using kunci::RedisUrl;

/// What the refusal of a URL says; "" if it is not refused.
std::string refusal(std::string_view url) {
    return kunci::test::words_of_refusal([&] { static_cast<void>(parse_redis_url(url)); });
}

#define EXPECT_REFUSED(url, words) EXPECT_NE(refusal(url).find(words), std::string::npos) << refusal(url)

TEST(RedisUrl, has_the_port_6379_and_the_db_0_unless_it_says_otherwise) {
    const RedisUrl url = parse_redis_url("redis://cache.example.org");
    EXPECT_EQ(url.host, "cache.example.org");
    EXPECT_EQ(url.port, 6379);
    EXPECT_EQ(url.database, 0);
    EXPECT_FALSE(url.tls);
    EXPECT_FALSE(url.is_unix_socket());
    EXPECT_FALSE(url.has_credentials());
}

TEST(RedisUrl, gives_every_part_of_a_full_url) {
    const RedisUrl url = parse_redis_url("rediss://worker:s3cret@10.0.0.7:7000/12");
    EXPECT_TRUE(url.tls);
    EXPECT_EQ(url.user, "worker");
    EXPECT_EQ(url.password, "s3cret");
    EXPECT_EQ(url.host, "10.0.0.7");
    EXPECT_EQ(url.port, 7000);
    EXPECT_EQ(url.database, 12);
}

TEST(RedisUrl, takes_the_schemes_of_valkey) {
    const RedisUrl plain = parse_redis_url("valkey://h/2");
    EXPECT_FALSE(plain.tls);
    EXPECT_EQ(plain.address(), "h:6379/2");
    const RedisUrl secure = parse_redis_url("Valkeys://worker:s3cret@h:7000");
    EXPECT_TRUE(secure.tls);
    EXPECT_EQ(secure.password, "s3cret");
    EXPECT_EQ(secure.address(), "h:7000/0");
}

TEST(RedisUrl, takes_a_password_without_a_user) {
    const RedisUrl url = parse_redis_url("redis://:s3cret@h");
    EXPECT_EQ(url.user, "");
    EXPECT_EQ(url.password, "s3cret");
    EXPECT_TRUE(url.has_credentials());
}

TEST(RedisUrl, takes_a_user_without_a_password) {
    const RedisUrl url = parse_redis_url("redis://worker@h");
    EXPECT_EQ(url.user, "worker");
    EXPECT_EQ(url.password, "");
    EXPECT_TRUE(url.has_credentials());
}

TEST(RedisUrl, decodes_user_and_password) {
    const RedisUrl url = parse_redis_url("redis://a%3ab:p%40%2F%25%ff@h");
    EXPECT_EQ(url.user, "a:b");
    EXPECT_EQ(url.password, "p@/%\xff");
}

TEST(RedisUrl, keeps_colons_and_at_signs_that_can_only_belong_to_the_password) {
    const RedisUrl url = parse_redis_url("redis://u:a:b@c@h");
    EXPECT_EQ(url.user, "u");
    EXPECT_EQ(url.password, "a:b@c");
    EXPECT_EQ(url.host, "h");
}

TEST(RedisUrl, takes_an_ipv6_address_in_brackets) {
    const RedisUrl url = parse_redis_url("redis://:p@[::1]:7001/2");
    EXPECT_EQ(url.host, "::1");
    EXPECT_EQ(url.port, 7001);
    EXPECT_EQ(url.database, 2);
    EXPECT_EQ(parse_redis_url("redis://[fe80::1%25eth0]").host, "fe80::1%eth0");
}

TEST(RedisUrl, takes_a_unix_socket_with_credentials_and_db) {
    const RedisUrl url = parse_redis_url("unix://worker:p%2Fw@/run/my%20redis.sock?db=3");
    EXPECT_TRUE(url.is_unix_socket());
    EXPECT_EQ(url.socket_path, "/run/my redis.sock");
    EXPECT_EQ(url.user, "worker");
    EXPECT_EQ(url.password, "p/w");
    EXPECT_EQ(url.database, 3);
    EXPECT_EQ(parse_redis_url("unix:///run/redis.sock").database, 0);
}

TEST(RedisUrl, does_not_mind_the_case_of_the_scheme_nor_an_empty_db) {
    EXPECT_EQ(parse_redis_url("REDIS://h/").database, 0);
    EXPECT_TRUE(parse_redis_url("Rediss://h").tls);
}

TEST(RedisUrl, has_an_address_for_messages_without_user_and_password) {
    EXPECT_EQ(parse_redis_url("redis://u:p@h:1/2").address(), "h:1/2");
    EXPECT_EQ(parse_redis_url("redis://[::1]").address(), "[::1]:6379/0");
    EXPECT_EQ(parse_redis_url("unix://u:p@/run/r.sock?db=1").address(), "/run/r.sock");
}

TEST(RedisUrl, refuses_an_unknown_scheme_and_names_it) {
    EXPECT_REFUSED("http://h", "unknown scheme 'http'");
    EXPECT_REFUSED("http://h", "redis://");
    EXPECT_REFUSED("redisss://h", "unknown scheme 'redisss'");
}

TEST(RedisUrl, refuses_what_has_no_scheme) {
    EXPECT_REFUSED("localhost", "no scheme");
    EXPECT_REFUSED("://h", "no scheme");
    EXPECT_REFUSED("redis:h", "no scheme");
    EXPECT_REFUSED("/run/redis.sock", "unix:///path");
}

TEST(RedisUrl, takes_tcp_and_a_bare_address) {
    EXPECT_EQ(parse_redis_url("tcp://:p@h:1/2").address(), "h:1/2");
    EXPECT_EQ(parse_redis_url("redis:7000").address(), "redis:7000/0");
    EXPECT_EQ(parse_redis_url("[::1]:7000/3").address(), "[::1]:7000/3");
}

TEST(RedisUrl, ignores_what_a_file_leaves_around_it) {
    for (const char* url :
         {"redis://h:1/2\n", "redis://h:1/2\r\n", " \tredis://h:1/2 ", "\"redis://h:1/2\"\n",
          "'redis://h:1/2' # see https://wiki", "\xEF\xBB\xBFredis://h:1/2\r\n",
          "\xE2\x80\x9Credis://h:1/2\xE2\x80\x9D", "redis://h:1/2\xC2\xA0", "'h:1/2'",
          "# ops@example.org\nredis://h:1/2 # first\n#redis://old\n"}) {
        EXPECT_EQ(parse_redis_url(url).address(), "h:1/2") << url;
    }
}

TEST(RedisUrl, keeps_blanks_and_quotes_in_a_password) {
    EXPECT_EQ(parse_redis_url(" redis://: a'\"\n@h\n").password, " a'\"\n");
}

TEST(RedisUrl, names_the_cause_if_it_is_more_than_one_url) {
    EXPECT_REFUSED("redis://a,redis://:p@b", "one URL here");
    EXPECT_REFUSED("redis://a redis://b", "one URL here");
    EXPECT_REFUSED("redis://a # one\nredis://b # two\nredis://c", "one URL here");
    EXPECT_REFUSED("unix:///a.sock\nb:2", "one URL here");
    EXPECT_REFUSED("redis://a?protocol=3 b:2", "a space");
    EXPECT_REFUSED("redis://a?protocol=3,b:2", "more behind the value");
    EXPECT_REFUSED("redis://a?protocol=3;db=2", "more behind the value");
    EXPECT_REFUSED("redis://a # ask ops@example.org", "its own line");
    EXPECT_REFUSED("a:1,b:2", "redis+cluster://");
    EXPECT_REFUSED("A=redis://a:1\nB=redis://b:1", "not a single variable");
    EXPECT_REFUSED("\"redis://a:1", "quote");
}

TEST(RedisUrl, takes_the_db_from_its_query) {
    EXPECT_EQ(parse_redis_url("redis://h?db=1").database, 1);
    EXPECT_EQ(parse_redis_url("redis://h/1?database=1").database, 1);
    EXPECT_EQ(parse_redis_url("redis+sentinel://s/m?db=2").database, 2);
    EXPECT_REFUSED("redis://h/0?db=1", "two different dbs");
    EXPECT_REFUSED("redis://h?db=1&db=2", "two different dbs");
}

TEST(RedisUrl, ignores_parameters_that_mean_nothing_for_a_lock) {
    EXPECT_EQ(parse_redis_url("redis://h?family=0&decode_responses=True&db=4&protocol=3").address(),
              "h:6379/4");
    EXPECT_TRUE(parse_redis_url("rediss://h?ssl_cert_reqs=CERT_REQUIRED&ssl=True").tls);
}

TEST(RedisUrl, names_its_own_option_for_the_parameter_of_another_client) {
    EXPECT_REFUSED("redis://h?socket_timeout=5", "operation_timeout");
    EXPECT_REFUSED("redis://h?connectTimeout=5", "operation_timeout");
    EXPECT_REFUSED("rediss://h?ssl_ca_certs=ca.pem", "tls_ca_file");
}

TEST(RedisUrl, never_ignores_a_wish_about_tls_that_it_does_not_meet) {
    EXPECT_TRUE(parse_redis_url("redis://h?ssl=true").tls);
    EXPECT_REFUSED("redis://h?ssl_cert_reqs=required", "rediss://");
    EXPECT_REFUSED("rediss://h?ssl_cert_reqs=none", "checks the certificate");
}

TEST(RedisUrl, refuses_an_empty_url) {
    EXPECT_REFUSED("\"\"\n", "is empty");
    EXPECT_REFUSED("", "is empty");
}

TEST(RedisUrl, refuses_a_nul_byte_plain_or_escaped) {
    EXPECT_REFUSED(std::string_view("redis://h\0x", 11), "NUL");
    EXPECT_REFUSED("redis://:a%00b@h", "NUL byte (%00) in its password");
    EXPECT_REFUSED("unix:///run/a%00b", "NUL byte (%00) in its path");
}

TEST(RedisUrl, refuses_a_missing_host) {
    EXPECT_REFUSED("redis://", "no host");
    EXPECT_REFUSED("redis:///0", "no host");
    EXPECT_REFUSED("redis://:6379", "no host");
    EXPECT_REFUSED("redis://u:p@", "no host");
    EXPECT_REFUSED("redis://[]", "no host");
    EXPECT_REFUSED("redis+cluster://:7000", "no host; expected redis+cluster://");
}

TEST(RedisUrl, refuses_a_bad_port) {
    for (const char* port : {"0", "65536", "99999999999999999999", "-1", "+1", "x", "1x", ""}) {
        EXPECT_REFUSED("redis://h:" + std::string{port}, "bad port; expected a number from 1 to 65535");
        EXPECT_REFUSED("redis://[::1]:" + std::string{port}, "bad port");
    }
    EXPECT_REFUSED("redis://[::1]7000", "bad port");
    EXPECT_EQ(parse_redis_url("redis://h:65535").port, 65535);
}

TEST(RedisUrl, refuses_a_bad_db) {
    for (const char* database : {"-1", "-0", "x", "1x", "1/", "2147483648", "+1"}) {
        EXPECT_REFUSED("redis://h/" + std::string{database}, "bad db after the '/'; expected a number");
        EXPECT_REFUSED("unix:///s?db=" + std::string{database}, "bad db in '?db='; expected a number");
    }
    EXPECT_REFUSED("unix:///s?db=", "bad db");
}

TEST(RedisUrl, refuses_a_bad_percent_escape_and_says_where) {
    EXPECT_REFUSED("redis://u%:p@h", "bad percent escape in its user");
    EXPECT_REFUSED("redis://u:p%4@h", "bad percent escape in its password");
    EXPECT_REFUSED("redis://u:p%4x@h", "bad percent escape in its password");
    EXPECT_REFUSED("redis://u:p%-1@h", "bad percent escape in its password");
    EXPECT_REFUSED("unix:///a%zz", "bad percent escape in its path");
}

TEST(RedisUrl, refuses_an_unknown_query_parameter_and_names_it) {
    EXPECT_REFUSED("unix:///s?db=1&x=2", "parameter 'x'; kunci does not know it");
    EXPECT_REFUSED("redis://h?prot=3", "does not know it");
    EXPECT_REFUSED("unix:///s?db", "not of the form ?name=value");
}

TEST(RedisUrl, refuses_an_unbalanced_bracket) {
    EXPECT_REFUSED("redis://[::1", "unbalanced bracket");
    EXPECT_REFUSED("redis://::1]", "unbalanced bracket");
    EXPECT_REFUSED("redis://x[::1]", "unbalanced bracket");
}

TEST(RedisUrl, refuses_an_ipv6_address_without_brackets_and_brackets_without_one) {
    EXPECT_REFUSED("redis://fe80::1", "must be in brackets");
    EXPECT_REFUSED("redis://::1", "must be in brackets");
    EXPECT_REFUSED("redis://[127.0.0.1]", "no IPv6 address");
    EXPECT_REFUSED("redis://[cafe]", "no IPv6 address");
}

TEST(RedisUrl, refuses_a_space_or_a_control_character_in_the_zone_of_an_ipv6_address) {
    EXPECT_REFUSED("redis://[fe80::1%25eth%200]", "no IPv6 address");
    EXPECT_REFUSED("redis://[fe80::1%25eth0%0A]", "no IPv6 address");
}

TEST(RedisUrl, refuses_a_host_with_characters_that_no_host_has) {
    EXPECT_REFUSED("redis://a b", "a space or a line end");
    EXPECT_REFUSED("redis://h:1\r\n/0", "a space or a line end");
    EXPECT_REFUSED("redis://h\"", "no host name contains");
    EXPECT_REFUSED("redis://a%41", "no host name contains");
}

TEST(RedisUrl, refuses_a_fragment) {
    EXPECT_REFUSED("redis://h/0#x", "fragment");
    EXPECT_REFUSED("unix:///s#x", "fragment");
}

TEST(RedisUrl, refuses_a_unix_socket_without_a_path) {
    EXPECT_REFUSED("unix://", "no path");
    EXPECT_REFUSED("unix://run/redis.sock", "no path");
    EXPECT_REFUSED("unix://u:p@", "no path");
}

TEST(RedisUrl, gives_every_part_of_a_sentinel_url) {
    const RedisUrl url =
        parse_redis_url("rediss+sentinel://app:s3,cret@s1,10.0.0.2:5000,[::1]/my%2Fmaster/3");
    EXPECT_TRUE(url.is_sentinel());
    EXPECT_TRUE(url.tls);
    EXPECT_EQ(url.user, "app");
    EXPECT_EQ(url.password, "s3,cret");
    EXPECT_EQ(url.hosts,
              (std::vector<kunci::HostAndPort>{{"s1", 26379}, {"10.0.0.2", 5000}, {"::1", 26379}}));
    EXPECT_EQ(url.host, "s1");
    EXPECT_EQ(url.port, 26379);
    EXPECT_EQ(url.master_name, "my/master");
    EXPECT_EQ(url.database, 3);
    EXPECT_EQ(url.address(), "s1:26379,10.0.0.2:5000,[::1]:26379/3 (my/master)");
}

TEST(RedisUrl, needs_only_one_sentinel_and_the_master_name) {
    EXPECT_EQ(parse_redis_url("redis+sentinel://s/m").address(), "s:26379/0 (m)");
    EXPECT_FALSE(parse_redis_url("Valkey+Sentinel://s/m/").tls);
    EXPECT_FALSE(parse_redis_url("redis://s").is_sentinel());
}

TEST(RedisUrl, refuses_a_bad_sentinel_url_and_says_why) {
    EXPECT_REFUSED("redis+sentinel://s1,s2", "no master name");
    EXPECT_REFUSED("redis+sentinel://s1//0", "no master name");
    EXPECT_REFUSED("redis+sentinel://s1/my%20master", "a space");
    EXPECT_REFUSED("redis+sentinel:///m", "an empty place");
    EXPECT_REFUSED("redis+sentinel://s1,/m", "an empty place");
    EXPECT_REFUSED("redis+sentinel://s1,s1:26379/m", "a host twice");
    EXPECT_REFUSED("redis+sentinel://s1,s2:0/m", "bad port");
    EXPECT_REFUSED("redis+sentinel://s1/m/x", "bad db");
    EXPECT_REFUSED("redis+sentinel://a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q/m", "more than 16 hosts");
    EXPECT_REFUSED("unix+sentinel:///s", "unknown scheme");
}

TEST(RedisUrl, gives_every_part_of_a_cluster_url) {
    const RedisUrl url = parse_redis_url("rediss+cluster://app:pw@n1,10.0.0.2:7000,[::1]/0");
    EXPECT_TRUE(url.is_cluster());
    EXPECT_FALSE(url.is_sentinel());
    EXPECT_TRUE(url.tls);
    EXPECT_EQ(url.user, "app");
    EXPECT_EQ(url.password, "pw");
    EXPECT_EQ(url.hosts, (std::vector<kunci::HostAndPort>{{"n1", 6379}, {"10.0.0.2", 7000}, {"::1", 6379}}));
    EXPECT_EQ(url.address(), "n1:6379,10.0.0.2:7000,[::1]:6379 (cluster)");
    EXPECT_EQ(parse_redis_url("valkey+cluster://n").address(), "n:6379 (cluster)");
    EXPECT_EQ(parse_redis_url("valkey+cluster://n/2").address(), "n:6379/2 (cluster)");
    EXPECT_FALSE(parse_redis_url("redis://n").is_cluster());
}

TEST(RedisUrl, refuses_a_bad_cluster_url_and_says_why) {
    EXPECT_REFUSED("redis+cluster://", "expected redis+cluster://");
    EXPECT_REFUSED("redis+cluster://n1,,n2", "an empty place");
    EXPECT_REFUSED("redis+cluster://n1:1;n2:2", "separate hosts by commas");
    EXPECT_REFUSED("redis+cluster://n1,n1:6379", "a host twice");
    EXPECT_REFUSED("redis+cluster://n1?addr=n2", "list the hosts with commas");
    EXPECT_REFUSED("redis-cluster://n1", "redis+cluster://");
}

TEST(RedisUrl, never_repeats_a_password_however_it_is_misplaced) {
    for (const char* url : {
             "redis://:tops3cret",          // the host was forgotten: it looks like a port
             "redis://u:tops3cret/x@h",     // an unescaped '/': it looks like a port, the rest like a db
             "redis://u:x/tops3cret@h",     //
             "redis://u:x?tops3cret@h",     // an unescaped '?': it looks like a query
             "redis://u:x?tops3cret=1@h",   //
             "redis://u:x#tops3cret@h",     //
             "redis://u:tops3cret%4@h",     //
             "redis://u:tops3cret@",        //
             "redis://u:tops3cret@h:0",     //
             "redis://u:tops3cret@h/x",     //
             "redis://u:tops3cret@h?db=x",  //
             "redis://h?password=a&tops3cret=1",    //
             "redis://u:1 #tops3cret@h",            //
             "tops3cret",                           //
             "tops3cret=h:1",                       //
             "redis+sentinel://u:x/tops3cret@s/m",  //
             "redis+sentinel://u:tops3cret,s/m",    //
             "redis+cluster://u:tops3cret,n",       //
             "u:tops3cret@h",                       //
             "u:tops3cret@redis://h",               //
             "unix://u:tops3cret/@/s",              //
             "unix://u:x/tops3cret@/s?db=x",        //
             "unix://u:tops3cret@/s?tops=1&x=2",    //
         }) {
        EXPECT_NE(refusal(url), "") << url;
        EXPECT_EQ(refusal(url).find("s3cret"), std::string::npos) << refusal(url);
    }
}

}  // namespace
