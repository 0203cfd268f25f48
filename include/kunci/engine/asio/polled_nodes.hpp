#pragma once

#include <kunci/connection/async_connection.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/os/poll.hpp>
#include <kunci/engine/asio/descriptors.hpp>
#include <kunci/engine/asio/nodes.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::asio {

/// Nodes whose connections let the event loop wait for their descriptors.
template <typename Net, PollableConnection C>
class PolledNodes final : public NodesOf<C> {
  public:
    PolledNodes(Net::Executor executor, std::vector<C> connections)
        : NodesOf<C>{std::move(connections)}, executor_{std::move(executor)} {}

    void send(std::size_t node, const Command& command, Deadline deadline, std::uint64_t tag) override {
        links_[node].poller.submit(command, deadline, tag);
        links_[node].descriptors.has_news = true;
        ++this->in_flight_;
    }

    void withdraw(std::size_t node, std::uint64_t tag) override {
        links_[node].poller.withdraw(tag);
        links_[node].descriptors.has_news = true;
        static_cast<void>(links_[node].has_outcome());
    }

    std::optional<Completion> next_outcome() override {
        for (Link& each : links_) {
            if (!each.outcome) continue;
            std::optional<Completion> first = std::exchange(each.outcome, std::nullopt);
            if (--this->in_flight_ != 0) each.outcome = each.poller.next();
            return first;
        }
        return std::nullopt;
    }

    bool take_failover() override { return std::exchange(has_failover_, false); }

    bool can_subscribe() const override { return true; }
    void subscribe(std::size_t node, std::string_view channel, Deadline deadline) override {
        unsubscribe();
        subscribed_ = &links_[node];
        subscribed_->descriptors.has_news = true;
        subscribed_->poller.subscribe(channel, deadline_to_subscribe(subscribed_->poller, deadline));
    }
    void unsubscribe() noexcept override {
        if (subscribed_ == nullptr) return;
        subscribed_->descriptors.has_news = true;
        std::exchange(subscribed_, nullptr)->poller.unsubscribe();
    }
    std::optional<Outcome> next_message() override {
        return subscribed_ != nullptr ? subscribed_->poller.next_message() : std::nullopt;
    }

    bool sends_anywhere() const override { return true; }

    bool poll(bool is_timed) override {
        bool may_have_news = false;
        for (Link& each : links_) {
            if (!each.descriptors.has_news && !(is_timed && each.until <= SteadyClock::now())) continue;
            if (each.is_unwatched) each.descriptors.assume_ready();
            each.until = each.poller.poll(each.descriptors.list);
            each.descriptors.has_news = false;
            if constexpr (requires { each.poller.take_failover(); })
                has_failover_ |= each.poller.take_failover();
            may_have_news |= each.has_outcome() || &each == subscribed_ || has_failover_;
        }
        return may_have_news;
    }

    Deadline await() override {
        Deadline until = Deadline::max();
        for (Link& each : links_) {
            each.is_unwatched = !each.descriptors.await(executor_, this->host);
            if (each.is_unwatched) each.until = std::min(each.until, SteadyClock::now() + pause_of_unwatched);
            until = std::min(until, each.until);
        }
        return until;
    }

    void rest() override {
        for (Link& each : links_) each.descriptors.cancel();
    }

    void leave_loop() noexcept override {
        for (Link& each : links_) each.descriptors.close();
        executor_ = {};
    }

    void sleep(std::unique_lock<std::mutex>& lock, Deadline latest) override {
        std::vector<pollfd> polls;
        for (const Link& link : links_) {
            latest = std::min(latest, link.until);
            for (const Descriptor& each : link.descriptors.list) {
                const int events = (each.wants_input ? POLLIN : 0) | (each.wants_room ? POLLOUT : 0);
                if (events != 0) polls.push_back({each.fd, static_cast<short>(events), 0});
            }
        }
        lock.unlock();
        const Duration time = std::min(saturating_until(SteadyClock::now(), latest), longest_poll);
        static_cast<void>(os::poll_for(polls.data(), polls.size(), time));
        lock.lock();
        for (Link& each : links_) {
            each.descriptors.assume_ready();
            each.descriptors.has_news = true;
        }
    }

    void note_end_of_loop() noexcept override {
        if constexpr (requires(C::Poller& poller) { poller.note_end_of_loop(); }) {
            for (Link& each : links_) each.poller.note_end_of_loop();
        }
    }

  private:
    static constexpr Duration pause_of_unwatched = std::chrono::milliseconds{1};
    /// Another thread may change the descriptors during a `sleep`, and does not wake it.
    static constexpr Duration longest_poll = std::chrono::milliseconds{10};

    struct Link {
        explicit Link(C& connection) : poller{connection} {}

        [[nodiscard]] bool has_outcome() {
            if (!outcome) outcome = poller.next();
            return outcome.has_value();
        }

        C::Poller poller;
        std::optional<Completion> outcome;  // the first of those that are ready
        Descriptors<Net> descriptors;
        Deadline until = Deadline::max();
        bool is_unwatched = false;  // the event loop cannot wait for a descriptor, so time takes its place
    };

    void open() override {
        while (links_.size() < this->size_) links_.emplace_back(this->connections_[links_.size()]);
    }

    Net::Executor executor_;
    std::deque<Link> links_;
    Link* subscribed_ = nullptr;
    bool has_failover_ = false;
};

}  // namespace kunci::detail::asio
