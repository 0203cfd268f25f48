#pragma once

#include <kunci/scripts/script.hpp>
#include <kunci/scripts/sha1.hpp>

#include <cstdint>
#include <string_view>

// Each script states its contract in its first comment and receives every key in KEYS. Its one decisive write
// comes last, because Redis does not roll back a script that fails halfway.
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
    R"lua(-- KEYS: 1 lock key; ARGV: 1 token, 2 ttl in ms; returns {1, ttl before or -2} if held by the token now, else {0, the holder's ttl, a digest of its token}
if tonumber(ARGV[2]) < 1 then return redis.error_reply('ERR kunci: the ttl must be at least 1 ms') end
local owner = redis.call('get', KEYS[1])
if owner and owner:sub(33) == '/next waiter' and owner:sub(17, 32) == redis.sha1hex(ARGV[1]):sub(1, 16) then owner = false end
if owner and owner ~= ARGV[1] then return {0, redis.call('pttl', KEYS[1]), tonumber(redis.sha1hex(owner):sub(1, 8), 16)} end
if not owner then
  redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2])
  return {1, -2}
end
local left = redis.call('pttl', KEYS[1])
redis.call('pexpire', KEYS[1], left < tonumber(ARGV[2]) and ARGV[2] or string.format('%.0f', left))
return {1, left}
)lua",
    "44fea682b1d0072d37cfd4fc4782814605aa417d", 1};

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
    R"lua(-- KEYS: 1 lock key; ARGV: 1 token, 2 ttl in ms, 3 when the holder expects the key to end, in ms since 1970 (or missing); returns the ttl before (-1: there was none), or -2 if the token does not hold it
if tonumber(ARGV[2]) < 1 then return redis.error_reply('ERR kunci: the ttl must be at least 1 ms') end
if redis.call('get', KEYS[1]) ~= ARGV[1] then return -2 end
local left, ttl, expected = redis.call('pttl', KEYS[1]), tonumber(ARGV[2]), tonumber(ARGV[3] or '')
local time = expected and left > 2 * ttl and redis.pcall('time')
local set_back = time and time[1] and math.abs(time[1] * 1000 + time[2] / 1000 + left - expected) <= ttl
redis.call('pexpire', KEYS[1], (left < ttl or set_back) and ARGV[2] or string.format('%.0f', left))
return left
)lua",
    "299f0a449b40ee1c5459360f147442e569562afc", 1};

/// Deletes the key if it holds the token, so another holder's lock is never touched. With ARGV[2], leaves the
/// key taken for that long instead. The value then becomes "released", so that a late command with the token
/// cannot extend the key. If the server is out of memory, the token stays and only the TTL is set.
inline constexpr Script release{
    R"lua(-- KEYS: 1 lock key; ARGV: 1 token, 2 how long to leave it taken, in ms (or missing); returns 1 if the token held it until now, else 0
if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
if not ARGV[2] then return redis.call('del', KEYS[1]) end
if not redis.pcall('set', KEYS[1], 'released', 'px', ARGV[2]).err then return 1 end
return redis.call('pexpire', KEYS[1], ARGV[2])
)lua",
    "730888dcb927761340bf72a0d05dc7b4445e7d09", 1};

}  // namespace kunci::scripts
