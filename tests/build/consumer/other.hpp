#pragma once

#include <kunci/locks.hpp>

bool takes_the_lock(kunci::LockOperations& locks);
bool uses_the_optional_headers(kunci::LockOperations& locks);
