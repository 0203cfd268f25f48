#pragma once

#include <kunci/connection/command.hpp>

#include <concepts>

namespace kunci {

/// The command that undoes a command that timed out. See `RecallingConnection`.
///
/// A recall is rarely sent, so its command is built on demand. If there is no memory for it then, it is not
/// sent. A `Recall` only refers to its source, which must outlive the call that the `Recall` is passed to.
class Recall {
  public:
    /// Refers to a command that is already built.
    Recall(const Command& command)  // NOLINT: implicit, a command is a recall that is already built
        : source_{&command},
          make_{[](const void* source) { return Command{*static_cast<const Command*>(source)}; }} {}
    /// Refers to a function object that builds the command. `maker()` must return a `Command`.
    template <std::invocable Maker>
    explicit Recall(Maker& maker)
        : source_{&maker}, make_{[](const void* source) { return (*static_cast<const Maker*>(source))(); }} {}

    /// Builds the command.
    [[nodiscard]] Command command() const { return make_(source_); }

  private:
    const void* source_;
    Command (*make_)(const void* source);
};

}  // namespace kunci
