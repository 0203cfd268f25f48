#pragma once

#include <kunci/callback.hpp>

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <thread>
#include <utility>

namespace kunci::test {

/// What the callback of a `CallbackLockClient` has got. A copy refers to the same answer, and is such a callback.
template <typename Value>
class Answer {
  public:
    void operator()(CallbackError error, Value value) const {
        const std::lock_guard lock{state_->mutex};
        state_->error = std::move(error);
        state_->value = std::move(value);
        state_->thread = std::this_thread::get_id();
        ++state_->calls;
        state_->called.notify_all();
    }

    /// How often the callback has run so far.
    [[nodiscard]] int calls() const {
        const std::lock_guard lock{state_->mutex};
        return state_->calls;
    }

    // These wait for the callback, and throw if it does not come.
    [[nodiscard]] CallbackError error() const { return await().error; }
    [[nodiscard]] std::thread::id thread() const { return await().thread; }
    /// Moves the error out, so that the client's thread cannot be the last to drop the exception. ThreadSanitizer
    /// would take that for a race, since it does not see the count of copies.
    [[nodiscard]] CallbackError take_error() const { return std::exchange(await().error, {}); }
    [[nodiscard]] Value take() const { return std::exchange(await().value, Value{}); }

  private:
    struct State {
        std::mutex mutex;
        std::condition_variable called;
        int calls = 0;
        CallbackError error;
        Value value{};
        std::thread::id thread;
    };

    [[nodiscard]] State& await() const {
        std::unique_lock lock{state_->mutex};
        if (!state_->called.wait_for(lock, std::chrono::minutes{2}, [this] { return state_->calls > 0; }))
            throw std::runtime_error{"the callback has not run"};
        return *state_;
    }

    std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace kunci::test
