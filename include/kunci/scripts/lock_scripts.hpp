#pragma once

#include <kunci/scripts/script.hpp>
#include <kunci/scripts/sha1.hpp>

#include <cstdint>
#include <string_view>

// Each script states its contract in its first comment, and then names its keys and arguments. It receives every
// key in KEYS. Its one decisive write comes last, because Redis does not roll back a script that fails halfway.
//
// A script that grants or extends a lock writes even if the TTL is long enough already. From Redis 7.2 on, a
// WAIT behind it would otherwise succeed at once, whatever the replicas have.

namespace kunci::scripts {

/// Takes the lock if it is free, extends it if the token already holds it, and refuses otherwise. Safe to
/// retry with the same token, whatever the outcome of an earlier attempt. Rejects a TTL below 1 ms, for which
/// PEXPIRE would delete the key.
///
/// A lock that is reserved for the waiter with this token counts as free. See queue_scripts.hpp.
inline constexpr Script claim{
    R"lua(-- KEYS: the lock
-- ARGV: the token, and the ttl in ms
-- returns {1, the ttl before or -2} if the token holds the lock now,
--   else {0, the holder's ttl, a digest of its token}
local lock = KEYS[1]
local token, ttl = ARGV[1], ARGV[2]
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
if not owner then
  redis.call('set', lock, token, 'px', ttl)
  return {1, -2}
end
local left = redis.call('pttl', lock)
redis.call('pexpire', lock, left < tonumber(ttl) and ttl or string.format('%.0f', left))
return {1, left}
)lua",
    "ace8b711cbbb000baef84f9d689c56b1f598ff74", 1};

/// Returns the digest that `claim` reports for a holder with this token. The digest distinguishes holders
/// without revealing their tokens.
[[nodiscard]] constexpr std::int64_t holder_digest(std::string_view token) {
    std::int64_t digest = 0;
    const auto hex = sha1_hex(token);
    for (const char digit : std::string_view{hex.data(), 8}) {
        digest = digest * 16 + (digit <= '9' ? digit - '0' : digit - 'a' + 10);
    }
    return digest;
}

/// Extends the key. Never creates it, so an ended tenure is never revived. A late duplicate is harmless.
///
/// The script shortens the key in one case: the server's clock was set back. The key would otherwise outlive
/// a dead holder by the size of that step. Two facts together prove the step: more than twice `ttl` is left,
/// and the key still expires at the wall-clock time that its holder expects. A longer refresh by another
/// client changes that time, so it is not mistaken for a step. If the Redis user may not call TIME, the
/// script never shortens the key.
inline constexpr Script refresh{
    R"lua(-- KEYS: the lock
-- ARGV: the token, and the ttl in ms;
--   then, or missing, when the holder expects the key to end, in ms since 1970
-- returns the ttl before (-1: there was none), or -2 if the token does not hold the lock
local lock = KEYS[1]
local token, ttl, expected_end = ARGV[1], ARGV[2], tonumber(ARGV[3] or '')
if tonumber(ttl) < 1 then
  return redis.error_reply('ERR kunci: the ttl must be at least 1 ms')
end
if redis.call('get', lock) ~= token then return -2 end
local left = redis.call('pttl', lock)
local time = expected_end and left > 2 * tonumber(ttl) and redis.pcall('time')
local now = time and time[1] and time[1] * 1000 + time[2] / 1000
local is_set_back = now and math.abs(now + left - expected_end) <= tonumber(ttl)
local renews = left < tonumber(ttl) or is_set_back
redis.call('pexpire', lock, renews and ttl or string.format('%.0f', left))
return left
)lua",
    "0039223dd149d45b8bfad7039c95985afa2baf42", 1};

/// Deletes the key if it holds the token, so another holder's lock is never touched. With `keep_for`, leaves the
/// key taken for that long instead. The value then becomes "released", so that a late command with the token
/// cannot extend the key. If the server is out of memory, the token stays and only the TTL is set.
inline constexpr Script release{
    R"lua(-- KEYS: the lock
-- ARGV: the token; then, or missing, how long to leave the lock taken, in ms
-- returns 1 if the token held the lock until now, else 0
local lock = KEYS[1]
local token, keep_for = ARGV[1], ARGV[2]
if redis.call('get', lock) ~= token then return 0 end
if not keep_for then return redis.call('del', lock) end
if not redis.pcall('set', lock, 'released', 'px', keep_for).err then return 1 end
return redis.call('pexpire', lock, keep_for)
)lua",
    "824e7b285a8935d73acc86a0acbcfba90d2dd654", 1};

}  // namespace kunci::scripts
