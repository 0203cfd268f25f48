#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/scripts/fencing_scripts.hpp>
#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/scripts/queue_scripts.hpp>

#include <cstddef>

namespace kunci::protocol {

/// If `command` calls a lock script with EVALSHA, returns the same call with EVAL. Returns any other command
/// unchanged.
[[nodiscard]] inline Command with_script_text(const Command& command) {
    if (command.name() != "EVALSHA") return command;
    const auto arguments = command.arguments();
    for (const scripts::Script* script :
         {&scripts::claim, &scripts::refresh, &scripts::release, &scripts::fenced_claim,
          &scripts::next_number, &scripts::queue_up, &scripts::hand_over}) {
        if (arguments[1] != script->sha1) continue;
        Command by_text{"EVAL"};
        by_text.add(script->text).add(arguments[2]);
        by_text.set_grant_test(command.grant_test()).add_key(arguments[3]);
        for (std::size_t i = 4; i < command.size(); ++i) by_text.add(arguments[i]);
        if (command.is_urgent()) by_text.make_urgent();
        if (command.needs_script()) by_text.insist_on_script();
        return by_text;
    }
    return command;
}

}  // namespace kunci::protocol
