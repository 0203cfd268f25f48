// `kunci status`: prints the holder and the remaining time of each lock.

#include "answers.hpp"
#include "lock_state.hpp"
#include "options.hpp"

#include <algorithm>
#include <iostream>
#include <string>

namespace kunci::command {

int status(const StatusOptions& options) {
    std::string errors;
    const auto locks = read_locks(options.servers, options.keys, errors);
    Json document{{"locks", Json::array()}};
    for (const LockState& lock : locks) {
        if (!options.json) std::cout << describe(lock);
        document["locks"].push_back(json_of(lock));
    }
    if (!errors.empty()) document["error"] = errors;
    if (options.json) print(document);
    return std::ranges::count(locks, State::unknown, &LockState::state) == 0 ? 0 : exit_code::trouble;
}

}  // namespace kunci::command
