#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/connections.hpp>
#include <kunci/detail/factory.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci {

/// Strings in Redis that only the newest holder of a lock can read and change: a resource that checks fencing tokens.
///
///     kunci::FencedStore stock{kunci::HiredisConnection{"redis://127.0.0.1:6379/0"}};
///     auto guard = locks.lock("stock:7", {.fencing = true});
///     const auto left = stock.get("stock:7", guard.fencing_token());
///     stock.set("stock:7", one_less_than(left), guard.fencing_token());
///
/// A holder who was paused beyond his lease may still call it, but once a newer one has been here it throws `FencedOut`. To
/// read is to have been here, too: what is written next depends on it, and an older holder must not change it in between.
/// All who use one key must hold the same lock.
///
/// A key is used as it is, and a plain GET by others sees the plain value; a plain SET by others is not checked. Beside it, in
/// the same slot of a cluster, stands a mark: the newest token that was here. It never expires: it lives as long as the data,
/// so delete both together (`mark_of`), and only when no old holder can come any more.
///
/// The exception is a key that is also a lock key, as with an empty `key_prefix`: the lock stays untouched, and the value stands under
/// `spare_key_of(key)` from then on. The store knows such a key by the lock's fencing counter, which lives for a day from each acquire.
/// That takes the right to `~fence*`; without it every key is used as it is, in a second round trip.
///
/// Each call takes at most `operation_timeout`, connecting included, and throws a `kunci::Error` as locks do, but waits for
/// nothing: neither for a server that is loading nor for one that is gone. Thread-safe. Constructing it sends nothing.
template <Connection C>
class FencedStore {
  public:
    /// Throws `std::invalid_argument` unless `operation_timeout` is positive.
    explicit FencedStore(C connection, TimeSpan operation_timeout = std::chrono::seconds{1})
        : FencedStore{std::move(connection), SystemClock::instance(), operation_timeout} {}

    /// As above, on another clock, which outlives this: for tests.
    FencedStore(C connection, Clock& clock, TimeSpan operation_timeout = std::chrono::seconds{1})
        : store_{detail::make_store(detail::make_transport<detail::SingleNode<C>>(std::move(connection)),
                                    clock, operation_timeout)} {}

    /// The value, or nothing if there is none. Throws `FencedOut` if a newer holder has been here, or if `token` is empty.
    [[nodiscard]] std::optional<std::string> get(std::string_view key, FencingToken token) {
        return store_->get(key, token);
    }

    /// Writes the value, and removes the key's expiry if it had one. Throws `FencedOut` as `get` does; then nothing was written.
    /// After an error of the group `Errc::maybe_executed` it is not known whether it was, or still will be. The same call may be
    /// repeated; before writing anything else take the lock anew, since what comes late is refused once the next token was here.
    void set(std::string_view key, std::string_view value, FencingToken token) {
        store_->set(key, value, token);
    }

    /// The key of the mark that stands beside `key`: `fenced:{KEY}`, unless there are braces in it.
    [[nodiscard]] static std::string mark_of(std::string_view key) {
        return std::string{detail::Store::mark_of(key).view()};
    }

    /// Where the value stands if `key` is a lock key: `fenced-value:{KEY}`, unless there are braces in it.
    [[nodiscard]] static std::string spare_key_of(std::string_view key) {
        return std::string{detail::Store::spare_key_of(key).view()};
    }

  private:
    std::unique_ptr<detail::Store> store_;
};

}  // namespace kunci
