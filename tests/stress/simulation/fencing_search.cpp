// Goes through every schedule in which a few clients can acquire one lock on three servers, and proves that the fencing tokens
// rise in the order in which they hold it. See --help.
#include <kunci/engine/protocol/node/lease_terms.hpp>

#include "fencing_parts.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <functional>
#include <iostream>
#include <iterator>
#include <numeric>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

constexpr std::string_view usage = R"(usage: fencing_search [--tries DIGITS] [--wrong NAME]

Searches all schedules in which some clients try to acquire one lock on three servers, each as many times as its
digit says (22: two clients, two times each; three clients and two times at the most). A command is executed at any
later time, also long after its client has given up, or never; any answer may be lost; a client gives up or releases
at any time; a server drops a key at any time after its tenure has ended. What clients and servers do is the library's
own lease and script. Exits with 1 if a fencing token is not larger than all that were given before, and prints the
schedule.

--wrong puts another scheme in the place of the library's, which looks right, too. Then it exits with 1 if all is well.
  largest         the largest number that a server of the quorum has given is the token
  written-back    the others are told of it, and take it whatever they have
  raised-anywhere they take it only if it is larger than what they have, but also if they do not hold the lock for
                  the client
  released-with   the same; and with the release all are told of the token
)";

constexpr std::size_t most_clients = 3;
constexpr std::size_t most_tries = 2;  // of one client
constexpr std::size_t most_tenures = most_clients * most_tries;
constexpr std::size_t quorum = kunci::detail::protocol::quorum_of(search_nodes);

enum class Scheme { right, largest, written_back, raised_anywhere, released_with };

struct Settings {
    std::string_view tries = "22";
    Scheme scheme = Scheme::right;
};

/// Everything that can make a difference from now on.
struct World {
    struct Node {
        std::uint8_t owner = 0;                              // the tenure, from 1
        std::uint8_t last = 0;                               // the counter
        std::array<std::uint8_t, most_tenures> under_way{};  // the command that may yet be executed, or 0
    };
    enum class Phase : std::uint8_t { idle, asking, holding };
    struct Client {
        const Knowledge* knowledge = nullptr;  // while it asks
        Phase phase = Phase::idle;
        std::uint8_t tries_left = 0;  // the present one included
    };

    std::array<Node, search_nodes> nodes;
    std::array<Client, most_clients> clients;
    std::array<std::uint8_t, most_tenures> token{};  // that the tenure was given
    std::array<bool, most_tenures> over{};
    std::uint8_t newest = 0;  // of all tokens
};

struct Step {
    const char* what;
    std::size_t who;
    std::size_t node;
    World after;
    const char* fault = nullptr;
};

/// A set of numbers, as small and fast as millions of them want it.
class Seen {
  public:
    /// Returns whether it is new. REQUIRES: not 0.
    bool insert(std::uint64_t number) {
        if (2 * (count_ + 1) > slots_.size()) grow();
        std::uint64_t& slot = find(number);
        if (slot == number) return false;
        slot = number;
        ++count_;
        return true;
    }
    [[nodiscard]] std::size_t size() const { return count_; }

  private:
    [[nodiscard]] std::uint64_t& find(std::uint64_t number) {
        std::size_t at = number & (slots_.size() - 1);
        while (slots_[at] != 0 && slots_[at] != number) at = (at + 1) & (slots_.size() - 1);
        return slots_[at];
    }
    void grow() {
        const auto before = std::exchange(slots_, std::vector<std::uint64_t>(2 * slots_.size()));
        for (const std::uint64_t number : before) {
            if (number != 0) find(number) = number;
        }
    }

    std::vector<std::uint64_t> slots_ = std::vector<std::uint64_t>(1024);
    std::size_t count_ = 0;
};

class Search {
  public:
    explicit Search(Settings settings) : settings_{settings} {}

    /// Returns whether a rule was broken; then the schedule has been printed.
    bool run() {
        std::vector<std::vector<Step>> open;
        World start;
        for (std::size_t c = 0; c < clients(); ++c) {
            start.clients[c].tries_left = static_cast<std::uint8_t>(settings_.tries[c] - '0');
        }
        open.push_back(steps_from(start));
        std::vector<Step> path;
        while (!open.empty()) {
            if (open.back().empty()) {
                open.pop_back();
                if (!path.empty()) path.pop_back();
                continue;
            }
            path.push_back(open.back().back());
            open.back().pop_back();
            if (path.back().fault != nullptr) return print(path), true;
            if (seen_.insert(fingerprint(path.back().after))) {
                open.push_back(steps_from(path.back().after));
            } else {
                path.pop_back();
            }
        }
        return false;
    }

