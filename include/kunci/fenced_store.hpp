#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/factory.hpp>
#include <kunci/engine/interface/connections.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci {

/// Strings in Redis that are protected by fencing tokens. Only the newest holder of a lock can read and write
/// them.
///
///     kunci::FencedStore stock{kunci::HiredisConnection{"redis://127.0.0.1:6379/0"}};
///     auto guard = locks.lock("stock:7", {.fencing = true});
///     const auto left = stock.get("stock:7", guard.fencing_token());
///     stock.set("stock:7", one_less_than(left), guard.fencing_token());
///
/// A holder that was paused beyond its lease may still call the store. The call throws `FencedOut` if a newer
/// holder has already read or written the key. A read counts too, because the next write depends on it: an
/// older holder must not change the value in between. All users of one key must use the same lock.
///
/// Keys get no prefix. A plain GET by another client sees the plain value, and a plain SET is not checked.
/// Each key has a *mark*: a second key in the same cluster slot that holds the newest token seen. The mark
/// never expires. Delete it together with the data (see `mark_of()`), and only when no old holder can return.
///
/// A key may also be a lock key, for example with an empty `ClientOptions::key_prefix`. The store then leaves
/// the lock untouched, and keeps the value under `spare_key_of()` from then on. It recognises a lock key by
/// its fencing counter, which outlives each acquire by `ClientOptions::fencing_retention`. This check needs ACL
/// access to `~fence*`. Without that access, every key is used unchanged, and each call costs a second round trip.
///
/// Each call takes at most `operation_timeout`, including the time to connect. Failures throw an `Error`, as
/// they do for locks. A call does not wait for a server that is loading or down. Thread-safe.
template <Connection C>
class FencedStore {
  public:
    /// Creates a store that owns `connection`. Sends nothing to the server. Throws `std::invalid_argument`
    /// unless `operation_timeout` is positive.
    explicit FencedStore(C connection, TimeSpan operation_timeout = std::chrono::seconds{1})
        : FencedStore{std::move(connection), SystemClock::instance(), operation_timeout} {}

    /// Creates a store that uses `clock`, for tests. The clock must outlive the store.
    FencedStore(C connection, Clock& clock, TimeSpan operation_timeout = std::chrono::seconds{1})
        : store_{detail::make_store(detail::make_transport<detail::SingleNode<C>>(std::move(connection)),
                                    clock, operation_timeout)} {}

    /// Returns the value of `key`, or `std::nullopt` if it has none. Throws `FencedOut` if the key has seen a
    /// newer token, or if `token` is empty. Throws `std::invalid_argument` if `token` exceeds
    /// `FencingToken::largest`.
    [[nodiscard]] std::optional<std::string> get(std::string_view key, FencingToken token) {
        return store_->get(key, token);
    }

    /// Writes the value, and removes any expiry from the key. Rejects the same tokens as `get()`, and then
    /// writes nothing.
    ///
    /// After an error in the group `Errc::maybe_executed`, the write may have happened or may still happen.
    /// It is safe to repeat the same call. Before you write a different value, acquire the lock again: the
    /// late write is rejected once the key has seen the newer token.
    void set(std::string_view key, std::string_view value, FencingToken token) {
        store_->set(key, value, token);
    }

    /// Returns the key of the mark of `key`. This is `fenced:{KEY}`, unless `key` contains a closing brace.
    [[nodiscard]] static std::string mark_of(std::string_view key) {
        return std::string{detail::fenced_mark(key).view()};
    }

    /// Returns the key that holds the value if `key` is a lock key. This is `fenced-value:{KEY}`, unless
    /// `key` contains a closing brace.
    [[nodiscard]] static std::string spare_key_of(std::string_view key) {
        return std::string{detail::fenced_spare_key(key).view()};
    }

  private:
    std::unique_ptr<detail::Store> store_;
};

}  // namespace kunci
