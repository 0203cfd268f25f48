#pragma once

#include <kunci/connection/async_connection.hpp>
#include <kunci/detail/at_fork.hpp>
#include <kunci/detail/os/descriptor.hpp>
#include <kunci/detail/os/wake_descriptor.hpp>
#include <kunci/engine/asio/nodes.hpp>

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::detail::asio {

/// Lets Asio wait for the descriptors of one poller. Guarded by the host's mutex.
///
/// Asio gets duplicates. The poller may close a descriptor at any time, and its number may then belong to a
/// socket of the application. Asio would take that socket out of its reactor.
template <typename Net>
class Descriptors {
  public:
    /// The poller's list. What the event loop finds is noted in it.
    std::vector<Descriptor> list;
    /// Whether something was noted since the owner has cleared this.
    bool has_news = false;

    /// Waits for what `list` wants. Returns false if that is impossible, because descriptors have run out.
    [[nodiscard]] bool await(const Net::Executor& executor, const std::weak_ptr<Host>& host) {
        drop_closed();
        bool is_complete = true;
        for (const Descriptor& each : list) {
            if (!each.wants_input && !each.wants_room) continue;
            Watched* watched = find(watched_, each.id);
            if (watched == nullptr) watched = add(executor, each);
            is_complete &= watched != nullptr;
            if (watched == nullptr) continue;
            if (each.wants_input) await(*watched, &Watched::awaits_input, &Descriptor::has_input, host);
            if (each.wants_room) await(*watched, &Watched::awaits_room, &Descriptor::has_room, host);
        }
        return is_complete;
    }

    /// Notes that every descriptor may have what is wanted.
    void assume_ready() {
        for (Descriptor& each : list) each.has_input = each.has_room = true;
    }

    void cancel() {
        drop_closed();
        if (!std::exchange(may_be_waiting_, false)) return;
        for (Watched& each : watched_) {
            typename Net::ErrorCode ignored;
            static_cast<void>(each.duplicate.cancel(ignored));
            each.awaits_input = each.awaits_room = false;
        }
    }

    void close() noexcept { watched_.clear(); }

  private:
    struct Watched {
        Watched(std::uint64_t i, const Net::Executor& executor) : id{i}, duplicate{executor} {}

        std::uint64_t id;
        Net::StreamDescriptor duplicate;
        std::optional<AtFork> at_fork;  // ends before the duplicate is closed
        bool awaits_input = false;
        bool awaits_room = false;
    };

    template <typename Range>
    [[nodiscard]] static Range::value_type* find(Range& range, std::uint64_t id) {
        const auto found = std::ranges::find(range, id, &Range::value_type::id);
        return found != range.end() ? &*found : nullptr;
    }

    void drop_closed() {
        watched_.remove_if([this](const Watched& each) { return find(list, each.id) == nullptr; });
    }

    [[nodiscard]] Watched* add(const Net::Executor& executor, const Descriptor& original) {
        Watched& added = watched_.emplace_back(original.id, executor);
        const int fd = ::fcntl(original.fd, F_DUPFD_CLOEXEC, os::lowest_own_descriptor);
        typename Net::ErrorCode error;
        if (fd >= 0) static_cast<void>(added.duplicate.assign(fd, error));
        if (fd >= 0 && !error) {
            added.at_fork.emplace([inherited = fd]() mutable { disconnect(std::exchange(inherited, -1)); });
            return &added;
        }
        if (fd >= 0) ::close(fd);
        watched_.pop_back();
        return nullptr;
    }

    /// Lets go of the parent's file in a forked child. The number stays in use, because Asio still knows it.
    static void disconnect(int fd) noexcept {
        os::WakeDescriptor silent;
        if (fd >= 0 && ::dup2(silent.fd(), fd) >= 0) ::fcntl(fd, F_SETFD, FD_CLOEXEC);
    }

    void await(Watched& watched, bool Watched::* awaits, bool Descriptor::* has,
               const std::weak_ptr<Host>& host) {
        if (watched.*awaits) return;
        const auto what = has == &Descriptor::has_input ? Net::StreamDescriptor::wait_read
                                                        : Net::StreamDescriptor::wait_write;
        watched.duplicate.async_wait(
            what, [this, owner = host.lock(), id = watched.id, awaits, has](Net::ErrorCode error) {
                if (error == Net::aborted()) return;
                owner->take_turn_after([&] {
                    if (Watched* same = find(watched_, id)) same->*awaits = false;
                    if (Descriptor* listed = find(list, id)) listed->*has = has_news = true;
                });
            });
        watched.*awaits = may_be_waiting_ = true;
    }

    std::list<Watched> watched_;
    bool may_be_waiting_ = false;
};

}  // namespace kunci::detail::asio
