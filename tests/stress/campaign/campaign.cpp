// Proves mutual exclusion under faults: processes and threads contend for locks while faults are injected; then what
// they have seen, and what the server has recorded, is checked against the rules of a lock. See --help.
#include "checker.hpp"
#include "faults.hpp"
#include "kind_rule.hpp"
#include "service.hpp"
#include "story.hpp"
#include "support/built_file.hpp"
#include "support/number_of.hpp"
#include "support/slack.hpp"
#include "versions.hpp"
#include "worker_arguments.hpp"
#include "world.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <exception>
#include <filesystem>
#include <iostream>
#include <set>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::campaign {
namespace {

constexpr std::string_view usage =
    R"(usage: kunci_campaign [--class NAME]... [--servers N] [--seconds N] [--seed S] [--last-release]
                      [--acknowledged-by N] [--markdown]

Runs a campaign for each class of faults that is named (or for all of them), N seconds each (20), with the
faults that the seed S (1) decides. The locks are on one server, or on N (odd, from 3) of which only a minority is
disturbed at a time. Exits with 1 if a rule of a lock was broken; then it says which, tells all
that client and server have seen of the token in question, and how to run the same campaign again. --markdown
prints a table.

A run that has seen too little to prove anything is followed by one that is twice as long. Every run must keep the
rules. If none has proved anything after four minutes, the campaign fails. If only time limits were broken, and stalls
of the machine can explain that, the exit code is 75. ctest then runs the campaign again.

With --last-release, every second process runs the last release of kunci instead of this tree. That needs the target
kunci_campaign_worker_of_release, built with g++ and without a sanitizer, in a clone that has the history.

The class failover has a master, two replicas and three sentinels. With --acknowledged-by 1, its locks count only
once a replica has them. The class cluster has three masters with a replica each. It runs until each kind of
fault has happened, also if that takes longer than N seconds.

The class neighbours runs a second installation with the same names beside the first. Its members take the addresses
of killed ones for a while. With an odd seed both have sentinels, and with an even seed both are clusters.

In the class unequal, four processes keep the queues from emptying, and seven ask in other ways. Each must be served
within 10 s, and the one on a slow link within 19 s. Only the one with a plain wait can run the release.

The classes kinds and kinds-everything mix writers, readers, semaphores, lock_delay and lock_all on the same keys.
Several servers take no semaphores.
)";

struct Settings {
    std::vector<const FaultClass*> classes;
    std::chrono::seconds time{20};
    std::uint64_t seed = 1;
    std::size_t servers = 1;
    int acknowledged_by = 0;
    bool with_release = false;
    bool markdown = false;
};

/// Why these settings cannot run that class; empty if they can.
std::string_view obstacle_to(const FaultClass& faults, const Settings& settings) {
    const Scale scale = faults.scale_for(settings.seed);
    if (!faults.is_for(settings.servers)) return "needs several servers";
    if (scale.sentinels && settings.servers > 1) return "has one master";
    if (scale.cluster && settings.servers > 1) return "has one cluster";
    if (scale.unequal && settings.servers > 1) return "has one server";
    if (!scale.sentinels && settings.acknowledged_by > 0) return "does not take --acknowledged-by";
    if (settings.with_release && scale.processes == 1) return "has one process, so it cannot mix versions";
    return {};
}

const FaultClass* class_named(std::string_view name) {
    const auto* found = std::ranges::find(fault_classes, name, &FaultClass::name);
    if (found == fault_classes.end()) throw std::invalid_argument("no class of faults: " + std::string{name});
    return found;
}

