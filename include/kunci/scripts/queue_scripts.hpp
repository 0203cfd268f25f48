#pragma once

#include <kunci/scripts/script.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <string_view>

// The scripts for the queue in which the waiters of a lock take turns.
//
// The queue decides who is next, never who holds the lock. A release sets the lock key to the name of the
// first waiter, and sends that waiter a message. Such a reservation keeps other clients out like any foreign
// value. The waiter then takes the lock with `claim` or `fenced_claim`, like a free one.
//
//     key                      type        content
//     waiters:{LOCK}           string      the mark: it exists while the queue is not empty
//     waiters-order:{LOCK}     sorted set  the name of each waiter, with its ticket as the score
//     waiters-alive:{LOCK}     hash        for each name, the server's time until which the waiter counts,
//                                          in microseconds, and how long a reservation for it lasts, in ms
//
// The mark makes a release without waiters cheap: one DEL removes the lock and finds the mark. That adds
// 0.6 % to the time of a lone lock, where an EXISTS adds 2 %. Each key in KEYS costs as much again, so the
// scripts derive the last two keys from the mark. All three are in the slot of the lock.

namespace kunci::scripts {

/// A waiter's name is the id of its client, the start of the SHA-1 digest of its token, and this suffix. The id
/// and the digest have 16 hexadecimal digits each. So a name looks like a token with a label, and every version
/// of kunci shows a reserved lock as held by "next waiter".
inline constexpr std::string_view waiter_suffix = "/next waiter";
/// A client's channel is this prefix and its id. A message is "turn" or "first", the waiter's name, and the
/// lock key, with a space between them.
inline constexpr std::string_view channel_prefix = "kunci:";

/// Returns the string literals as one text, without their final zeros.
template <std::size_t... sizes>
[[nodiscard]] constexpr auto joined(const char (&... parts)[sizes]) {  // NOLINT(*-avoid-c-arrays): literals
    std::array<char, ((sizes - 1) + ...)> text{};
    char* at = text.data();
    ((at = std::copy_n(parts, sizes - 1, at)), ...);
    return text;
}

// The part that both scripts have. `tell_first` drops the waiters that are overdue or do not listen. PUBLISH
// counts its receivers, so a killed process is skipped at once. `me` needs no message.
inline constexpr char queue_functions[] =  // NOLINT(*-avoid-c-arrays): `joined` needs its size
    R"lua(local order, alive = 'waiters-order' .. KEYS[2]:sub(8), 'waiters-alive' .. KEYS[2]:sub(8)
local time = redis.call('time')
local now = time[1] * 1000000 + time[2]
local function drop(name)
  redis.call('zrem', order, name)
  redis.call('hdel', alive, name)
end
local function tell_first(word, me)
  while true do
    local name = redis.call('zrange', order, 0, 0)[1]
    if not name or name == me then return name, ARGV[4] end
    local ends, ttl = (redis.call('hget', alive, name) or '0 0'):match('(%d+) (%d+)')
    if ends - now > 0 and (not word or redis.call('publish', 'kunci:' .. name:sub(1, 16), word .. ' ' .. name .. ' ' .. KEYS[1]) > 0) then
      return name, math.min(ttl, math.ceil((ends - now) / 1000))
    end
    drop(name)
  end
end
local function reserve(me)
  local name, ttl = tell_first('turn', me)
  if not name then return end
  redis.call('set', KEYS[1], name, 'px', ttl)
  drop(name)
  tell_first('first', me)
  return name
end
local function mark()
  local left = redis.call('pttl', order)
  if left > 0 then redis.call('set', KEYS[2], 1, 'px', left) else redis.call('del', KEYS[2]) end
end
)lua";

inline constexpr auto queue_up_text = joined(
    R"lua(-- KEYS: 1 lock key, 2 its mark of waiters, 3 and 4 the other keys of its queue; ARGV: 1 the waiter's name, 2 its ticket or 0, 3 how long it counts as alive, 4 how long a reservation for it lasts, both in ms; returns {1 if the lock is reserved for it else 0, 1 if it was in the queue else 0, the waiters ahead, its ticket, the holder's ttl}
local me, ticket, span = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local owner = redis.pcall('get', KEYS[1])
if owner == me then return {1, 0, 0, ticket, -2} end
)lua",
    queue_functions, R"lua(local known = redis.call('zscore', order, me)
if ticket == 0 then ticket = tonumber(known) or math.max(now, (redis.call('zrange', order, -1, -1, 'withscores')[2] or 0) + 1) end
local left = math.max(span, redis.call('pttl', order))
redis.call('hset', alive, me, string.format('%.0f %d', now + span * 1000, ARGV[4]))
redis.call('pexpire', alive, left)
redis.call('zadd', order, ticket, me)
redis.call('pexpire', order, left)
if owner then tell_first(nil, me) else owner = reserve(me) end
mark()
if owner == me then return {1, known and 1 or 0, 0, ticket, -2} end
return {0, known and 1 or 0, redis.call('zrank', order, me), ticket, redis.call('pttl', KEYS[1])}
)lua");

/// Puts a waiter into the queue, or keeps it there. Reserves a free lock for the first waiter, which may be
/// the caller. Safe to repeat.
///
/// A ticket is the server's time in microseconds, or more. A waiter that was dropped passes its old ticket,
/// and so returns to its place.
///
/// KEYS 3 and 4 are named only for a cluster to see them. In a half-moved slot, the
/// script would otherwise make them on the target while the source has them, and MIGRATE would fail.
inline constexpr Script queue_up{
    {queue_up_text.data(), queue_up_text.size()}, "6fb5db34164eb1f81c0308c32c092f1a24a0436f", 4};

inline constexpr auto hand_over_text = joined(
    R"lua(-- KEYS: 1 lock key, 2 its mark of waiters; ARGV: 1 token, or a waiter's name; returns 0 if it did not hold the lock, else 2 if the lock is reserved for a waiter now, else 1
local owner = redis.call('get', KEYS[1])
if owner == ARGV[1] then
  if redis.call('del', KEYS[1], KEYS[2]) == 1 then return 1 end
elseif ARGV[1]:sub(33) ~= '/next waiter' then return 0 end
local _, is_reserved = pcall(function()
)lua",
    queue_functions, R"lua(local was_first = owner ~= ARGV[1] and redis.call('zrank', order, ARGV[1]) == 0
if owner ~= ARGV[1] then drop(ARGV[1]) end
local name = (owner == ARGV[1] or not owner) and reserve()
if was_first and owner then tell_first('first') end
mark()
return type(name) == 'string'
end)
if owner ~= ARGV[1] then return 0 end
return is_reserved == true and 2 or 1
)lua");

/// Like `release`, but reserves the lock for the first waiter. So the key is never free between two holders.
/// A failure in the queue does not fail the release: the waiters then find the lock free when they poll.
///
/// With a waiter's name for a token, takes that waiter out of the queue, and passes on its reservation. So a
/// waiter may give up in the instant of its turn.
inline constexpr Script hand_over{
    {hand_over_text.data(), hand_over_text.size()}, "19a75856e15561c72d64428c468f16bf02b9b770", 2};

}  // namespace kunci::scripts
