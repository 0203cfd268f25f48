#pragma once

#include <kunci/detail/immortal.hpp>
#include <kunci/errc.hpp>
#include <kunci/fencing_token.hpp>

#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci {

/// What became of an operation on one of the several servers of a `Redlock`.
struct NodeOutcome {
    std::string address;    ///< Empty if the connection does not tell.
    std::error_code error;  ///< None if the server did what it was asked; else an `Errc`.
    std::string detail;     ///< The server's or the operating system's words, if any.
};

/// The root of everything that kunci throws about the world; bad arguments throw `std::invalid_argument`.
/// `code()` compares with `Errc`, a group included; `what()` names the key and the reason, never the secret token or a
/// password.
class Error : public std::system_error {
  public:
    using Nodes = std::vector<NodeOutcome>;

    Error(Errc code, const std::string& what, Nodes nodes = {})
        : std::system_error{make_error_code(code), what},
          nodes_{nodes.empty() ? nullptr : std::make_shared<const Nodes>(std::move(nodes))} {}

    /// What each server said, in the order in which they were given to the `Redlock`; empty with a single server.
    [[nodiscard]] const Nodes& nodes() const noexcept { return nodes_ ? *nodes_ : detail::immortal<Nodes>(); }

    /// The code as the enumeration, for a `switch`.
    [[nodiscard]] Errc errc() const noexcept { return static_cast<Errc>(code().value()); }

  private:
    std::shared_ptr<const Nodes> nodes_;  // exceptions are copied without a chance to fail
};

/// Somebody else holds the lock, and the wait, if any, is over. Nothing of this attempt is left on the
/// server.
class LockAcquisitionFailed : public Error {
  public:
    LockAcquisitionFailed(const std::string& what, std::optional<std::chrono::milliseconds> holder_ttl,
                          std::size_t attempts, Nodes nodes = {})
        : Error{Errc::lock_held, what, std::move(nodes)}, holder_ttl_{holder_ttl}, attempts_{attempts} {}

    /// How long the holder's lock would have lived on, unrefreshed, when last asked. Empty where that is not
    /// known: the key has no expiry, or it went away between the two commands.
    [[nodiscard]] std::optional<std::chrono::milliseconds> holder_ttl() const noexcept { return holder_ttl_; }

    /// How many times the lock was asked for, by this thread or by another one that waited with it.
    [[nodiscard]] std::size_t attempts() const noexcept { return attempts_; }

  private:
    std::optional<std::chrono::milliseconds> holder_ttl_;
    std::size_t attempts_;
};

/// The wait was ended through `LockOptions::cancel`; nothing of it is left on the server.
class WaitCancelled : public Error {
  public:
    explicit WaitCancelled(const std::string& what, Nodes nodes = {})
        : Error{Errc::cancelled, what, std::move(nodes)} {}
};

/// The network failed: a code of the group `Errc::unreachable` (nothing was executed) or
/// `Errc::maybe_executed` (unknown).
class ConnectionError : public Error {
  public:
    using Error::Error;
};

/// The server answered with an error: a code of the group `Errc::server_refused`, `not_permitted` or
/// `misconfigured`.
class ServerError : public Error {
  public:
    ServerError(Errc code, const std::string& what, std::string code_word, Nodes nodes = {})
        : Error{code, what, std::move(nodes)}, code_word_{std::move(code_word)} {}

    /// The first word of the server's answer (READONLY, OOM, NOPERM ...); empty where the server said
    /// nothing.
    [[nodiscard]] const std::string& code_word() const noexcept { return code_word_; }

  private:
    std::string code_word_;
};

/// The lock was granted, but so late that nothing of the lease was left.
class LeaseLost : public Error {
  public:
    explicit LeaseLost(const std::string& what, Nodes nodes = {})
        : Error{Errc::lease_lost, what, std::move(nodes)} {}
};

/// A resource has refused a fencing token: a newer one has been there, or it is empty. Nothing was read or written.
class FencedOut : public Error {
  public:
    FencedOut(const std::string& what, FencingToken newest)
        : Error{Errc::fenced_out, what}, newest_{newest} {}

    /// The newest token that the resource has seen. Empty where it was not asked, since the refused one is empty.
    [[nodiscard]] FencingToken newest() const noexcept { return newest_; }

  private:
    FencingToken newest_;
};

}  // namespace kunci