Settings parse(const std::vector<std::string>& arguments) {
    Settings settings;
    for (std::size_t i = 0; i < arguments.size(); ++i) {
        const auto value = [&]() -> std::string_view {
            if (i + 1 == arguments.size()) throw std::invalid_argument(arguments[i] + " needs a value");
            return arguments[++i];
        };
        if (arguments[i] == "--class") {
            settings.classes.push_back(class_named(value()));
        } else if (arguments[i] == "--seconds") {
            settings.time = std::chrono::seconds{test::number_of(value())};
        } else if (arguments[i] == "--seed") {
            settings.seed = test::number_of(value());
        } else if (arguments[i] == "--servers") {
            settings.servers = test::number_of(value());
        } else if (arguments[i] == "--acknowledged-by") {
            settings.acknowledged_by = static_cast<int>(test::number_of(value()));
        } else if (arguments[i] == "--last-release") {
            settings.with_release = true;
        } else if (arguments[i] == "--markdown") {
            settings.markdown = true;
        } else {
            throw std::invalid_argument("unknown argument: " + arguments[i]);
        }
    }
    if (settings.classes.empty()) {
        for (const auto& each : fault_classes) {
            if (obstacle_to(each, settings).empty()) settings.classes.push_back(&each);
        }
    }
    if (settings.classes.empty()) throw std::invalid_argument("no class of faults takes these settings");
    for (const auto* each : settings.classes) {
        if (const auto obstacle = obstacle_to(*each, settings); !obstacle.empty()) {
            throw std::invalid_argument(std::string{each->name} + ' ' + std::string{obstacle});
        }
    }
    return settings;
}

void print(const Settings& settings, const FaultClass& faults, const History& history, const Log& log,
           std::size_t violations) {
    const std::size_t injected = history.faults.size();
    const auto losses =
        std::ranges::count_if(history.tenures, [](const Tenure& each) { return each.losses > 0; });
    if (settings.markdown) {
        std::cout << "| " << faults.name << " | " << faults.what << " | " << history.tenures.size() << " | "
                  << log.refused << " | " << log.failed << " | " << injected << " | " << losses << " | "
                  << violations << " |\n";
    } else {
        std::cout << faults.name << ": " << history.tenures.size() << " acquired, " << log.refused
                  << " refused, " << log.failed << " failed, " << log.cancelled << " cancelled; " << injected
                  << " faults, " << losses << " losses told, " << history.server.reservations
                  << " hand-offs; " << violations << " violations\n";
    }
}

/// With several servers: tells how often they did not agree at once on a fencing token. Where nothing is disturbed they mostly
/// must, since another round makes an acquire twice as long.
void judge_second_rounds(const Settings& settings, const FaultClass& faults, const History& history,
                         std::vector<Violation>& violations) {
    if (settings.servers == 1) return;
    const auto [acquires, taken] = second_rounds(tokens_of(history));
    const std::string what =
        std::to_string(taken) + " of " + std::to_string(acquires) + " fenced acquires took a second round";
    if (!settings.markdown) std::cout << faults.name << ": " << what << '\n';
    constexpr std::size_t most_percent = 3;
    if (faults.name == "none" && 100 * taken > most_percent * acquires) {
        violations.push_back({"second rounds", what});
    }
}

/// What a run has not put to the test.
using Gaps = std::vector<std::string>;

/// With the release: the run proves nothing about the two versions unless locks went back and forth between them.
void judge_handovers(const Settings& settings, const FaultClass& faults, const Handovers& handovers,
                     Gaps& gaps) {
    const std::string what = "locks went " + std::to_string(handovers.to_release) +
                             " times to the release, and " + std::to_string(handovers.to_tree) +
                             " times back to this tree";
    if (!settings.markdown) std::cout << faults.name << ": " << what << '\n';
    constexpr std::size_t fewest = 5;
    if (std::min(handovers.to_release, handovers.to_tree) < fewest) gaps.push_back(what);
}

