// Errors are made where the locks were made. A plug-in, which has an error category of its own, must still understand them.

#include <kunci/kunci.hpp>

#include "support/built_file.hpp"

#include <dlfcn.h>

#include <cstdio>

namespace {

struct NoServer {
    kunci::Outcome execute(const kunci::Command& /*command*/, kunci::Deadline /*deadline*/) {
        return kunci::Fault::not_sent(kunci::Errc::connection_refused, "there is no server");
    }
};

}  // namespace

int main() {  // NOLINT(bugprone-exception-escape): that fails the test
    void* plugin = ::dlopen(kunci::test::built_file(KUNCI_PLUGIN).c_str(), RTLD_NOW);
    void* function = plugin != nullptr ? ::dlsym(plugin, "understands_errors") : nullptr;
    if (function == nullptr) {
        std::puts(::dlerror());
        return 1;
    }
    kunci::DistributedLock locks{NoServer{}};
    return reinterpret_cast<bool (*)(kunci::LockOperations&)>(function)(locks) ? 0 : 1;
}
