#pragma once

#include <cstddef>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace kunci::detail::asio {

/// Hears what happens to an execution context.
class ContextListener {
  public:
    /// The application has called `notify_fork` in a child.
    virtual void on_fork() = 0;
    /// The context is being destroyed. It destroys its handlers next, and with them perhaps guards.
    virtual void on_shutdown() noexcept = 0;
    /// The handlers are gone.
    virtual void on_end() noexcept = 0;
    /// All listeners have had `on_end`. So their waits overlap.
    virtual void after_end() noexcept = 0;

  protected:
    ~ContextListener() = default;
};

/// Tells lock clients of the end of their execution context, and of a fork. Thread-safe.
///
/// A context first shuts all its services down, and then destroys them.
template <typename Net>
class ContextService final : public Net::Context::service {
  public:
    using key_type = ContextService;  // NOLINT(readability-identifier-naming): as Asio wants it
    static inline Net::Context::id id;

    /// Also makes the services of Asio that operations use. An operation must not be the first to use one, because
    /// another thread may be destroying the context, which reads its list of services without a mutex.
    [[nodiscard]] static ContextService& of(const Net::Executor& executor) {
        static_cast<void>(Net::make_strand(executor));
        static_cast<void>(typename Net::StreamDescriptor{executor});
        // The newest service is shut down first. So operations have stopped before the others go.
        return Net::template use_service<ContextService>(executor);
    }

    explicit ContextService(Net::Context& context) : Net::Context::service{context} {}
    ContextService(const ContextService&) = delete;
    ContextService& operator=(const ContextService&) = delete;
    ~ContextService() override {
        tell(&ContextListener::on_end);
        tell(&ContextListener::after_end);
    }

    void add(std::weak_ptr<ContextListener> listener) {
        const std::lock_guard lock{mutex_};
        if (!is_shut_down_ && listeners_.size() == listeners_.capacity())
            std::erase_if(listeners_, [](const auto& each) { return each.expired(); });
        listeners_.push_back(std::move(listener));
    }

  private:
    void shutdown() override {
        is_shut_down_ = true;
        tell(&ContextListener::on_shutdown);
    }

    void notify_fork(Net::Context::fork_event event) override {
        if (event == Net::Context::fork_child) tell(&ContextListener::on_fork);
    }

    /// No other thread may use the context at these times. A destructor that runs here may still add a listener.
    template <typename Tell>
    void tell(Tell what) {
        for (std::size_t i = 0; i < listeners_.size(); ++i) {  // NOLINT(modernize-loop-convert)
            if (const auto listener = listeners_[i].lock()) ((*listener).*what)();
        }
    }

    std::mutex mutex_;
    std::vector<std::weak_ptr<ContextListener>> listeners_;
    bool is_shut_down_ = false;
};

}  // namespace kunci::detail::asio
