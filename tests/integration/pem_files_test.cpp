// Certificate and key files as people save them.

#include <kunci/hiredis.hpp>

#include "support/outcomes.hpp"
#include "support/over_tls.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>

#ifdef KUNCI_TLS

#include <fstream>
#include <functional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

/// A server that wants a certificate of the client.
class PemFiles : public ::testing::Test {
  protected:
    using Way = std::function<std::string(const std::string&)>;

    [[nodiscard]] static std::string with_line_ends(const std::string& pem, const std::string& end) {
        std::string changed;
        for (const char c : pem) changed += c == '\n' ? end : std::string{c};
        return changed;
    }
    [[nodiscard]] static std::string in_utf16(const std::string& pem, bool little_endian) {
        std::string wide = little_endian ? "\xFF\xFE" : "\xFE\xFF";
        for (const char c : pem) wide += little_endian ? std::string{c, '\0'} : std::string{'\0', c};
        return wide;
    }

    [[nodiscard]] std::string read(const std::string& name) const {
        std::ostringstream contents;
        contents << std::ifstream{directory_.file(name)}.rdbuf();
        return contents.str();
    }
    [[nodiscard]] std::string save(const std::string& name, const std::string& contents) const {
        std::ofstream{directory_.file(name), std::ios::binary} << contents;
        return directory_.file(name);
    }

    /// The reply to PING, or why there is none.
    [[nodiscard]] std::string ping(const std::string& authorities, const std::string& certificate,
                                   const std::string& key) const {
        const std::string url = "rediss://127.0.0.1:" + std::to_string(port_.number());
        const HiredisOptions options{.tls_ca_file = save("saved.ca", authorities),
                                     .tls_cert_file = save("saved.crt", certificate),
                                     .tls_key_file = save("saved.key", key)};
        if (std::string refused = refusal(url, options); !refused.empty()) return refused;
        HiredisConnection connection{url, options};
        return text(run(connection, {"PING"}));
    }

  private:
    [[nodiscard]] std::vector<std::string> server_options() const {
        const Certificate authority{{.subject = "Our authority", .names = ""}};
        authority.write(directory_.file("authority"));
        Certificate{{.subject = "Another authority", .names = ""}}.write(directory_.file("another"));
        for (const char* each : {"server", "client"}) Certificate{{}, authority}.write(directory_.file(each));
        auto options = tls_options(port_.number(), directory_.file("server"), directory_.file("authority"));
        options.insert(options.end(), {"--tls-auth-clients", "yes"});
        return options;
    }

    TemporaryDirectory directory_;
    ReservedPort port_;
    RedisServer server_{server_options()};
};

TEST_F(PemFiles, are_read_however_they_were_saved_and_joined) {
    const std::string mark = "\xEF\xBB\xBF";
    const std::vector<std::pair<std::string, Way>> ways{
        {"CRLF", [](const std::string& pem) { return with_line_ends(pem, "\r\n"); }},
        {"CR", [](const std::string& pem) { return with_line_ends(pem, "\r"); }},
        {"byte order mark", [&](const std::string& pem) { return mark + pem; }},
        {"text around",
         [](const std::string& pem) {
             return "Bag Attributes\n    name: Zo\xC3\xAB\n\n" + pem + "Regards\n";
         }},
        {"indented", [](const std::string& pem) { return "  " + with_line_ends(pem, " \n  "); }},
        {"empty lines", [](const std::string& pem) { return with_line_ends(pem, "\n\n"); }},
        {"no last line end", [](const std::string& pem) { return pem.substr(0, pem.size() - 1); }},
        {"that, and a mark", [&](const std::string& pem) { return mark + pem.substr(0, pem.size() - 1); }},
        {"UTF-16 LE", [](const std::string& pem) { return in_utf16(with_line_ends(pem, "\r\n"), true); }},
        {"UTF-16 BE", [](const std::string& pem) { return in_utf16(pem, false); }}};
    for (const auto& [name, saved] : ways) {
        const std::string bundle = saved(read("another.crt")) + saved(read("authority.crt"));
        EXPECT_EQ(ping(bundle, saved(read("client.crt")), saved(read("client.key"))), "PONG") << name;
    }
}

TEST_F(PemFiles, give_no_trust_to_an_authority_that_is_commented_out) {
    const std::string bundle = read("another.crt") + "# " + with_line_ends(read("authority.crt"), "\n# ");
    const std::string told = ping(bundle, read("client.crt"), read("client.key"));
    EXPECT_TRUE(contains(told, "which is not trusted")) << told;
}

}  // namespace
}  // namespace kunci::test

#endif
