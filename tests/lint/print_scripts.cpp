// Prints the Lua scripts of the library as a server gets them. The headers have most of them only in parts.
#include <kunci/engine/scripts/admin_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>
#include <kunci/testing/script_twins.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <string>
#include <string_view>
#include <system_error>

namespace {

namespace scripts = kunci::detail::scripts;

struct Named {
    std::string_view name;
    const scripts::Script& script;
};

constexpr std::array all{
    Named{"claim", scripts::claim},
    Named{"refresh", scripts::refresh},
    Named{"release", scripts::release},
    Named{"fenced_claim", scripts::fenced_claim},
    Named{"next_number", scripts::next_number},
    Named{"fenced_get", scripts::fenced_get},
    Named{"fenced_set", scripts::fenced_set},
    Named{"queue_up", scripts::queue_up},
    Named{"hand_over", scripts::hand_over},
    Named{"shared_claim", scripts::shared_claim},
    Named{"shared_refresh", scripts::shared_refresh},
    Named{"shared_release", scripts::shared_release},
    Named{"shared_queue_up", scripts::shared_queue_up},
    Named{"holders", scripts::holders},
    Named{"eviction_policy", scripts::eviction_policy},
    Named{"server_info", scripts::server_info},
    Named{"tenure_of_rest", scripts::tenure_of_rest},
    Named{"tenure_of_group", scripts::tenure_of_group},
    Named{"break_string", scripts::break_string},
    Named{"break_group", scripts::break_group},
};
// Those of `LockAdmin` and `HiredisConnection` need a real server, and so have no twins.
constexpr std::size_t scripts_without_twins = 5;
static_assert(all.size() == kunci::testing::detail::script_twins.size() + scripts_without_twins,
              "each script needs a name here");

[[nodiscard]] int write_all(const std::filesystem::path& folder) {
    std::error_code ignored;  // the first file fails then
    std::filesystem::create_directories(folder, ignored);
    for (const Named& each : all) {
        const std::filesystem::path path = folder / (std::string{each.name} + ".lua");
        if (std::ofstream{path} << each.script.text << std::flush) continue;
        std::cerr << "error: cannot write " << path.string() << '\n';
        return 1;
    }
    return 0;
}

}  // namespace

int main(int argc, char** argv) {
    const std::string_view first = argc > 1 ? argv[1] : "";
    if (argc == 3 && first == "--into") return write_all(argv[2]);
    const auto found = std::ranges::find(all, first, &Named::name);
    if (argc == 2 && found != all.end()) return std::cout << found->script.text << std::flush ? 0 : 1;
    std::cerr << "usage: kunci_print_scripts NAME\n       kunci_print_scripts --into FOLDER\nThe names:";
    for (const Named& each : all) std::cerr << ' ' << each.name;
    std::cerr << '\n';
    return 2;
}
