#pragma once

#include <kunci/locks.hpp>

bool takes_the_lock(kunci::LockOperations& locks);