/// With sentinels: tells what the failovers have cost. Only contended locks are counted.
void judge_failovers(const Settings& settings, const FaultClass& faults, const History& history,
                     const Checker& checker, Gaps& gaps) {
    if (history.failovers.empty()) gaps.emplace_back("there was no failover");
    if (checker.failover_times().grants_checked == 0)
        gaps.emplace_back("no process had time for a new master");
    if (settings.markdown) return;
    std::size_t contended = 0;
    std::size_t lost = 0;
    for (const Tenure& each : history.tenures) {
        if (each.lock >= first_own_lock) continue;
        ++contended;
        if (checker.lost().lost_by(each) != nullptr) ++lost;
    }
    const auto& overlaps = checker.overlaps();
    std::cout << faults.name << ": " << history.failovers.size() << " failovers lost " << lost << " of "
              << contended << " contended tenures; " << overlaps.size() << " overlaps of at most "
              << in_ms(overlaps.empty() ? 0 : std::ranges::max(overlaps)) << "; told within "
              << in_ms(checker.failover_times().until_told) << ", granted again within "
              << in_ms(checker.failover_times().until_granted) << '\n';
}

/// With a cluster: tells what the faults have cost. The run proves nothing unless they met locks.
void judge_cluster(const Settings& settings, const FaultClass& faults, const History& history,
                   const Checker& checker, Gaps& gaps) {
    if (history.failovers.empty()) gaps.emplace_back("there was no failover");
    if (!faults.scale.neighbours) {  // that class does not move slots in every way
        for (const std::string& each : untested_in_cluster(history, checker.lost())) gaps.push_back(each);
    }
    if (settings.markdown) return;
    const auto is_lost = [&](const Tenure& each) { return checker.lost().lost_by(each) != nullptr; };
    std::cout << faults.name << ": " << history.moves.size() << " moves, "
              << std::ranges::count(history.moves, Move::Kind::atomic, &Move::kind)
              << " of them atomic; longest gap " << in_ms(checker.cluster_times().gap) << "; "
              << history.failovers.size() << " failed masters lost "
              << std::ranges::count_if(history.tenures, is_lost) << " tenures; told within "
              << in_ms(checker.failover_times().until_told) << ", granted again within "
              << in_ms(checker.cluster_times().until_granted) << '\n';
}

/// With neighbours: tells how often an address has changed hands.
void judge_visits(const Settings& settings, const FaultClass& faults, const History& history, Gaps& gaps) {
    for (const std::string& each : untested_by_neighbours(history)) gaps.push_back(each);
    if (settings.markdown) return;
    std::cout << faults.name << ": a foreign " << (history.cluster ? "node" : "sentinel")
              << " took an address " << history.visits.size() << " times; " << history.killed.size()
              << " processes began anew\n";
}

/// With unequal clients: tells how one regular and each guest have fared.
void judge_service(const Settings& settings, const FaultClass& faults, const History& history, Gaps& gaps) {
    for (const std::string& each : untested_in_service(history)) gaps.push_back(each);
    if (settings.markdown) return;
    for (int process = regulars - 1; process < faults.scale.processes; ++process) {
        const Part& part = part_of(process);
        const Service service = service_of(history, process, part.lock);
        std::cout << faults.name << ": " << part.name << ": " << service.turns << " turns, longest wait "
                  << in_ms(service.longest_wait) << '\n';
    }
}

/// With all kinds of lock: tells how often they were shared, and how each kind has fared.
void judge_kinds(const Settings& settings, const FaultClass& faults, const History& history, Gaps& gaps) {
    for (const std::string& each : untested_kinds(history)) gaps.push_back(each);
    if (settings.markdown) return;
    const Company company = company_in(history);
    std::cout << faults.name << ": " << company.joined << " joined a holder of another process, "
              << company.filled << " took the last place, " << company.under_other_limit
              << " met a lower limit than their own\n";
    for (const Kind kind : kinds_on(history.servers)) {
        const Service service = service_of(history, kind);
        std::cout << faults.name << ": " << name_of(kind) << ": " << service.turns << " turns, longest wait "
                  << in_ms(service.longest_wait) << '\n';
    }
}

