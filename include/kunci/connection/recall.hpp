#pragma once

#include <kunci/connection/command.hpp>

#include <concepts>

namespace kunci {

/// The command that undoes another one which is given up (see RecallingConnection). Hardly any is ever sent, so it is made when it
/// is needed; if there is no memory for it then, it is not sent. Refers to what makes it, which lives until the call ends that it
/// is given to.
class Recall {
  public:
    Recall(const Command& command)  // NOLINT: implicit, it is one that is made already
        : source_{&command}, make_{[](const void* source) {
              return Command{*static_cast<const Command*>(source)};
          }} {}
    /// `maker()` returns it.
    template <std::invocable Maker>
    explicit Recall(Maker& maker)
        : source_{&maker}, make_{[](const void* source) { return (*static_cast<const Maker*>(source))(); }} {}

    [[nodiscard]] Command command() const { return make_(source_); }

    /// Lets a connection declare its third parameter as `const Command& recall`. Without this, such a connection would compile
    /// and never be asked to recall. It costs that connection one more command made for each acquire.
    operator Command() const { return command(); }  // NOLINT: implicit, as said above

  private:
    const void* source_;
    Command (*make_)(const void* source);
};

}  // namespace kunci
