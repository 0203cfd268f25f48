#pragma once

#include <kunci/time.hpp>

#include "pauses.hpp"

#include <exception>
#include <functional>
#include <stop_token>
#include <thread>
#include <utility>

namespace kunci::command {

/// A thread that looks now and then whether a wait for the lock still makes sense. A look that throws ends the wait.
class Lookout {
  public:
    using Look = std::function<void(const std::stop_token&)>;
    /// Returns the pause that follows a given one.
    using NextPause = std::function<Duration(Duration)>;

    /// The first look comes after `first_look_after`. `wait` cancels the wait.
    Lookout(Look look, NextPause next_pause, std::stop_source wait)
        : look_{std::move(look)}, next_pause_{std::move(next_pause)}, wait_{std::move(wait)} {}

    /// Ends the thread, and throws what a look has thrown.
    void rethrow_reason() {
        thread_ = {};
        if (reason_) std::rethrow_exception(reason_);
    }

  private:
    void keep_watch(const std::stop_token& stop) {
        try {
            for (Duration pause = first_look_after; pause_for(pause, stop); pause = next_pause_(pause))
                look_(stop);
        } catch (...) {
            if (!stop.stop_requested()) reason_ = std::current_exception();
            wait_.request_stop();
        }
    }

    Look look_;
    NextPause next_pause_;
    std::stop_source wait_;
    std::exception_ptr reason_;
    std::jthread thread_{[this](const std::stop_token& stop) { keep_watch(stop); }};
};

}  // namespace kunci::command
