#pragma once

#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/scripts/script.hpp>

// The scripts for fencing tokens. Lua numbers represent integers below 2^53 exactly. The scripts format them
// with '%.0f', because Lua's default format would give 1.7e+15.

namespace kunci::scripts {

// NOLINTBEGIN(*-avoid-c-arrays): `joined` needs the sizes

// Two parts of each script that draws a number. `read_counter` needs the variable `counter`, and sets `last`.
// `check_number` needs the variable `number`.
inline constexpr char read_counter[] =
    R"lua(local last = redis.pcall('get', counter) or '0'
if type(last) ~= 'string' or not last:find('^%d+$') then
  return redis.error_reply('ERR kunci: the fencing counter of this lock is no number')
end
)lua";
inline constexpr char check_number[] =
    R"lua(if number > 9007199254740991 then
  return redis.error_reply('ERR kunci: the next fencing token of this lock would be beyond 2^53 - 1')
end
)lua";

// NOLINTEND(*-avoid-c-arrays)

inline constexpr auto fenced_claim_text = joined(
    R"lua(-- KEYS: the lock, and its fencing counter
-- ARGV: the token, the ttl in ms, and the least number;
--   then how far that may be from the server's clock in us, or missing: it is taken as it is
-- returns {1, the ttl before or -2, the number, the server's clock in us}
--   if the token holds the lock now, else the same as claim
local lock, counter = KEYS[1], KEYS[2]
local token, ttl, least, reach = ARGV[1], ARGV[2], ARGV[3], ARGV[4]
if tonumber(ttl) < 1 then
  return redis.error_reply('ERR kunci: the ttl must be at least 1 ms')
end
local owner = redis.call('get', lock)
local is_reserved = owner and owner:sub(33) == '/next waiter'
if is_reserved and owner:sub(17, 32) == redis.sha1hex(token):sub(1, 16) then owner = false end
if owner and owner ~= token then
  local digest = tonumber(redis.sha1hex(owner):sub(1, 8), 16)
  return {0, redis.call('pttl', lock), digest}
end
)lua",
    read_counter, R"lua(local time = redis.call('time')
local now = time[1] * 1000000 + time[2]
local number = tonumber(least)
if reach then number = math.max(now - reach, math.min(now + reach, number)) end
number = math.max(number, owner and tonumber(last) or last + 1)
)lua",
    check_number, R"lua(local ahead = math.floor(math.max(0, number - now) / 1000)
redis.call('set', counter, string.format('%.0f', number), 'px', ttl + 86400000 + ahead)
if not owner then
  redis.call('set', lock, token, 'px', ttl)
  return {1, -2, number, now}
end
local left = redis.call('pttl', lock)
if left < tonumber(ttl) then redis.call('pexpire', lock, ttl) end
return {1, left, number, now}
)lua");

/// Like `claim`, but also gives the tenure a fencing token that is larger than all earlier ones.
///
/// Tokens follow the server's clock in microseconds. The counter lives for the claim's ttl, plus one day,
/// plus the time by which it is ahead of that clock. So when the counter expires, the clock has passed it,
/// and the next token is still larger.
///
/// A repeated claim passes the token that the tenure already has, without the limit `reach`. So does a
/// claim that restores the key on a node that lost it. The counter is then raised to at least that token.
inline constexpr Script fenced_claim{
    {fenced_claim_text.data(), fenced_claim_text.size()}, "c82943b28532f8591dfaca555af55dd1181d3e9b", 2};

inline constexpr auto next_number_text = joined(
    R"lua(-- KEYS: the fencing counter of a lock
-- ARGV: the lock's ttl in ms
-- returns the next number
local counter = KEYS[1]
local ttl = ARGV[1]
)lua",
    read_counter, R"lua(local time = redis.call('time')
local now = time[1] * 1000000 + time[2]
local number = math.max(now, last + 1)
)lua",
    check_number, R"lua(local ahead = math.floor((number - now) / 1000)
redis.call('set', counter, string.format('%.0f', number), 'px', ttl + 86400000 + ahead)
return number
)lua");

/// The half of `fenced_claim` that advances the counter. It does not look at the lock. A cluster runs no script
/// with two keys while their slot is being moved; engine/protocol/node/fencing_steps.hpp then uses this one.
inline constexpr Script next_number{
    {next_number_text.data(), next_number_text.size()}, "c24f51d615907b6e3f5cdb54da738d11cf0297f9", 1};

/// Reads a value for a holder of the lock that protects it. Refuses if a newer holder has accessed the value.
/// A read counts as an access, because the holder's next write depends on it.
///
/// If the data key is also a lock key, the value is stored under the spare key. The script takes the data key
/// for a lock key if it has a fencing counter. The exception is a data key that never expires, because every
/// lock has a TTL. Once a value is under the spare key, it stays there.
inline constexpr Script fenced_get{
    R"lua(-- KEYS: the data, and the newest fencing token that was here;
--   then, or both missing, the fencing counter of a lock with the data key, and the spare key
-- ARGV: the fencing token
-- returns {1, the value or nil}, or {0, the newer token}
local data, fence, counter, spare = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local token = ARGV[1]
local newest = redis.call('get', fence) or '0'
if tonumber(token) < tonumber(newest) then return {0, newest} end
local function is_lock_key()
  return redis.call('get', counter) and redis.call('pttl', data) ~= -1
end
if spare and (redis.call('get', spare) or is_lock_key()) then data = spare end
local value = redis.call('get', data)
if newest ~= token then redis.call('set', fence, token) end
return {1, value}
)lua",
    "35307e521511be70d033993bc9c4b62ed286bceb", 2};

/// Writes a value for a holder of the lock that protects it. Refuses if a newer holder has accessed the
/// value. The keys are the same as for `fenced_get`.
inline constexpr Script fenced_set{
    R"lua(-- KEYS: the data, and the newest fencing token that was here;
--   then, or both missing, the fencing counter of a lock with the data key, and the spare key
-- ARGV: the fencing token, and the value
-- returns {1}, or {0, the newer token}
local data, fence, counter, spare = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local token, value = ARGV[1], ARGV[2]
local newest = redis.call('get', fence) or '0'
if tonumber(token) < tonumber(newest) then return {0, newest} end
local function is_lock_key()
  return redis.call('get', counter) and redis.call('pttl', data) ~= -1
end
if spare and (redis.call('get', spare) or is_lock_key()) then data = spare end
if newest ~= token then redis.call('set', fence, token) end
redis.call('set', data, value)
return {1}
)lua",
    "8ec42db0282f50dd6ddcee8b366b208cdcf50977", 2};

}  // namespace kunci::scripts
