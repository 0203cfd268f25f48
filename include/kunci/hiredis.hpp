#pragma once

/// \file
/// Provides `kunci::HiredisConnection` and all of kunci.hpp. Include it in the file that connects, and link
/// the CMake target `kunci::hiredis` or `kunci::compiled`.

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/adapters/hiredis/clients.hpp>
#include <kunci/adapters/hiredis/connection.hpp>
#include <kunci/adapters/hiredis/connections.hpp>
#include <kunci/hiredis_options.hpp>
#include <kunci/kunci.hpp>
#include <kunci/url/redis_url.hpp>
#include <kunci/url/url_list.hpp>
#endif
