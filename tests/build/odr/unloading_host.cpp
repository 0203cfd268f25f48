// A plug-in stays loaded for as long as a thread of kunci runs in it, and no longer.
// rdkcentral/rdkservices#4089, gabime/spdlog#469

#include "support/built_file.hpp"

#include <dlfcn.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <thread>

namespace {

/// The `dlclose` in here also unloads a plug-in that was kept for a thread.
bool is_loaded(const std::string& path) {
    void* plugin = ::dlopen(path.c_str(), RTLD_NOW | RTLD_NOLOAD);
    if (plugin != nullptr) ::dlclose(plugin);
    return plugin != nullptr;
}

/// Calls the function `name` of the plug-in. Without a name, its constructor gets the pipe.
const char* load_and_unload(const std::string& path, const char* name, int pipe) {
    // NOLINTNEXTLINE(concurrency-mt-unsafe): no other thread reads the environment
    if (name == nullptr) ::setenv("KUNCI_TEST_PIPE", std::to_string(pipe).c_str(), 1);
    void* plugin = ::dlopen(path.c_str(), RTLD_NOW);
    if (plugin == nullptr) return "it cannot be loaded";
    if (name != nullptr) {
        void* function = ::dlsym(plugin, name);
        if (function == nullptr || !reinterpret_cast<bool (*)(int)>(function)(pipe))
            return "the call has failed";
    }
    ::dlclose(plugin);
    return nullptr;
}

/// Returns what has gone wrong, or null.
const char* unload_after(const char* name) {
    using namespace std::chrono_literals;
    const std::string path = kunci::test::built_file(KUNCI_PLUGIN);
    std::array<int, 2> ends{};
    if (::pipe(ends.data()) != 0) return "no pipe";
    const char* failure = nullptr;
    // The thread that has run the constructor may keep the plug-in loaded too.
    std::thread{[&] { failure = load_and_unload(path, name, ends[0]); }}.join();
    if (failure != nullptr) return failure;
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
    for (const char* name : std::array<const char*, 4>{"leave_a_look_up", "leave_a_look_up_in_the_background",
                                                       "leave_a_thread_that_has_detached_itself", nullptr}) {
        if (const char* failure = unload_after(name)) {
            std::printf("%s: %s\n", name != nullptr ? name : "constructor", failure);
            return 1;
        }
    }
}
