#pragma once

/// \file
/// Provides everything needed to use a lock client that another file creates. It compiles quickly, and needs
/// no macro and no library.
///
/// | Header                  | Main type               | Purpose                                       |
/// |-------------------------|-------------------------|-----------------------------------------------|
/// | `lock_operations.hpp`   | kunci::LockOperations   | takes, refreshes and releases locks           |
/// | `lock_guard.hpp`        | kunci::LockGuard        | holds a lock for a scope, and reports a loss  |
/// | `multi_lock_guard.hpp`  | kunci::MultiLockGuard   | holds several locks as one                    |
/// | `maybe_guard.hpp`       | kunci::MaybeGuard       | the result of `try_lock()`                    |
/// | `maybe_result.hpp`      | kunci::MaybeResult      | the result of `try_with_lock()`               |
/// | `distributed_mutex.hpp` | kunci::DistributedMutex | one lock as a standard *TimedLockable*        |
/// | `lock_token.hpp`        | kunci::LockToken        | one tenure as a value, for manual locking     |
/// | `lock_options.hpp`      | kunci::LockOptions      | the TTL, waiting and refreshing               |
/// | `lock_label.hpp`        | kunci::LockLabel        | the type of the option `label`                |
/// | `lock_holders.hpp`      | kunci::LockHolders      | who holds a lock, and how many wait           |
/// | `fencing_token.hpp`     | kunci::FencingToken     | lets a resource recognise the newest holder   |
/// | `fencing_gate.hpp`      | kunci::FencingGate      | checks fencing tokens inside this process     |
/// | `error.hpp`             | kunci::Error            | the exceptions, and the codes in kunci::Errc  |
/// | `observer.hpp`          | kunci::Observer         | receives events, for logs and metrics         |
/// | `lock_key.hpp`          | kunci::LockKey          | the key in Redis; also kunci::striped_key()   |

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/distributed_mutex.hpp>
#include <kunci/error.hpp>
#include <kunci/fencing_gate.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_label.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/maybe_guard.hpp>
#include <kunci/maybe_result.hpp>
#include <kunci/multi_lock_guard.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>
#include <kunci/version.hpp>
#endif
