#pragma once

/// \file
/// Provides `kunci::HiredisConnection` and all of kunci.hpp. Include it in the file that connects, and link
/// the CMake target `kunci::hiredis` or `kunci::compiled`.

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/adapters/hiredis/clients.hpp>
#include <kunci/adapters/hiredis/connection.hpp>
#include <kunci/adapters/hiredis/connections.hpp>
#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/adapters/hiredis/url_list.hpp>
#include <kunci/kunci.hpp>
#endif
