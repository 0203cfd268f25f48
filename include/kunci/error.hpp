#pragma once

#include <kunci/detail/immortal.hpp>
#include <kunci/errc.hpp>
#include <kunci/fencing_token.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci {

namespace detail {

/// For a server's sentence that more words follow.
[[nodiscard]] inline std::string without_full_stop(std::string text) {
    if (text.ends_with('.')) text.pop_back();
    return text;
}

}  // namespace detail

/// The result of an operation on one server of a `Redlock`.
struct NodeOutcome {
    std::string address;    ///< The server's address. Empty if the connection does not provide one.
    std::error_code error;  ///< An `Errc`, or no error if the server carried out the request.
    std::string detail;     ///< The message of the server or the operating system, if any.
};

/// The base class of kunci's exceptions. Invalid arguments throw `std::invalid_argument` instead.
///
/// `code()` can be compared with an `Errc`, including a group. `what()` names the key and the reason. It
/// never contains the secret token or a password.
class Error : public std::system_error {
  public:
    /// One result for each server of a `Redlock`.
    using Nodes = std::vector<NodeOutcome>;

    /// Creates an error with the message `what`. If `code` tells whether a command was executed, that is appended.
    Error(Errc code, const std::string& what, Nodes nodes = {})
        : std::system_error{make_error_code(code)},
          nodes_{nodes.empty() ? nullptr : std::make_shared<const Nodes>(std::move(nodes))} {
        // `std::system_error` would append the whole message of the code, and so give the reason twice.
        std::string text =
            what.empty() ? std::string{detail::cause_of(code)} : detail::without_full_stop(what);
        std::runtime_error::operator=(std::runtime_error{text.append(detail::effect_of(code))});
    }

    /// Returns the result of each server, in the order given to the `Redlock`. Empty for a single server.
    [[nodiscard]] const Nodes& nodes() const noexcept { return nodes_ ? *nodes_ : detail::immortal<Nodes>(); }

    /// Returns `code()` as an `Errc`, for use in a `switch`.
    [[nodiscard]] Errc errc() const noexcept { return static_cast<Errc>(code().value()); }

  private:
    std::shared_ptr<const Nodes> nodes_;  // shared, because copying an exception must not throw
};

/// Thrown when the lock is still held by another holder at the end of the wait. The code is
/// `Errc::lock_held`. The attempt leaves nothing behind on the server.
class LockAcquisitionFailed : public Error {
  public:
    /// Creates an error with the code `Errc::lock_held`.
    LockAcquisitionFailed(const std::string& what, std::optional<std::chrono::milliseconds> holder_ttl,
                          std::size_t attempts, Nodes nodes = {})
        : Error{Errc::lock_held, what, std::move(nodes)}, holder_ttl_{holder_ttl}, attempts_{attempts} {}

    /// Returns the remaining TTL of the holder's key at the last check. The holder may still refresh it.
    /// Empty if it is unknown, for example because the key has no expiry or vanished before its TTL was read.
    [[nodiscard]] std::optional<std::chrono::milliseconds> holder_ttl() const noexcept { return holder_ttl_; }

    /// Returns the number of attempts to acquire the lock. This includes the attempts of other threads that
    /// waited together with this one.
    [[nodiscard]] std::size_t attempts() const noexcept { return attempts_; }

  private:
    std::optional<std::chrono::milliseconds> holder_ttl_;
    std::size_t attempts_;
};

/// Thrown when a wait is cancelled through `LockOptions::cancel`. The wait leaves nothing behind on the
/// server.
class WaitCancelled : public Error {
  public:
    /// Creates an error with the code `Errc::cancelled`.
    explicit WaitCancelled(const std::string& what, Nodes nodes = {})
        : Error{Errc::cancelled, what, std::move(nodes)} {}
};

/// Thrown when the network fails. The code is in the group `Errc::unreachable` if nothing was executed, and
/// in the group `Errc::maybe_executed` if that is unknown.
class ConnectionError : public Error {
  public:
    using Error::Error;
};

/// Thrown when the server rejects a command or the connection. The code is in the group
/// `Errc::server_refused`, `Errc::not_permitted` or `Errc::misconfigured`.
class ServerError : public Error {
  public:
    /// Creates an error for a reply that begins with `code_word`.
    ServerError(Errc code, const std::string& what, std::string code_word, Nodes nodes = {})
        : Error{code, what, std::move(nodes)}, code_word_{std::move(code_word)} {}

    /// Returns the first word of the server's error, such as READONLY or OOM. Empty if the server sent none.
    [[nodiscard]] const std::string& code_word() const noexcept { return code_word_; }

  private:
    std::string code_word_;
};

/// Thrown when `with_lock()` has lost its lock, or when a lock was granted so late that its lease had expired.
class LeaseLost : public Error {
  public:
    /// Creates an error with the code `Errc::lease_lost`.
    explicit LeaseLost(const std::string& what, Nodes nodes = {})
        : Error{Errc::lease_lost, what, std::move(nodes)} {}
};

/// Thrown when a resource rejects a fencing token. The resource has seen a newer token, or the token is
/// empty. Nothing was read or written.
class FencedOut : public Error {
  public:
    /// Creates an error with the code `Errc::fenced_out`.
    FencedOut(const std::string& what, FencingToken newest)
        : Error{Errc::fenced_out, what}, newest_{newest} {}

    /// Returns the newest token that the resource has seen. Empty if the rejected token was empty, because
    /// the resource is not contacted in that case.
    [[nodiscard]] FencingToken newest() const noexcept { return newest_; }

  private:
    FencingToken newest_;
};

}  // namespace kunci