    [[nodiscard]] std::size_t states() const { return seen_.size(); }

  private:
    static constexpr std::uint8_t release_command = 255;

    [[nodiscard]] static std::size_t tenure_of(const World& world, std::size_t client) {
        return client * most_tries + world.clients[client].tries_left - 1U;
    }
    [[nodiscard]] std::size_t clients() const { return settings_.tries.size(); }
    [[nodiscard]] std::size_t tenures() const { return clients() * most_tries; }

    // ---- what can happen next -------------------------------------------------------------------------

    [[nodiscard]] std::vector<Step> steps_from(const World& world) {
        steps_.clear();
        for (std::size_t node = 0; node < search_nodes; ++node) {
            for (std::size_t tenure = 0; tenure < tenures(); ++tenure) {
                if (world.nodes[node].under_way[tenure] != 0) execute(world, node, tenure);
                if (world.nodes[node].owner == tenure + 1 && world.over[tenure]) {
                    add("the key expires", tenure, node, world).nodes[node].owner = 0;
                }
            }
        }
        for (std::size_t client = 0; client < clients(); ++client) decide(world, client);
        return std::exchange(steps_, {});
    }

    World& add(const char* what, std::size_t who, std::size_t node, const World& after) {
        steps_.push_back({what, who, node, after});
        return steps_.back().after;
    }

    void decide(const World& world, std::size_t client) {
        switch (world.clients[client].phase) {
            case World::Phase::idle: {
                if (world.clients[client].tries_left == 0) break;
                World& next = add("begins to ask", tenure_of(world, client), 0, world);
                next.clients[client].phase = World::Phase::asking;
                learn(next, client, start_);
                break;
            }
            case World::Phase::asking:
                end_tenure(add("gives up", tenure_of(world, client), 0, world), client);
                break;
            case World::Phase::holding: {
                World& next = add("ends its tenure", tenure_of(world, client), 0, world);
                if (settings_.scheme == Scheme::released_with) {
                    for (auto& node : next.nodes) node.under_way[tenure_of(world, client)] = release_command;
                }
                end_tenure(next, client);
                break;
            }
        }
    }

    static void end_tenure(World& world, std::size_t client) {
        world.over[tenure_of(world, client)] = true;
        World::Client& self = world.clients[client];
        self.knowledge = nullptr;
        self.phase = World::Phase::idle;
        --self.tries_left;
    }

    /// The client knows more, and asks what the lease asks.
    void learn(World& world, std::size_t client, const Knowledge& knowledge) const {
        const std::size_t tenure = tenure_of(world, client);
        world.clients[client].knowledge = &knowledge;
        for (const Knowledge::Ask& ask : knowledge.asks()) {
            world.nodes[ask.node].under_way[tenure] = ask.command;
            if (settings_.scheme == Scheme::right || number_to_accept(ask.command) == 0) continue;
            // The other schemes tell everybody, not only who holds the lock for the client.
            for (std::size_t node = 0; node < search_nodes; ++node) {
                if (knowledge.awaits(node)) world.nodes[node].under_way[tenure] = ask.command;
            }
        }
    }

    /// A server executes a command, and the answer comes or is lost.
    void execute(const World& world, std::size_t node, std::size_t tenure) {
        World after = world;
        const Reply* answer = answer_of(after.nodes[node], tenure, after.token[tenure]);
        after.nodes[node].under_way[tenure] = 0;
        // One that changes nothing and of which nobody hears might as well be executed later.
        if (answer == nullptr) return;
        const bool granted = answer->elements()[0].integer() == 1;
        if (granted) add("grants it, unheard", tenure, node, after);
        const std::size_t client = tenure / most_tries;
        const World::Client& asking = world.clients[client];
        const bool listens = asking.phase == World::Phase::asking && tenure_of(world, client) == tenure;
        if (!listens || !asking.knowledge->awaits(node)) return;
        add(granted ? "grants it" : "refuses it", tenure, node, after);
        learn(steps_.back().after, client, asking.knowledge->after(node, *answer));
        hold_if_granted(steps_.back(), client);
    }

