#pragma once

#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/scripts/script.hpp>

// The scripts behind fencing tokens. A number below 2^53 is exact as a Lua number, and is written by '%.0f': Lua itself
// would write 1.7e+15.

namespace kunci::scripts {

/// `claim`, which also gives the tenure a number that is larger than every one before. The counter lives for a day longer than
/// the claim's ttl, and as long as it is ahead of the server's clock. When it is gone that clock has moved on: no number is
/// below the time in microseconds.
///
/// A claim that is repeated, or a node that has lost the key and gets it again, brings the number that it has (no limit): then
/// the counter is raised to that at least.
inline constexpr Script fenced_claim{
    R"lua(-- KEYS: 1 lock key, 2 its fencing counter; ARGV: 1 token, 2 ttl in ms, 3 the least number, 4 how far that may be from the server's clock, in us (or missing: it is taken as it is); returns {1, ttl before or -2, number, the server's clock in us} if held by the token now, else as claim
if tonumber(ARGV[2]) < 1 then return redis.error_reply('ERR kunci: the ttl must be at least 1 ms') end
local owner = redis.call('get', KEYS[1])
if owner and owner ~= ARGV[1] then return {0, redis.call('pttl', KEYS[1]), tonumber(redis.sha1hex(owner):sub(1, 8), 16)} end
local last = redis.pcall('get', KEYS[2]) or '0'
if type(last) ~= 'string' or not last:find('^%d+$') then return redis.error_reply('ERR kunci: the fencing counter of this lock is no number') end
local time = redis.call('time')
local now = time[1] * 1000000 + time[2]
local number = tonumber(ARGV[3])
if ARGV[4] then number = math.max(now - ARGV[4], math.min(now + ARGV[4], number)) end
number = math.max(number, owner and tonumber(last) or last + 1)
if number > 9007199254740991 then return redis.error_reply('ERR kunci: the next fencing token of this lock would be beyond 2^53 - 1') end
local ahead = math.floor(math.max(0, number - now) / 1000)
redis.call('set', KEYS[2], string.format('%.0f', number), 'px', ARGV[2] + 86400000 + ahead)
if not owner then
  redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2])
  return {1, -2, number, now}
end
local left = redis.call('pttl', KEYS[1])
if left < tonumber(ARGV[2]) then redis.call('pexpire', KEYS[1], ARGV[2]) end
return {1, left, number, now}
)lua",
    "9468bd0291887226be04cd62e0c8db366d00779f", 2};

/// Reads a value for a holder of the lock that protects it, unless a newer one has been here. Reading counts as having been
/// here: what the holder writes next depends on it.
///
/// The value stands under the spare key if the data key is a lock key. A fencing counter shows that, unless the data key never
/// expires, as no lock does. A value that stands under the spare key stays there.
inline constexpr Script fenced_get{
    R"lua(-- KEYS: 1 data key, 2 the newest fencing token that was here, 3 the fencing counter of a lock with the data key, 4 the spare key (or both missing); ARGV: 1 fencing token; returns {1, the value or nil}, or {0, the newer token}
local newest = redis.call('get', KEYS[2]) or '0'
if tonumber(ARGV[1]) < tonumber(newest) then return {0, newest} end
local at = KEYS[4] and (redis.call('get', KEYS[4]) or redis.call('get', KEYS[3]) and redis.call('pttl', KEYS[1]) ~= -1) and 4 or 1
local value = redis.call('get', KEYS[at])
if newest ~= ARGV[1] then redis.call('set', KEYS[2], ARGV[1]) end
return {1, value}
)lua",
    "8b3cfe9c3fffac950850499f5df049764c4a0ac3", 2};

/// Writes a value for a holder of the lock that protects it, unless a newer one has been here. Keys as in `fenced_get`.
inline constexpr Script fenced_set{
    R"lua(-- KEYS: 1 data key, 2 the newest fencing token that was here, 3 the fencing counter of a lock with the data key, 4 the spare key (or both missing); ARGV: 1 fencing token, 2 value; returns {1}, or {0, the newer token}
local newest = redis.call('get', KEYS[2]) or '0'
if tonumber(ARGV[1]) < tonumber(newest) then return {0, newest} end
local at = KEYS[4] and (redis.call('get', KEYS[4]) or redis.call('get', KEYS[3]) and redis.call('pttl', KEYS[1]) ~= -1) and 4 or 1
if newest ~= ARGV[1] then redis.call('set', KEYS[2], ARGV[1]) end
redis.call('set', KEYS[at], ARGV[2])
return {1}
)lua",
    "17613d67ef6005ba10ebc571b2a76ce12f71cd4f", 2};

}  // namespace kunci::scripts
