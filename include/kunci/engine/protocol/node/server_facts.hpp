#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/dialect.hpp>
#include <kunci/engine/protocol/node/script_errors.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/errc.hpp>

#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>

namespace kunci::detail::protocol {

/// What the outcomes of one node show about its server. It uses no clock, thread or socket. Thread-safe.
class ServerFacts {
  public:
    /// Whether scripts must be sent as text, because the server has refused EVALSHA.
    [[nodiscard]] bool needs_text() const noexcept { return needs_text_.load(std::memory_order_relaxed); }
    /// Whether the server has answered EVALSHA with NOSCRIPT, and has not refused it since.
    [[nodiscard]] bool knows_evalsha() const noexcept { return knows_evalsha_; }

    [[nodiscard]] Dialect& dialect() noexcept { return dialect_; }

    [[nodiscard]] static bool is_script(const Command& command) noexcept {
        return is_text(command) || command.body().starts_with("$7\r\nEVALSHA");
    }

    /// False if the command must go through a `Translation`. That holds for every script in text form, because
    /// its reply may be the first to show that scripts are refused.
    /// Flattened, because g++ stops inlining even string comparisons in a unit as large as the engine.
    [[nodiscard, gnu::flatten]] bool is_sent_as_it_is(const Command& command) const noexcept {
        if (needs_text() || dialect_.is_refused(Means::script) || is_text(command)) return false;
        constexpr std::string_view release{scripts::release.by_digest.data(),
                                           scripts::release.by_digest.size()};
        return !command.body().starts_with(release) || !dialect_.deletes_by_command();
    }

    /// Records an outcome. Returns true for the first reply with a new origin: the node may now be another
    /// server, which lacks our locks.
    [[nodiscard]] bool note(const Outcome& outcome) noexcept {
        if (is_error(outcome)) [[unlikely]] {
            note_error(outcome.reply().text());
            return false;
        }
        const std::uint64_t origin = outcome.origin();
        if (origin == origin_.load(std::memory_order_relaxed) || origin == 0) return false;
        const std::uint64_t before = origin_.exchange(origin);
        dialect_.note_origin(origin);
        if (before == 0 || before == origin) return false;
        needs_text_ = false;
        return true;
    }

    /// For a node of a Redlock. Locks are granted without it, so if it is down from the start, even its first reply
    /// counts as that of a new server.
    void note_fault(const Fault& fault) noexcept {
        const bool was_withdrawn = fault.code == Errc::not_sent_in_time || fault.code == Errc::cancelled;
        std::uint64_t none = 0;
        if (!was_withdrawn) origin_.compare_exchange_strong(none, origin_of_outage);
    }

  private:
    static constexpr std::uint64_t origin_of_outage = ~std::uint64_t{0};  // differs from that of any reply

    [[nodiscard]] static bool is_text(const Command& command) noexcept {
        return command.body().starts_with("$4\r\nEVAL");
    }

    /// If EVAL is refused too, the ACL may have changed. EVALSHA then gets another try.
    [[gnu::cold]] void note_error(const std::string& error) noexcept {
        if (refuses_evalsha(error)) {
            needs_text_ = true;
            knows_evalsha_ = false;
        } else if (wants_script_text(error)) {
            knows_evalsha_ = true;
        } else if (error.starts_with("NOPERM ")) {
            needs_text_ = false;
        }
    }

    // Relaxed: the load only skips the exchange for an origin that was stored before. So the first reply
    // with a new origin always reaches the exchange.
    std::atomic<std::uint64_t> origin_{0};
    // Relaxed: an old value costs one refused EVALSHA, or one script sent as text.
    std::atomic<bool> needs_text_{false};
    std::atomic<bool> knows_evalsha_{false};
    Dialect dialect_;
};

}  // namespace kunci::detail::protocol
