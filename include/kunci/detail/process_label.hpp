#pragma once

#include <kunci/detail/token_kind.hpp>

#include <unistd.h>

#include <array>
#include <string>
#include <string_view>

namespace kunci::detail {

/// Returns "HOST:PID" as a valid label of at most `longest_process_label` bytes.
[[nodiscard]] inline std::string process_label(std::string_view host, ::pid_t process) {
    std::string label{host.substr(0, longest_host_in_label)};
    for (char& each : label) {
        if (is_ascii_control(each)) each = ' ';  // Linux lets a host have any name
    }
    return label.append(":").append(std::to_string(process));
}

/// The default label of a guard, and of `kunci run`.
[[nodiscard]] inline std::string label_of_this_process() {
    std::array<char, 257> host{};  // POSIX allows 255 bytes
    static_cast<void>(::gethostname(host.data(), host.size() - 1));
    return process_label(host.data(), ::getpid());
}

}  // namespace kunci::detail