/// How much later than it was sent a command may be executed. A master hangs for as long as its failover takes.
Duration longest_stall_in(const History& history) {
    Duration longest = longest_stall;
    if (history.failovers.empty()) return longest;
    for (const Injected& each : history.faults) longest = std::max(longest, Duration{each.to - each.from});
    return longest;
}

/// Which processes ran the release, so that the reader knows whose fault a violation is.
void print_released(const std::set<int>& processes) {
    if (processes.empty()) return;
    std::cout << "  processes of the release:";
    for (const int each : processes) std::cout << ' ' << each;
    std::cout << '\n';
}

/// What is told of so many tokens whose rules were broken.
constexpr std::size_t most_stories = 3;

void print(const std::vector<Violation>& violations, const History& history) {
    constexpr std::size_t most = 20;
    const Tokens tokens = tokens_of(history);
    std::set<std::string> told;
    for (const Violation& each : std::span{violations}.first(std::min(most, violations.size()))) {
        std::cout << "  " << each.rule << ": " << each.what << '\n';
        if (each.token.empty() || told.size() == most_stories || !told.insert(each.token).second) continue;
        std::cout << Story{history, tokens}.of(each.token);
    }
    if (violations.size() > most) std::cout << "  and " << violations.size() - most << " more\n";
}

constexpr Duration loss_delay = std::chrono::milliseconds{20};

Checker checker_of(const History& history, const Tokens& tokens) {
    return Checker{history, tokens, (loss_delay + test::slack).time().count()};
}

/// Whether the rules are kept if their time limits leave out the stalls of the machine, and the time for which its
/// threads have waited for a processor. Neither moves a rule of exclusion or fencing.
bool is_sound_but_for_stalls(History history, const std::vector<Overload>& overloads, TimePoint begun) {
    history.overloads = overloads;
    const auto instant = [](TimePoint at) { return at.time_since_epoch().count(); };
    for (const auto& each : test::stall_meter.stalls()) {
        history.pauses.push_back({every_process, instant(each.from), instant(each.to)});
    }
    history.longest_stall += test::stall_meter.longest_since(begun).count();
    const Tokens tokens = tokens_of(history);
    return checker_of(history, tokens).check().empty();
}

/// The command that runs this campaign.
std::string command_of(const Settings& settings, const FaultClass& faults) {
    return "kunci_campaign --class " + std::string{faults.name} + " --servers " +
           std::to_string(settings.servers) + " --seconds " + std::to_string(settings.time.count()) +
           " --seed " + std::to_string(settings.seed) +
           (settings.acknowledged_by > 0 ? " --acknowledged-by " + std::to_string(settings.acknowledged_by)
                                         : "") +
           (settings.with_release ? " --last-release" : "");
}

std::string worker_of_release() {
    std::string program = test::built_file("kunci_campaign_worker_of_release");
    if (std::filesystem::exists(program)) return program;
    throw std::invalid_argument(
        "no worker of the release is built. A tarball or a shallow clone lacks its sources; see --help");
}

/// From the best to the worst.
enum class Verdict { proved, late_after_stall, unproved, broken };

