#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace kunci::test {

/// The absolute path of another file of this build. `relative` is a macro that CMake's `kunci_needs` defines.
[[nodiscard]] inline std::string built_file(std::string_view relative) {
    return (std::filesystem::read_symlink("/proc/self/exe").parent_path() / relative).lexically_normal();
}

}  // namespace kunci::test
