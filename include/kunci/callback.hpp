#pragma once

/// \file
/// Provides `kunci::CallbackLockClient`: locks without blocking, for any event loop and any coroutine. It needs the
/// headers of standalone Asio from version 1.22, but the program uses none of Asio itself. It also includes kunci.hpp.

#include <kunci/detail/standard.hpp>

#ifdef KUNCI_CAN_COMPILE
// Qt defines this name as a macro, and Asio has functions of that name.
#pragma push_macro("emit")
#undef emit
#include <kunci/adapters/callback/client.hpp>
#include <kunci/kunci.hpp>
#pragma pop_macro("emit")
#endif
