// The engine of the locks, as a source of kunci::compiled. That target defines KUNCI_NO_HIREDIS, and compiles the Redis
// client in kunci-hiredis.cpp. Without the macro, this file has both.
#include <kunci/src.hpp>
