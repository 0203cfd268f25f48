// `LockAdmin`, as a source of libkunci.a. It has an object file of its own, so only a program that uses it gets it.
#include <kunci/adapters/admin/definitions.hpp>
