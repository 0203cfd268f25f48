#pragma once

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/testing/simulation/as_test.hpp>     // IWYU pragma: export
#include <kunci/testing/simulation/chance.hpp>      // IWYU pragma: export
#include <kunci/testing/simulation/daily_life.hpp>  // IWYU pragma: export
#include <kunci/testing/simulation/failover.hpp>    // IWYU pragma: export
#include <kunci/testing/simulation/rules.hpp>       // IWYU pragma: export
#include <kunci/testing/simulation/shrink.hpp>      // IWYU pragma: export
#include <kunci/testing/simulation/simulation.hpp>  // IWYU pragma: export
#include <kunci/testing/simulation/world.hpp>       // IWYU pragma: export

// Deterministic simulation of the whole library. Includes all of kunci.hpp.
//   Simulation   runs your own code in a simulated world
//   simulate     shows how a lock with your options behaves under faults
//   shrink       reduces a run that breaks a rule to the faults that cause it
#endif
