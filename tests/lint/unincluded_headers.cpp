// For clang-tidy: the headers that no example includes on Linux, and those that only a compiler flag includes.
#include <kunci/detail/abi_check.hpp>
#include <kunci/detail/os/sleepers.hpp>
#include <kunci/driver/submitting.hpp>

#include "stress/mutants/mutant.hpp"
