#pragma once

#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/engine/hiredis/tls_files.hpp>
#include <kunci/engine/hiredis/tls_mode.hpp>

#include <stdexcept>
#include <string_view>
#include <utility>

namespace kunci::hiredis_detail {

/// The URL, the options and the TLS files of a connection, read and checked once. A forked child reuses them,
/// because it may have dropped the right to read the key file. Value type.
struct Target {
    /// Throws `std::invalid_argument` if the URL, the options or the files that they name are unusable.
    Target(std::string_view address, HiredisOptions how)
        : url{parse_redis_url(address)}, options{std::move(how)} {
        reject_mixed_tls_modes();
        if (options.credentials && !url.password.empty()) {
            throw std::invalid_argument(
                "kunci: the URL has a password, and the option credentials is set: give only one of them");
        }
        if (url.tls) {
            tls_files = read_tls_files(options);
        } else {
            reject_tls_options(options);
        }
    }

    RedisUrl url;
    HiredisOptions options;
    TlsFiles tls_files;
};

}  // namespace kunci::hiredis_detail
