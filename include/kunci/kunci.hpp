#pragma once

/// \mainpage Distributed locks on Redis
///
/// Start with kunci::RedisLock, which connects to one server, and kunci::LockOperations, which takes
/// and releases locks. kunci::Redlock uses several servers.
///
///     kunci::RedisLock locks{"redis://127.0.0.1:6379/0"};
///     if (auto guard = locks.try_lock("daily-job", {.ttl = 30s})) run_job(guard->stop_token());
///
/// The manual begins at examples/guide/README.md, which also defines the terms.
/// An installed kunci has its pages under `share/doc/kunci`.
///
/// ### Which header to include
///
/// | Header       | Include it to                                                                      |
/// |--------------|------------------------------------------------------------------------------------|
/// | locks.hpp    | use a lock client that another file creates: guards, mutexes, options and errors   |
/// | kunci.hpp    | also create a lock client or a fenced store, over any connection                   |
/// | hiredis.hpp  | also create a kunci::HiredisConnection, the connection that comes with kunci       |
/// | asio.hpp     | lock without blocking, on Asio; boost_asio.hpp and boost_redis.hpp are for Boost   |
/// | callback.hpp | lock without blocking, on any other event loop                                     |
/// | admin.hpp    | list and break locks: kunci::LockAdmin                                             |
/// | testing.hpp  | test code that takes locks, with a model Redis and a manual clock (kunci::testing) |
/// | src.hpp      | compile the engine once for a whole program                                        |
///
/// No other header includes these three: batch_mutex.hpp for kunci::BatchMutex, recursive_mutex.hpp for
/// kunci::RecursiveMutex, and run_every.hpp for kunci::run_every().
///
/// ### Macros
///
/// | Macro                 | Meaning                                                                      |
/// |-----------------------|------------------------------------------------------------------------------|
/// | `KUNCI_TLS`           | Define it for all files, and link OpenSSL, to enable `rediss://`.            |
/// | `KUNCI_COMPILED`      | Define it for all files if one file includes src.hpp.                        |
/// | `KUNCI_PREBUILT`      | Define it and `KUNCI_COMPILED` for all files if you link `libkunci.a`.       |
/// | `KUNCI_NO_HIREDIS`    | Define it to leave kunci::HiredisConnection out of src.hpp.                  |
/// | `KUNCI_VERSION_MAJOR` | Defined by kunci, as are `KUNCI_VERSION_MINOR` and `KUNCI_VERSION_PATCH`.    |
///
/// ### Folders
///
/// The headers directly in `kunci/` are public, and so are these folders:
///
/// | Folder        | Contents                                                                     |
/// |---------------|------------------------------------------------------------------------------|
/// | `connection/` | the kunci::Connection concept and its types, for a connection of your own    |
/// | `adapters/`   | the connections that come with kunci                                         |
/// | `testing/`    | the parts of testing.hpp, and the simulation                                 |
///
/// These folders are private, and may change in any version:
///
/// | Folder     | Contents                                                                      |
/// |------------|-------------------------------------------------------------------------------|
/// | `detail/`  | small helpers, and what differs between systems                               |
/// | `impl/`    | the private parts of the public classes                                       |
/// | `engine/`  | the state machines, what runs them, the Lua scripts, and the Redis client     |

/// \file
/// Provides `kunci::DistributedLock`, `kunci::Redlock`, `kunci::make_lock_client()`, `kunci::FencedStore`,
/// `kunci::parse_time()` and all of locks.hpp.

/// \namespace kunci
/// Distributed locks on Redis.

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/distributed_lock.hpp>
#include <kunci/fenced_store.hpp>
#include <kunci/lock_client.hpp>
#include <kunci/locks.hpp>
#include <kunci/parse_time.hpp>
#include <kunci/redlock.hpp>
#endif
