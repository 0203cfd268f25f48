#pragma once

#include <kunci/adapters/asio/clients.hpp>
#include <kunci/adapters/asio/net.hpp>
#include <kunci/client_options.hpp>
#include <kunci/engine/asio/client.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/engine/threads/callback_executor.hpp>

#include <future>
#include <list>
#include <memory>
#include <new>
#include <stop_token>
#include <utility>
#include <vector>

namespace kunci::detail::callback {

using Net = detail::asio::StandaloneAsio;
using AsioClient = detail::asio::AsioClient<Net>;

/// An `AsioClient` on an `io_context` and a thread of its own. No stop callback runs on that thread, so none can delay
/// a refresh or the notice of another loss.
class PrivateLoop {
  public:
    /// Throws `std::invalid_argument` for an invalid argument.
    template <typename C>
    PrivateLoop(std::vector<C> servers, ClientOptions options) : has_observer_{options.observer != nullptr} {
        const bool is_quorum = servers.size() != 1;
        client_ = detail::asio::make_client<Net>(loop_->context.get_executor(), std::move(servers), is_quorum,
                                                 std::move(options));
        client_->stop_tokens_with([this](std::stop_source& lost) { stop_on_a_worker(lost); });
    }
    PrivateLoop(const PrivateLoop&) = delete;
    PrivateLoop& operator=(const PrivateLoop&) = delete;

    /// Waits for the observer and the stop callbacks, and for a bounded time for the releases. REQUIRES: no guard is left.
    ~PrivateLoop() {
        loop_->context.stop();
        threads_.clear();
        client_.reset();
        workers_.finish_all();
    }

    /// Throws `std::system_error` if a thread cannot be started.
    void start() {
        start_thread();
        // The observer is called on one thread at a time, so the other is always free for the locks.
        if (has_observer_) start_thread();
    }

    /// Waits for the releases while the loop still runs, so that their callbacks and the observer hear of them. Where
    /// that is impossible, it leaves them to the destructor. REQUIRES: the loop has started, and no guard is left.
    void finish_releases() noexcept {
        if (loop_->context.get_executor().running_in_this_thread()) return;
        try {
            const auto shutdown = std::make_shared<Shutdown>();
            const std::future<void> ended = shutdown->ended.get_future();
            client_->begin([&](AsyncEngine& engine) { engine.shut_down(shutdown); });
            ended.wait();
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch)
        }
    }

    [[nodiscard]] const AsioClient::Handle& client() const { return client_; }

  private:
    using Workers = detail::threads::CallbackExecutor;

    /// Shared with the threads, because one of them may destroy the `PrivateLoop`.
    struct Loop {
        ::asio::io_context context;
        ::asio::executor_work_guard<::asio::io_context::executor_type> work{context.get_executor()};
        Net::Strand<::asio::io_context::executor_type> starter_of_workers{context.get_executor()};
    };

    struct Shutdown final : AsyncCall {
        Shutdown() : AsyncCall{false} {}
        void complete(bool /*at_once*/) override { ended.set_value(); }

        std::promise<void> ended;
    };

    struct Stop final : Workers::Callback {
        explicit Stop(std::stop_source lost) : source{std::move(lost)} {}
        void run() noexcept override { source.request_stop(); }

        std::stop_source source;
    };

    void start_thread() {
        threads_.emplace_back().start([loop = loop_] {
            while (!loop->context.stopped()) {
                try {
                    loop->context.run();
                    // NOLINTNEXTLINE(bugprone-empty-catch): the next turn does the work
                } catch (const std::bad_alloc&) {
                }
            }
        });
    }

    void stop_on_a_worker(std::stop_source& lost) noexcept {
        try {
            workers_.submit(std::make_shared<Stop>(lost));
        } catch (const std::bad_alloc&) {
            lost.request_stop();
        }
    }

    void request_worker() noexcept {
        try {
            Net::post(loop_->starter_of_workers, [this] { workers_.start_worker_if_needed(); });
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): the next loss asks again
        }
    }

    const bool has_observer_;
    const std::shared_ptr<Loop> loop_ = std::make_shared<Loop>();
    Workers workers_{Workers::Mode::concurrent, [this] { request_worker(); }};
    AsioClient::Handle client_;
    std::list<detail::threads::BackgroundThread> threads_;
};

}  // namespace kunci::detail::callback
