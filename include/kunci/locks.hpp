#pragma once

// For files that use locks which they are given. It is quick to compile, and needs no macro and no library.
//
//   lock_operations.hpp    LockOperations: lock, acquire, release, refresh. DistributedLock and Redlock derive from it
//   lock_guard.hpp         LockGuard: holds a lock for a scope, keeps it alive, tells when it is lost
//   distributed_mutex.hpp  DistributedMutex: one lock as a standard TimedLockable
//   lock_token.hpp         LockToken: one tenure as a value, for locking by hand
//   lock_options.hpp       LockOptions: ttl, waiting, refreshing
//   fencing_token.hpp      FencingToken: the number of a tenure, by which a resource knows the newest holder
//   fencing_gate.hpp       FencingGate: that check inside this process
//   error.hpp              Errc and the exceptions
//   observer.hpp           Observer: what happens to the locks, for logs
//   lock_key.hpp           LockKey, striped_key

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_HAS_CXX20
#include <kunci/distributed_mutex.hpp>
#include <kunci/error.hpp>
#include <kunci/fencing_gate.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>
#include <kunci/version.hpp>
#endif
