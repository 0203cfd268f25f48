#pragma once

#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace kunci::asio_detail {

class ShutdownListener {
  public:
    virtual void on_shutdown() noexcept = 0;

  protected:
    ~ShutdownListener() = default;
};

/// Tells lock clients that their execution context is being destroyed. Thread-safe.
template <typename Net>
class ShutdownService final : public Net::Context::service {
  public:
    using key_type = ShutdownService;  // NOLINT(readability-identifier-naming): as Asio wants it
    static inline typename Net::Context::id id;

    explicit ShutdownService(typename Net::Context& context) : Net::Context::service{context} {}

    void add(std::weak_ptr<ShutdownListener> listener) {
        const std::lock_guard lock{mutex_};
        if (listeners_.size() == listeners_.capacity())
            std::erase_if(listeners_, [](const auto& each) { return each.expired(); });
        listeners_.push_back(std::move(listener));
    }

  private:
    // No other thread may use a context that is being destroyed.
    void shutdown() override {
        for (const auto& each : std::exchange(listeners_, {})) {
            if (const auto listener = each.lock()) listener->on_shutdown();
        }
    }

    std::mutex mutex_;
    std::vector<std::weak_ptr<ShutdownListener>> listeners_;
};

}  // namespace kunci::asio_detail
