#pragma once

// kunci: distributed locks on Redis. Start here.
//
// What a file includes:
//   locks.hpp      to use locks that it is given: LockOperations, LockGuard, DistributedMutex, options, errors
//   kunci.hpp      that, and to make locks over any connection: DistributedLock, Redlock, FencedStore, ClientOptions
//   hiredis.hpp    that, and HiredisConnection
//   testing.hpp    a model Redis and a clock to move, to test code that locks
//   src.hpp        to compile the engine once for a whole program
//
// The headers beside this one are for users, and so are those in these folders:
//   connection/    Command, Reply, Outcome and the Connection concept, for a connection of your own
//   adapters/      the connections that come with kunci
//   testing/       the parts of testing.hpp, and the simulation
//
// These folders are private, and may change with any version:
//   detail/            helpers; engine.hpp is the seam that locks.hpp calls through, factory.hpp makes what is behind it
//   scripts/           the Lua texts, which the engine sends and the model Redis knows
//   engine/driver/     threads and blocking calls, which run the state machines
//   engine/protocol/   the state machines: no I/O, no clock, no thread
//   engine/hiredis/    the Redis client behind HiredisConnection

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_HAS_CXX20
#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/distributed_lock.hpp>
#include <kunci/fenced_store.hpp>
#include <kunci/locks.hpp>
#include <kunci/redlock.hpp>
#endif
