#pragma once

#include <fcntl.h>
#include <spawn.h>
#include <sys/types.h>
#include <unistd.h>

#include <optional>
#include <string>
#include <vector>

namespace kunci::command {

struct SpawnOptions {
    std::optional<int> input = std::nullopt;  ///< The descriptor for its stdin, in place of /dev/null.
    const posix_spawnattr_t* attributes = nullptr;
    char* const* environment = environ;
};

/// Starts a program that is not the job, and returns its process, or 0 if that fails. It gets none of our standard
/// streams: they are the job's, and their readers wait for the end. `words` begins with the name that it sees.
[[nodiscard]] inline pid_t spawn_silently(const std::string& program, std::vector<std::string> words,
                                          const SpawnOptions& options = {}) {
    std::vector<char*> arguments;
    for (std::string& each : words) arguments.push_back(each.data());
    arguments.push_back(nullptr);
    posix_spawn_file_actions_t streams{};
    if (::posix_spawn_file_actions_init(&streams) != 0) return 0;
    if (options.input) {
        ::posix_spawn_file_actions_adddup2(&streams, *options.input, STDIN_FILENO);
    } else {
        ::posix_spawn_file_actions_addopen(&streams, STDIN_FILENO, "/dev/null", O_RDWR, 0);
    }
    for (const int stream : {STDOUT_FILENO, STDERR_FILENO})
        ::posix_spawn_file_actions_addopen(&streams, stream, "/dev/null", O_RDWR, 0);
    pid_t process = 0;
    const int error = ::posix_spawnp(&process, program.c_str(), &streams, options.attributes,
                                     arguments.data(), options.environment);
    ::posix_spawn_file_actions_destroy(&streams);
    return error == 0 ? process : 0;
}

}  // namespace kunci::command