    void hold_if_granted(Step& step, std::size_t client) const {
        World& world = step.after;
        const std::size_t tenure = tenure_of(world, client);
        const std::uint8_t token = token_of(*world.clients[client].knowledge);
        if (token == 0) return;
        if (token <= world.newest) step.fault = "its token is not larger than all before";
        for (std::size_t other = 0; other < clients(); ++other) {
            if (world.clients[other].phase == World::Phase::holding) step.fault = "two hold the lock";
        }
        world.newest = std::max(world.newest, token);
        world.token[tenure] = token;
        world.clients[client].phase = World::Phase::holding;
        world.clients[client].knowledge = nullptr;
    }

    // ---- the library, or what is put in its place ------------------------------------------------------

    /// The token, if the client has the lock.
    [[nodiscard]] std::uint8_t token_of(const Knowledge& knowledge) const {
        if (settings_.scheme != Scheme::largest) return knowledge.has_lock() ? knowledge.token() : 0;
        std::size_t granted = 0;
        std::uint8_t largest = 0;
        for (std::size_t node = 0; node < search_nodes; ++node) {
            const std::uint8_t heard = knowledge.heard(node);
            if (heard == Knowledge::nothing || heard == Knowledge::refusal) continue;
            ++granted;
            largest = std::max(largest, heard);
        }
        return granted >= quorum ? largest : 0;
    }

    /// Executes what is under way; null if that changes nothing and has no answer.
    [[nodiscard]] const Reply* answer_of(World::Node& node, std::size_t tenure, std::uint8_t token) {
        const std::uint8_t command = node.under_way[tenure];
        if (command == release_command) return tell_of_token(node, token);
        const std::uint8_t accept = number_to_accept(command);
        if (accept != 0 && settings_.scheme != Scheme::right) return accept_wrongly(node, accept);
        const auto owner = node.owner == 0            ? NodeScript::Owner::nobody
                           : node.owner == tenure + 1 ? NodeScript::Owner::who_asks
                                                      : NodeScript::Owner::another;
        const Reply& answer = script_.run(command, owner, node.last);
        if (answer.elements()[0].integer() == 1) {
            node.owner = static_cast<std::uint8_t>(tenure + 1);
            node.last = static_cast<std::uint8_t>(answer.elements()[2].integer());
        }
        return &answer;
    }

    /// The number that the other servers have given already; 0 in the first round.
    [[nodiscard]] std::uint8_t number_to_accept(std::uint8_t command) const {
        const Command& claim = commands_[command];
        constexpr std::size_t first_round = 9;  // it says how far the number may be from the server's clock
        if (claim.size() == first_round) return 0;
        return static_cast<std::uint8_t>(std::atoi(std::string{claim[claim.size() - 1]}.c_str()));
    }

    const Reply* accept_wrongly(World::Node& node, std::uint8_t number) {
        if (settings_.scheme != Scheme::written_back && node.last >= number) return nullptr;
        node.last = std::max(node.last, number);
        return &accepted(number);
    }

    const Reply* tell_of_token(World::Node& node, std::uint8_t token) {
        if (node.last >= token) return nullptr;
        node.last = token;
        return &accepted(token);
    }

    const Reply& accepted(std::uint8_t number) {
        auto& answer = accepted_.at(number);
        if (!answer) {
            answer = Reply::array(
                {Reply::integer(1), Reply::integer(1), Reply::integer(number), Reply::integer(1)});
        }
        return *answer;
    }

    // ---- which states are the same --------------------------------------------------------------------

    using Names = std::array<std::size_t, most_clients>;  // by client
    using Column = std::array<std::uint8_t, 2 + most_tenures + 2 * most_clients>;
    struct Picture {
        std::array<Column, search_nodes> columns{};
        std::array<std::uint8_t, 1 + 2 * most_clients + 2 * most_tenures> rest{};
        auto operator<=>(const Picture&) const = default;
    };

    /// Neither the servers nor the clients have names.
    [[nodiscard]] std::uint64_t fingerprint(const World& world) const {
        Names names{};
        std::iota(names.begin(), names.end(), std::size_t{0});
        const auto end = names.begin() + static_cast<std::ptrdiff_t>(clients());
        Picture least = picture(world, names);
        while (std::next_permutation(names.begin(), end)) least = std::min(least, picture(world, names));
        // 64 bits are enough to take no two of some ten million states for one.
        const std::string_view bytes{reinterpret_cast<const char*>(&least), sizeof least};
        return std::hash<std::string_view>{}(bytes) | 1U;  // never 0
    }

