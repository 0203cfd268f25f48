#pragma once

#include <kunci/errc.hpp>

#include <exception>
#include <string>
#include <system_error>
#include <utility>

namespace kunci {

/// The first argument of a callback of `CallbackLockClient`: what a blocking call would have thrown, or nothing.
class CallbackError {
  public:
    /// Stands for a success.
    CallbackError() = default;
    /// Stands for a failure. `exception` is a `std::exception`.
    CallbackError(std::error_code code, std::exception_ptr exception)
        : code_{code}, exception_{std::move(exception)} {}

    /// Returns true after a failure.
    [[nodiscard]] explicit operator bool() const noexcept { return static_cast<bool>(code_); }

    /// Returns an `Errc`, or `std::errc::invalid_argument` for an invalid key or option. Empty after a success.
    [[nodiscard]] std::error_code code() const noexcept { return code_; }

    /// Compares `code()` with a code or a group of codes.
    [[nodiscard]] bool operator==(Errc other) const noexcept { return code_ == other; }
    /// Compares `code()` with a code of the standard library.
    [[nodiscard]] bool operator==(std::errc other) const noexcept { return code_ == other; }

    /// Returns the `what()` of the exception, which has the key and the server's words. Empty after a success.
    [[nodiscard]] std::string message() const {
        try {
            rethrow();
        } catch (const std::exception& error) {
            return error.what();
        }
        return {};
    }

    /// Returns the exception: an `Error`, or a `std::invalid_argument`. Null after a success.
    [[nodiscard]] const std::exception_ptr& exception() const noexcept { return exception_; }

    /// Throws the exception. Does nothing after a success.
    void rethrow() const {
        if (exception_) std::rethrow_exception(exception_);
    }

  private:
    std::error_code code_;
    std::exception_ptr exception_;
};

}  // namespace kunci
