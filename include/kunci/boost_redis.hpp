#pragma once

/// \file
/// `kunci::BoostRedisConnection`, for Boost 1.90 or newer. It also includes boost_asio.hpp.
///
/// Boost.Redis needs OpenSSL, and one file of the program must include `<boost/redis/src.hpp>`.

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
#include <kunci/adapters/boost_redis/connection.hpp>

#if BOOST_VERSION >= 109000  // otherwise the header above has given the only error
#include <kunci/boost_asio.hpp>
#endif

#endif  // KUNCI_CAN_COMPILE
