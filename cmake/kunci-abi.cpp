// Defines the one symbol of kunci/detail/abi_check.hpp that fits this libkunci.a. It has an object file of its own, so
// that a shared library which only uses locks does not get a copy of the engine with it.
#include <kunci/detail/abi_check.hpp>

extern "C" void KUNCI_ABI_SYMBOL() noexcept {}
