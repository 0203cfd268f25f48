#pragma once

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "by_hand.hpp"
#include "server.hpp"

#include <unistd.h>

#include <array>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

namespace kunci::benchmark {

/// The ways in which one thread takes a free lock and gives it back at once.
class Ways {
  public:
    explicit Ways(const std::string& url) : by_hand_{url}, locks_{HiredisConnection{url}, patient} {}

    void by_hand() { by_hand_.cycle(key_); }
    /// With what no lock can do without: a token that nobody else has, from the operating system.
    void by_hand_with_token() { by_hand_.cycle(key_, detail::RandomToken{}.view()); }
    void token() {
        auto token = locks_.acquire(key_);
        if (!locks_.release(token)) throw std::runtime_error("the lock was not ours");
    }
    void guard() { const auto guard = locks_.lock(key_); }
    void attempt() {
        if (!locks_.try_lock(key_).was_free()) throw std::runtime_error("somebody else has the lock");
    }

  private:
    // Its own, since one that was interrupted may have left a lock.
    const std::string key_ = "benchmark:" + std::to_string(::getpid());
    ByHand by_hand_;
    DistributedLock<HiredisConnection> locks_;
};

struct Way {
    std::string_view name;
    void (Ways::*cycle)();
    std::optional<double> bound = {};  ///< How many times as long as by hand it may take.
};

inline constexpr std::array ways{Way{"by hand", &Ways::by_hand},
                                 Way{"by hand, random token", &Ways::by_hand_with_token},
                                 Way{"acquire, release", &Ways::token, 1.2}, Way{"lock", &Ways::guard, 1.3},
                                 Way{"try_lock", &Ways::attempt, 1.3}};

}  // namespace kunci::benchmark