    [[nodiscard]] static std::size_t renamed(std::size_t tenure, const Names& names) {
        return names[tenure / most_tries] * most_tries + tenure % most_tries;
    }

    [[nodiscard]] Picture picture(const World& world, const Names& names) const {
        Picture picture;
        for (std::size_t n = 0; n < search_nodes; ++n) picture.columns[n] = column(world, n, names);
        std::ranges::sort(picture.columns);
        auto& rest = picture.rest;
        rest[0] = world.newest;
        for (std::size_t c = 0; c < clients(); ++c) {
            const World::Client& client = world.clients[c];
            const auto phase = static_cast<unsigned>(client.phase);
            rest[1 + names[c]] = static_cast<std::uint8_t>(phase * (most_tries + 1) + client.tries_left);
            rest[1 + most_clients + names[c]] = client.knowledge != nullptr ? client.knowledge->token() : 0;
        }
        for (std::size_t t = 0; t < tenures(); ++t) {
            const std::size_t at = 1 + 2 * most_clients + renamed(t, names);
            rest[at] = world.over[t] ? 1 : 0;
            // Nobody else remembers a token that was given.
            if (settings_.scheme == Scheme::released_with) rest[at + most_tenures] = world.token[t];
        }
        return picture;
    }

    /// What a server has, what may yet come to it, and what each client knows of it.
    [[nodiscard]] Column column(const World& world, std::size_t n, const Names& names) const {
        const World::Node& node = world.nodes[n];
        Column column{node.last};
        if (node.owner != 0) column[1] = static_cast<std::uint8_t>(renamed(node.owner - 1U, names) + 1);
        for (std::size_t t = 0; t < tenures(); ++t) column[2 + renamed(t, names)] = node.under_way[t];
        for (std::size_t c = 0; c < clients(); ++c) {
            const Knowledge* known = world.clients[c].knowledge;
            if (known == nullptr) continue;
            column[2 + most_tenures + names[c]] = known->heard(n);
            column[2 + most_tenures + most_clients + names[c]] = known->awaits(n) ? 1 : 0;
        }
        return column;
    }

    static void print(const std::vector<Step>& path) {
        for (const Step& step : path) {
            std::cout << "tenure " << step.who << ", server " << step.node << ": " << step.what
                      << "; owners and counters";
            for (const auto& node : step.after.nodes) std::cout << ' ' << +node.owner << '/' << +node.last;
            std::cout << '\n';
        }
        std::cout << path.back().fault << '\n';
    }

    Settings settings_;
    Commands commands_;
    Knowledge start_{commands_};
    NodeScript script_{commands_};
    std::array<std::optional<Reply>, 256> accepted_;
    std::vector<Step> steps_;
    Seen seen_;
};

Settings parse(const std::vector<std::string_view>& arguments) {
    constexpr std::array schemes{std::string_view{"right"}, std::string_view{"largest"},
                                 std::string_view{"written-back"}, std::string_view{"raised-anywhere"},
                                 std::string_view{"released-with"}};
    Settings settings;
    for (std::size_t i = 0; i + 1 < arguments.size(); i += 2) {
        const std::string_view value = arguments[i + 1];
        if (arguments[i] == "--tries" && !value.empty() && value.size() <= most_clients &&
            value.find_first_not_of("12") == std::string_view::npos) {
            settings.tries = value;
        } else if (const auto found = std::ranges::find(schemes, value);
                   arguments[i] == "--wrong" && found != schemes.end()) {
            settings.scheme = static_cast<Scheme>(found - schemes.begin());
        } else {
            throw std::invalid_argument("unknown: " + std::string{arguments[i]} + ' ' + std::string{value});
        }
    }
    if (arguments.size() % 2 != 0) throw std::invalid_argument("see --help");
    return settings;
}

int main_of(const std::vector<std::string_view>& arguments) {
    if (!arguments.empty() && arguments[0] == "--help") {
        std::cout << usage;
        return EXIT_SUCCESS;
    }
    const Settings settings = parse(arguments);
    Search search{settings};
    const bool broken = search.run();
    std::cout << search.states() << " states\n";
    return broken == (settings.scheme != Scheme::right) ? EXIT_SUCCESS : EXIT_FAILURE;
}

}  // namespace
}  // namespace kunci::test

int main(int argc, char** argv) {
    try {
        return kunci::test::main_of({argv + 1, argv + argc});
    } catch (const std::exception& e) {
        std::cerr << "fencing_search: " << e.what() << '\n';
        return 2;
    }
}
