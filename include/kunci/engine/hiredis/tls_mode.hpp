#pragma once

// Whether this file is built with TLS. The build defines KUNCI_TLS where it links OpenSSL. KUNCI_HIREDIS_TLS is its older name.
//
// All files of a program must agree: the same names stand for different code, and the linker would keep one version at random. So
// each side defines the variable below in its own way, as in detail/mode.hpp. GNU's linkers refuse the mixture and print its name.

#include <atomic>
#include <stdexcept>

#if defined(KUNCI_TLS) || defined(KUNCI_HIREDIS_TLS)
#if !__has_include(<openssl/ssl.h>)
#error \
    "kunci: TLS needs OpenSSL: install its headers (Debian and Ubuntu: libssl-dev) and link with -lssl -lcrypto"
#endif
#define KUNCI_DETAIL_HAS_TLS 1
[[gnu::used, gnu::visibility("hidden")]] inline thread_local char kunci_files_with_and_without_tls_are_mixed;
#else
#define KUNCI_DETAIL_HAS_TLS 0
[[gnu::used, gnu::visibility("hidden")]] inline char kunci_files_with_and_without_tls_are_mixed;
#endif

namespace kunci::hiredis_detail {

// lld lets the mixture pass, and so does any linker if one side is a shared library. So each side also leaves a note when it is
// loaded. The notes are weak symbols, which are shared exactly where kunci's inline functions are. A library that hides its symbols
// may therefore still choose for itself.
[[gnu::weak]] std::atomic<bool> has_file_with_tls{false};     // NOLINT(misc-definitions-in-headers)
[[gnu::weak]] std::atomic<bool> has_file_without_tls{false};  // NOLINT(misc-definitions-in-headers)

#if KUNCI_DETAIL_HAS_TLS
[[gnu::visibility("hidden")]] inline const bool noted_file_with_tls = has_file_with_tls.exchange(true);
#else
[[gnu::visibility("hidden")]] inline const bool noted_file_without_tls = has_file_without_tls.exchange(true);
#endif

/// Throws `std::invalid_argument` in a program that has files of both sides.
inline void reject_mixed_tls_modes() {
    if (has_file_with_tls.load() && has_file_without_tls.load()) {
        throw std::invalid_argument(
            "kunci: some files of this program were built with KUNCI_TLS and some without: define it for all "
            "or for none");
    }
}

}  // namespace kunci::hiredis_detail
