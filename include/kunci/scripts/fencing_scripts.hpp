#pragma once

#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/scripts/script.hpp>

// The scripts for fencing tokens. Lua numbers represent integers below 2^53 exactly. The scripts format them
// with '%.0f', because Lua's default format would give 1.7e+15.

namespace kunci::scripts {

/// Like `claim`, but also gives the tenure a fencing token that is larger than all earlier ones.
///
/// Tokens follow the server's clock in microseconds. The counter lives for the claim's ttl, plus one day,
/// plus the time by which it is ahead of that clock. So when the counter expires, the clock has passed it,
/// and the next token is still larger.
///
/// A repeated claim passes the token that the tenure already has, without the limit in ARGV[4]. So does a
/// claim that restores the key on a node that lost it. The counter is then raised to at least that token.
inline constexpr Script fenced_claim{
    R"lua(-- KEYS: 1 lock key, 2 its fencing counter; ARGV: 1 token, 2 ttl in ms, 3 the least number, 4 how far that may be from the server's clock, in us (or missing: it is taken as it is); returns {1, ttl before or -2, number, the server's clock in us} if held by the token now, else as claim
if tonumber(ARGV[2]) < 1 then return redis.error_reply('ERR kunci: the ttl must be at least 1 ms') end
local owner = redis.call('get', KEYS[1])
if owner and owner:sub(33) == '/next waiter' and owner:sub(17, 32) == redis.sha1hex(ARGV[1]):sub(1, 16) then owner = false end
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
    "525555ea4f3284499453e0a728659fca1dd2d7d2", 2};

/// The half of `fenced_claim` that advances the counter. It does not look at the lock. A cluster runs no script
/// with two keys while their slot is being moved; engine/protocol/node/fencing_steps.hpp then uses this one.
inline constexpr Script next_number{
    R"lua(-- KEYS: 1 the fencing counter of a lock; ARGV: 1 the lock's ttl in ms; returns the next number
local last = redis.pcall('get', KEYS[1]) or '0'
if type(last) ~= 'string' or not last:find('^%d+$') then return redis.error_reply('ERR kunci: the fencing counter of this lock is no number') end
local time = redis.call('time')
local now = time[1] * 1000000 + time[2]
local number = math.max(now, last + 1)
if number > 9007199254740991 then return redis.error_reply('ERR kunci: the next fencing token of this lock would be beyond 2^53 - 1') end
redis.call('set', KEYS[1], string.format('%.0f', number), 'px', ARGV[1] + 86400000 + math.floor((number - now) / 1000))
return number
)lua",
    "f09635baadf60366bb53ef74ec1c0861af76f9b8", 1};

/// Reads a value for a holder of the lock that protects it. Refuses if a newer holder has accessed the value.
/// A read counts as an access, because the holder's next write depends on it.
///
/// If the data key is also a lock key, the value is stored under the spare key. The script takes the data key
/// for a lock key if it has a fencing counter. The exception is a data key that never expires, because every
/// lock has a TTL. Once a value is under the spare key, it stays there.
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

/// Writes a value for a holder of the lock that protects it. Refuses if a newer holder has accessed the
/// value. The keys are the same as for `fenced_get`.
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
