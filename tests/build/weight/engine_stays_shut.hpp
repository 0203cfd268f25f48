#pragma once

// Included before a file that makes no locks. The file no longer compiles if something instantiates the engine, since these
// classes are never completed.

#include <kunci/kunci.hpp>

namespace kunci::detail::threads {

template <>
class FencedClient<void>;
template <>
class LockEngine<void>;
template <>
class ThreadKeeper<void>;

}  // namespace kunci::detail::threads

template <>
class kunci::detail::tasks::ManyNodes<void>;
