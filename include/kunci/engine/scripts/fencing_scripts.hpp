#pragma once

#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>

// The scripts for fencing tokens. Lua numbers represent integers below 2^53 exactly. The scripts format them
// with '%.0f', because Lua's default format would give 1.7e+15. They spell keys as those of lock_scripts.hpp do.

namespace kunci::detail::scripts {

// NOLINTBEGIN(*-avoid-c-arrays): `joined` needs the sizes

inline constexpr char counter_functions[] = R"lua(
local LARGEST_NUMBER = 9007199254740991 -- 2^53 - 1
local RETENTION_MS = 86400000 -- a day, unless the caller gives another time

-- Returns the counter's value plus `step`, or `least` if that is more; or nil and an error.
local function draw_number(value, step, least)
  value = value or '0'
  if type(value) ~= 'string' or not value:find('^%d+$') then
    return nil, 'ERR kunci: the fencing counter of this lock is no number'
  end
  local number = math.max(least, value + step)
  if number <= LARGEST_NUMBER then return math.floor(number) end
  return nil, 'ERR kunci: the next fencing token of this lock would be beyond 2^53 - 1'
end

-- The counter outlives the lock by its retention, and by as much as its number is ahead of the clock.
local function life_of_counter(ttl_of_lock, given_retention, number, now)
  local ahead = math.floor(math.max(0, number - now) / 1000)
  return string.format('%.0f', ttl_of_lock + (given_retention or RETENTION_MS) + ahead)
end
)lua";

inline constexpr char store_keys[] = R"lua(-- KEYS: the data, and the newest fencing token that was here;
--   then, or both missing, the fencing counter of a lock with the data key, and the spare key
)lua";

inline constexpr char spare_function[] = R"lua(
local function uses_spare_key()
  if not KEYS[4] then return false end
  return redis.call('get', KEYS[4]) or redis.call('get', KEYS[3]) and redis.call('pttl', KEYS[1]) ~= -1
end
)lua";

// NOLINTEND(*-avoid-c-arrays)

inline constexpr auto fenced_claim_text = joined(
    R"lua(-- KEYS: the lock, and its fencing counter
-- ARGV: the token, the ttl in ms, and the least number;
--   then how far that may be from the server's clock in us; missing or empty: it is taken as it is;
--   then, or missing, the counter's retention in ms
-- returns {1, the ttl before or -2, the number, the server's clock in us}
--   if the token holds the lock now, else the same as claim
local token, ttl, proposed = ARGV[1], ARGV[2], tonumber(ARGV[3] or '')
local reach, retention = ARGV[4] ~= '' and ARGV[4], ARGV[5]
)lua",
    check_ttl, clock_function, name_constants, digest_function, intent_constants, owner_function,
    counter_functions, R"lua(
local owner, is_reserved = owner_for(token)
if owner and owner ~= token then return refusal(owner) end
local now = microseconds()
if reach then proposed = math.max(now - reach, math.min(now + reach, proposed)) end
local number, failure = draw_number(redis.pcall('get', KEYS[2]), owner and 0 or 1, proposed)
if failure then return redis.error_reply(failure) end
redis.call('set', KEYS[2], string.format('%.0f', number), 'px', life_of_counter(ttl, retention, number, now))
if not owner then return take(token, ttl, is_reserved) and {1, -2, number, now} or refusal() end
local left = redis.call('pttl', KEYS[1])
if left < tonumber(ttl) then redis.call('pexpire', KEYS[1], ttl) end
return {1, left, number, now}
)lua");

/// Like `claim`, but also gives the tenure a fencing token that is larger than all earlier ones.
///
/// Tokens follow the server's clock in microseconds. The counter lives for the claim's ttl, plus its retention,
/// plus the time by which it is ahead of that clock. So when the counter expires, the clock has passed it,
/// and the next token is still larger.
///
/// A repeated claim passes the token that the tenure already has, without the limit `reach`. So does a
/// claim that restores the key on a node that lost it. The counter is then raised to at least that token.
inline constexpr Script fenced_claim{fenced_claim_text, "b8c26f38af59ef78f5b0c5d08c04c6b651da2ee3", 2,
                                     array_reply};

inline constexpr auto next_number_text = joined(R"lua(-- KEYS: the fencing counter of a lock
-- ARGV: the lock's ttl in ms; then, or missing, the counter's retention in ms
-- returns the next number
local ttl, retention = ARGV[1], ARGV[2]
)lua",
                                                clock_function, counter_functions, R"lua(
local now = microseconds()
local number, failure = draw_number(redis.pcall('get', KEYS[1]), 1, now)
if failure then return redis.error_reply(failure) end
redis.call('set', KEYS[1], string.format('%.0f', number), 'px', life_of_counter(ttl, retention, number, now))
return number
)lua");

/// The half of `fenced_claim` that advances the counter. It does not look at the lock. A cluster runs no script
/// with two keys while their slot is being moved; engine/protocol/acquire/fencing_steps.hpp then uses this one.
inline constexpr Script next_number{next_number_text, "b0e680c1dad5ab412f598c3995666da418924ff8", 1,
                                    integer_reply};

inline constexpr auto fenced_get_text = joined(store_keys, R"lua(-- ARGV: the fencing token
-- returns {1, the value or nil}, or {0, the newer token}
local token = ARGV[1]
)lua",
                                               spare_function, R"lua(
local newest = redis.call('get', KEYS[2]) or '0'
if tonumber(token) < tonumber(newest) then return {0, newest} end
local value
if uses_spare_key() then value = redis.call('get', KEYS[4]) else value = redis.call('get', KEYS[1]) end
if newest ~= token then redis.call('set', KEYS[2], token) end
return {1, value}
)lua");

/// Reads a value for a holder of the lock that protects it. Refuses if a newer holder has accessed the value.
/// A read counts as an access, because the holder's next write depends on it.
///
/// If the data key is also a lock key, the value is stored under the spare key. The script takes the data key
/// for a lock key if it has a fencing counter. The exception is a data key that never expires, because every
/// lock has a TTL. Once a value is under the spare key, it stays there.
inline constexpr Script fenced_get{fenced_get_text, "bd3808becaa580abcdfd6537ca8a861a15150cf3", 2,
                                   array_reply};

inline constexpr auto fenced_set_text = joined(store_keys, R"lua(-- ARGV: the fencing token, and the value
-- returns {1}, or {0, the newer token}
local token, value = ARGV[1], ARGV[2]
)lua",
                                               spare_function, R"lua(
local newest = redis.call('get', KEYS[2]) or '0'
if tonumber(token) < tonumber(newest) then return {0, newest} end
local is_spare = uses_spare_key()
if newest ~= token then redis.call('set', KEYS[2], token) end
if is_spare then redis.call('set', KEYS[4], value) else redis.call('set', KEYS[1], value) end
return {1}
)lua");

/// Writes a value for a holder of the lock that protects it. Refuses if a newer holder has accessed the
/// value. The keys are the same as for `fenced_get`.
inline constexpr Script fenced_set{fenced_set_text, "5f99b5d29b8dc2f022ea48f9dd2065e3758ff66d", 2,
                                   array_reply};

}  // namespace kunci::detail::scripts
