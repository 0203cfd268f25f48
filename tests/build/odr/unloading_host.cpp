// A plug-in stays loaded for as long as a thread of kunci runs in it, and no longer.
// rdkcentral/rdkservices#4089, gabime/spdlog#469

#include "support/built_file.hpp"

#include <dlfcn.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstdio>
#include <string>
#include <thread>

namespace {

/// The `dlclose` in here also unloads a plug-in that was kept for a thread.
bool is_loaded(const std::string& path) {
    void* plugin = ::dlopen(path.c_str(), RTLD_NOW | RTLD_NOLOAD);
    if (plugin != nullptr) ::dlclose(plugin);
    return plugin != nullptr;
}

/// Returns what has gone wrong, or null.
const char* unload_after(const char* name) {
    using namespace std::chrono_literals;
    const std::string path = kunci::test::built_file(KUNCI_PLUGIN);
    void* plugin = ::dlopen(path.c_str(), RTLD_NOW);
    void* function = plugin != nullptr ? ::dlsym(plugin, name) : nullptr;
    if (function == nullptr) return ::dlerror();
    std::array<int, 2> ends{};
    if (::pipe(ends.data()) != 0) return "no pipe";
    if (!reinterpret_cast<bool (*)(int)>(function)(ends[0])) return "the call has failed";
    ::dlclose(plugin);
    if (!is_loaded(path)) return "unloaded while its thread runs";
    ::close(ends[1]);
    for (const auto end = std::chrono::steady_clock::now() + 30s; is_loaded(path);) {
        if (std::chrono::steady_clock::now() > end) return "never unloaded";
        std::this_thread::sleep_for(1ms);
    }
    return nullptr;
}

}  // namespace

int main() {  // NOLINT(bugprone-exception-escape): that fails the test
    for (const char* name : {"leave_a_look_up", "leave_a_thread_that_has_detached_itself"}) {
        if (const char* failure = unload_after(name)) {
            std::printf("%s: %s\n", name, failure);
            return 1;
        }
    }
}
