#pragma once

// The rules of --map-address.

#include <kunci/connection/host_and_port.hpp>
#include <kunci/url/redis_url.hpp>

#include "messages.hpp"

#include <algorithm>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::command {

/// Gives the address to dial for one that sentinels or a cluster announce. Value type.
class AddressMap {
  public:
    /// Adds the rule "FROM=TO". Throws `std::invalid_argument` if it is malformed, or if FROM has a rule already.
    void add(const std::string& text) {
        const std::size_t equals = text.find('=');
        if (std::ranges::count(text, '=') != 1) refuse(text, "expected HOST:PORT=HOST:PORT, or HOST=HOST");
        const Rule rule{address_in(text, text.substr(0, equals)), address_in(text, text.substr(equals + 1))};
        if ((rule.from.port == any_port) != (rule.to.port == any_port))
            refuse(text, "give a port on both sides, or on neither");
        if (find(rule.from) != nullptr) refuse(text, text.substr(0, equals) + " is mapped twice");
        rules_.push_back(rule);
    }

    /// A rule with a port wins over one without. The result is not mapped again.
    [[nodiscard]] HostAndPort operator()(const HostAndPort& announced) const {
        if (const Rule* exact = find(announced)) return exact->to;
        const Rule* of_host = find({announced.host, any_port});
        return of_host != nullptr ? HostAndPort{of_host->to.host, announced.port} : announced;
    }

  private:
    static constexpr int any_port = 0;

    struct Rule {
        HostAndPort from;
        HostAndPort to;
    };

    [[nodiscard]] const Rule* find(const HostAndPort& from) const {
        const auto found = std::ranges::find(rules_, from, &Rule::from);
        return found != rules_.end() ? &*found : nullptr;
    }

    [[nodiscard]] static HostAndPort address_in(const std::string& rule, const std::string& side) {
        const std::string why =
            "expected HOST or HOST:PORT on each side, with a port from 1 to 65535 and IPv6 in brackets";
        if (side.find_first_of("/@?#,") != std::string::npos) refuse(rule, why);
        try {
            const RedisUrl url = parse_redis_url("redis://" + side);
            const bool has_port = !side.ends_with(']') && side.contains(':');
            return has_port ? HostAndPort{url.host, url.port} : HostAndPort{url.host, any_port};
        } catch (const std::invalid_argument&) {
            refuse(rule, why);
        }
    }

    [[noreturn]] static void refuse(const std::string& rule, const std::string& why) {
        throw std::invalid_argument(without_passwords('"' + rule + "\": " + why));
    }

    std::vector<Rule> rules_;
};

}  // namespace kunci::command
