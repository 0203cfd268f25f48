#pragma once

#include <kunci/detail/os/descriptor.hpp>

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cstddef>
#include <memory>
#include <string>
#include <system_error>

namespace kunci::detail::os {

/// Returns all bytes of a file, a pipe or a device, or sets `error`. That is `std::errc::file_too_large` as soon as
/// there are more than `most`. The file may hold a secret, so it is opened close-on-exec. `flags` is passed to open(2).
[[nodiscard]] inline std::string read_file(const std::string& path, std::size_t most, int flags,
                                           std::error_code& error) {
    const auto fail = [&error](int number) {
        error.assign(number, std::generic_category());
        return std::string{};
    };
    error.clear();
    const int file = above_standard_streams(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY | flags));
    if (file < 0) return fail(errno);
    const std::unique_ptr<const int, void (*)(const int*)> closer{
        &file, [](const int* fd) { close_descriptor(*fd); }};
    std::string bytes;
    std::array<char, 4096> buffer;  // NOLINT: filled by read()
    while (bytes.size() <= most) {
        const ssize_t got = ::read(file, buffer.data(), buffer.size());
        if (got == 0) return bytes;
        if (got > 0) {
            bytes.append(buffer.data(), static_cast<std::size_t>(got));
        } else if (errno != EINTR) {
            return fail(errno);
        }
    }
    return fail(EFBIG);
}

}  // namespace kunci::detail::os
