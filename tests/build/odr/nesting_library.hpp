#pragma once

#include <kunci/lock_operations.hpp>

/// Returns true if the calling thread can lock the `RecursiveMutex` "account" without a wait, and then holds it.
[[gnu::visibility("default")]] bool locks_account_again(kunci::LockOperations& locks);
