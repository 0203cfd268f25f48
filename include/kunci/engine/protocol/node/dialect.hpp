#pragma once

#include <atomic>
#include <cstdint>

namespace kunci::detail::protocol {

/// The commands with which a server can change a key only if it holds a token.
enum class Means : std::uint8_t {
    script,    ///< EVAL.
    delex,     ///< DELEX IFEQ: Redis 8.4.
    delifeq,   ///< Valkey 9.
    cad,       ///< Kvrocks.
    set_ifeq,  ///< SET IFEQ: Valkey 8.1, Redis 8.4.
    cas,       ///< Kvrocks.
};

/// Which `Means` have worked and which were refused, in the current session with one node. Version numbers would
/// not tell: forks have their own, and an ACL may forbid any command. Thread-safe.
///
/// Threads may overwrite each other's news. That costs a command that is refused once more.
class Dialect {
  public:
    [[nodiscard]] bool is_refused(Means means) const noexcept { return (load() & refused(means)) != 0; }
    [[nodiscard]] bool has_worked(Means means) const noexcept { return (load() & worked(means)) != 0; }

    /// Whether a release should try the server's own commands before the script. They are faster.
    [[nodiscard]] bool deletes_by_command() const noexcept {
        const std::uint64_t all = refused(Means::delex) | refused(Means::delifeq) | refused(Means::cad);
        return !prefers_scripts_.load(std::memory_order_relaxed) && (load() & all) != all;
    }
    /// From now on, other commands are tried only if scripts are refused. This outlasts the session.
    void prefer_scripts() noexcept { prefers_scripts_ = true; }

    /// `origin`: see `Outcome::origin`.
    void note(Means means, bool has_worked, std::uint64_t origin) noexcept {
        const std::uint64_t others = known_in(origin) & ~(refused(means) | worked(means));
        store(others | (has_worked ? worked(means) : refused(means)));
    }
    void note_origin(std::uint64_t origin) noexcept { store(known_in(origin)); }
    void forget() noexcept { store(0); }

  private:
    static constexpr unsigned origin_shift = 16;

    [[nodiscard]] static constexpr std::uint64_t refused(Means means) noexcept {
        return std::uint64_t{1} << static_cast<unsigned>(means);
    }
    [[nodiscard]] static constexpr std::uint64_t worked(Means means) noexcept { return refused(means) << 8U; }

    [[nodiscard]] std::uint64_t known_in(std::uint64_t origin) const noexcept {
        const std::uint64_t known = load();
        const bool is_same = (known ^ origin << origin_shift) >> origin_shift == 0;
        return is_same || origin == 0 ? known : origin << origin_shift;
    }
    [[nodiscard]] std::uint64_t load() const noexcept { return bits_.load(std::memory_order_relaxed); }
    void store(std::uint64_t bits) noexcept {
        if (bits != load()) bits_.store(bits, std::memory_order_relaxed);
    }

    // Relaxed: each word is complete in itself. An old value picks another command, and all of them check
    // the token.
    std::atomic<std::uint64_t> bits_{0};  // the origin, then a byte for "worked", then one for "refused"
    std::atomic<bool> prefers_scripts_{false};
};

}  // namespace kunci::detail::protocol
