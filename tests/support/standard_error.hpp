#pragma once

// The standard error of the test's own process.

#include "support/temporary_directory.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <fstream>
#include <sstream>
#include <stdexcept>
#include <string>

namespace kunci::test {

/// Makes `fd` the standard error while it lives, and closes `fd`.
class StandardErrorReplaced {
  public:
    explicit StandardErrorReplaced(int fd) {
        if (::dup2(fd, STDERR_FILENO) < 0) throw std::runtime_error("cannot replace the standard error");
        ::close(fd);
    }
    StandardErrorReplaced(const StandardErrorReplaced&) = delete;
    StandardErrorReplaced& operator=(const StandardErrorReplaced&) = delete;
    ~StandardErrorReplaced() {
        ::dup2(saved_, STDERR_FILENO);
        ::close(saved_);
    }

  private:
    const int saved_ = ::fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
};

/// Makes a new file the standard error while it lives.
class CapturedErrors {
  public:
    [[nodiscard]] std::string text() const {
        std::ostringstream all;
        all << std::ifstream{path_}.rdbuf();
        return all.str();
    }
    [[nodiscard]] std::ptrdiff_t lines() const { return std::ranges::count(text(), '\n'); }

  private:
    const TemporaryDirectory folder_;
    const std::string path_ = folder_.file("errors");
    const StandardErrorReplaced replaced_{::open(path_.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)};
};

/// Makes a pipe the standard error while it lives. Writes to it block, as those of a program do.
class ErrorPipe {
  public:
    ErrorPipe() = default;
    ErrorPipe(const ErrorPipe&) = delete;
    ErrorPipe& operator=(const ErrorPipe&) = delete;
    ~ErrorPipe() { close_reader(); }

    static void fill() {
        const int flags = ::fcntl(STDERR_FILENO, F_GETFL);
        ::fcntl(STDERR_FILENO, F_SETFL, flags | O_NONBLOCK);
        const std::string page(4096, 'x');
        while (::write(STDERR_FILENO, page.data(), page.size()) > 0) {
        }
        ::fcntl(STDERR_FILENO, F_SETFL, flags);
    }
    /// Returns all that has been written since the last call.
    [[nodiscard]] std::string read() const {
        ::fcntl(ends_[0], F_SETFL, O_NONBLOCK);
        std::string all;
        std::array<char, 4096> part{};
        for (ssize_t size = 0; (size = ::read(ends_[0], part.data(), part.size())) > 0;)
            all.append(part.data(), static_cast<std::size_t>(size));
        return all;
    }
    void close_reader() {
        if (ends_[0] >= 0) ::close(ends_[0]);
        ends_[0] = -1;
    }

  private:
    [[nodiscard]] static std::array<int, 2> new_pipe() {
        std::array<int, 2> ends{};
        if (::pipe(ends.data()) != 0) throw std::runtime_error("cannot make a pipe");
        return ends;
    }

    std::array<int, 2> ends_ = new_pipe();
    const StandardErrorReplaced replaced_{ends_[1]};
};

}  // namespace kunci::test