Verdict run(const Settings& settings, const FaultClass& faults, const std::string& program) {
    Scale scale = faults.scale_for(settings.seed);
    scale.servers = settings.servers;
    scale.acknowledged_by = settings.acknowledged_by;
    const TimePoint begun = SteadyClock::now();
    World world{{program, settings.with_release ? worker_of_release() : ""}, scale, settings.seed};
    auto injected = disturb(world, faults, settings.time, settings.seed);
    world.settle();
    History history = world.history();
    const std::vector<Overload> overloads = std::exchange(history.overloads, {});
    history.faults = std::move(injected);
    history.replies_lost = faults.replies_lost;
    history.longest_stall = (longest_stall_in(history) + test::slack).time().count();
    const Tokens tokens = tokens_of(history);
    Checker checker = checker_of(history, tokens);
    auto violations = checker.check();
    const std::size_t due_to_stalls =
        !violations.empty() && is_sound_but_for_stalls(history, overloads, begun) ? violations.size() : 0;
    judge_second_rounds(settings, faults, history, violations);
    Gaps gaps;
    if (history.tenures.size() < 20) gaps.emplace_back("hardly a lock was acquired");
    if (faults.kinds != no_kind && history.faults.empty()) gaps.emplace_back("no fault was injected");
    if (faults.name == "waiters" && history.server.reservations < history.tenures.size() / 4) {
        gaps.emplace_back("hardly a lock was handed to a waiter");
    }
    if (scale.sentinels) judge_failovers(settings, faults, history, checker, gaps);
    if (scale.cluster) judge_cluster(settings, faults, history, checker, gaps);
    if (scale.neighbours) judge_visits(settings, faults, history, gaps);
    if (scale.unequal) judge_service(settings, faults, history, gaps);
    if (scale.mixes_kinds) judge_kinds(settings, faults, history, gaps);
    if (settings.with_release) {
        judge_handovers(settings, faults, handovers_of(history.tenures, world.released()), gaps);
    }
    print(settings, faults, history, world.log(), violations.size());
    print(violations, history);
    if (!violations.empty()) {
        print_released(world.released());
        std::cout << "  again: " << command_of(settings, faults) << '\n';
        if (violations.size() > due_to_stalls) return Verdict::broken;
        std::cout << "  Stalls of the machine can explain each of these.\n";
        test::note_repetition(command_of(settings, faults), violations.front().rule + " [after a stall]");
        return Verdict::late_after_stall;
    }
    for (const std::string& each : gaps) std::cerr << faults.name << ": nothing is proved: " << each << '\n';
    return gaps.empty() ? Verdict::proved : Verdict::unproved;
}

/// Runs until the rules were put to the test. A slow machine needs longer for that.
Verdict prove(Settings settings, const FaultClass& faults, const std::string& program) {
    const TimePoint last_start = SteadyClock::now() + std::chrono::minutes{4};
    Verdict verdict = run(settings, faults, program);
    while (verdict == Verdict::unproved && SteadyClock::now() < last_start) {
        test::note_repetition(command_of(settings, faults), "too short to prove anything");
        settings.time = std::max(2 * settings.time, std::chrono::seconds{1});
        verdict = run(settings, faults, program);
    }
    return verdict;
}

int main_of(std::vector<std::string> arguments) {
    const std::string program = std::filesystem::read_symlink("/proc/self/exe");
    if (!arguments.empty() && arguments[0] == "--worker") {
        work({arguments.begin() + 1, arguments.end()});
        return EXIT_SUCCESS;
    }
    if (!arguments.empty() && arguments[0] == "--help") {
        std::cout << usage;
        for (const auto& each : fault_classes) std::cout << "  " << each.name << ": " << each.what << '\n';
        return EXIT_SUCCESS;
    }
    const Settings settings = parse(arguments);
    if (settings.markdown) {
        std::cout << "| class | faults | acquired | refused | failed | faults injected | losses told | "
                     "violations |\n"
                     "|---|---|---|---|---|---|---|---|\n";
    }
    Verdict worst = Verdict::proved;
    for (const auto* faults : settings.classes) worst = std::max(worst, prove(settings, *faults, program));
    if (worst == Verdict::late_after_stall) return test::failed_after_stall;
    return worst == Verdict::proved ? EXIT_SUCCESS : EXIT_FAILURE;
}

}  // namespace
}  // namespace kunci::campaign

int main(int argc, char** argv) {
    try {
        return kunci::campaign::main_of({argv + 1, argv + argc});
    } catch (const std::exception& e) {
        std::cerr << "kunci_campaign: " << e.what() << '\n';
        return 2;
    }
}
