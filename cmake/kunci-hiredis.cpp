// The Redis client, as a source of kunci::compiled: what KUNCI_NO_HIREDIS leaves out of kunci.cpp.
#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/adapters/hiredis/definitions.hpp>
#endif
