#pragma once

/// \file
/// Provides a model Redis, a manual clock and fault injection, in kunci::testing.

/// \namespace kunci::testing
/// Tools to test an application that uses kunci, without a Redis server and without waiting.
///
/// Include testing.hpp for `InMemoryServer`, `ManualClock` and `FaultyConnection`. Include
/// `kunci/testing/simulation.hpp` for the simulation.

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/testing/faulty_connection.hpp>
#include <kunci/testing/in_memory_server.hpp>
#include <kunci/testing/manual_clock.hpp>
#endif
