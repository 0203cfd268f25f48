#pragma once

/// \file
/// Compiles kunci's engine once for a whole program. Include it in exactly one file, and define
/// `KUNCI_COMPILED` for all files. The CMake target `kunci::compiled` does both.
///
/// Only that one file then needs the headers of hiredis, and only that file reads these macros:
/// - `KUNCI_TLS` enables `rediss://`. The program must link OpenSSL.
/// - `KUNCI_NO_HIREDIS` leaves `kunci::HiredisConnection` out, for a program with a connection of its own.

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE

#ifndef KUNCI_COMPILED
#error "kunci: <kunci/src.hpp> needs -DKUNCI_COMPILED, for every file of the program"
#endif

#include <kunci/engine/async_definitions.hpp>
#include <kunci/engine/definitions.hpp>

#ifndef KUNCI_NO_HIREDIS
#include <kunci/adapters/hiredis/definitions.hpp>
#endif

#include <memory>

namespace kunci::detail {

template std::shared_ptr<Engine> make_engine<>(std::unique_ptr<Transport>, Clock&, ClientOptions&&);
template std::unique_ptr<Transport> make_quorum<>(std::unique_ptr<Transport>, Clock&);
template std::unique_ptr<Store> make_store<>(std::unique_ptr<Transport>, Clock&, TimeSpan);
template std::unique_ptr<AsyncEngine> make_async_engine<>(AsyncNodes&, bool, const Clock&, ClientOptions&&);

}  // namespace kunci::detail

#endif  // KUNCI_CAN_COMPILE
