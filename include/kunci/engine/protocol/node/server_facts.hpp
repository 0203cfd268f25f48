#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/protocol/node/script_errors.hpp>

#include <atomic>
#include <cstdint>
#include <string>

namespace kunci::protocol {

/// What the outcomes of one node show about its server. It uses no clock, thread or socket. Thread-safe.
class ServerFacts {
  public:
    /// Whether scripts must be sent as text, because the server has refused EVALSHA.
    [[nodiscard]] bool needs_text() const noexcept { return needs_text_.load(std::memory_order_relaxed); }

    /// Records an outcome. Returns true for the first reply with a new origin: the node may now be another
    /// server, which lacks our locks.
    [[nodiscard]] bool note(const Outcome& outcome) noexcept {
        if (outcome.has_reply() && outcome.reply().is(Reply::Kind::error)) [[unlikely]] {
            note_error(outcome.reply().text());
            return false;
        }
        const std::uint64_t origin = outcome.origin();
        if (origin == origin_.load(std::memory_order_relaxed) || origin == 0) return false;
        const std::uint64_t before = origin_.exchange(origin);
        if (before == 0 || before == origin) return false;
        needs_text_ = false;
        return true;
    }

  private:
    /// If EVAL is refused too, the ACL may have changed. EVALSHA then gets another try.
    [[gnu::cold]] void note_error(const std::string& error) noexcept {
        if (refuses_evalsha(error)) {
            needs_text_ = true;
        } else if (error.starts_with("NOPERM ")) {
            needs_text_ = false;
        }
    }

    std::atomic<std::uint64_t> origin_{0};
    std::atomic<bool> needs_text_{false};
};

}  // namespace kunci::protocol
