#pragma once

#include <kunci/scripts/script.hpp>
#include <kunci/scripts/sha1.hpp>

#include <cstdint>
#include <string_view>

// Each script states its contract in its first line, gets every key in KEYS, and does its one decisive write
// last, since a script that fails half-way is not rolled back.

namespace kunci::scripts {

/// "Mine? Then extend. Free? Take it. Else refused." Safe to repeat with the same token, whatever became of
/// an earlier attempt. A TTL below 1 would delete the key (PEXPIRE), so it is refused.
inline constexpr Script claim{
    R"lua(-- KEYS: 1 lock key; ARGV: 1 token, 2 ttl in ms; returns {1, ttl before or -2} if held by the token now, else {0, the holder's ttl, a digest of his token}
if tonumber(ARGV[2]) < 1 then return redis.error_reply('ERR kunci: the ttl must be at least 1 ms') end
local owner = redis.call('get', KEYS[1])
if owner and owner ~= ARGV[1] then return {0, redis.call('pttl', KEYS[1]), tonumber(redis.sha1hex(owner):sub(1, 8), 16)} end
if not owner then
  redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2])
  return {1, -2}
end
local left = redis.call('pttl', KEYS[1])
if left < tonumber(ARGV[2]) then redis.call('pexpire', KEYS[1], ARGV[2]) end
return {1, left}
)lua",
    "d9c1d8b3aba9a1163ba81e733c8a3918aeb4bb73", 1};

/// What `claim` tells of a holder with this token: enough to tell one from another, and no secret.
[[nodiscard]] constexpr std::int64_t holder_digest(std::string_view token) {
    std::int64_t digest = 0;
    const auto hex = sha1_hex(token);
    for (const char digit : std::string_view{hex.data(), 8}) {
        digest = digest * 16 + (digit <= '9' ? digit - '0' : digit - 'a' + 10);
    }
    return digest;
}

/// Extends the key and never creates it, so a tenure that is over stays over. A late duplicate is harmless.
///
/// It shortens the key in one case: the server's clock was set back. The key would then outlive a dead holder by that step. The
/// proof is that far more than `ttl` is left, though the key still ends at the time of day that its holder expects. A longer
/// refresh by somebody else moves that time. A user without the right to TIME has no proof.
inline constexpr Script refresh{
    R"lua(-- KEYS: 1 lock key; ARGV: 1 token, 2 ttl in ms, 3 when the holder expects the key to end, in ms since 1970 (or missing); returns the ttl before (-1: there was none), or -2 if the token does not hold it
if tonumber(ARGV[2]) < 1 then return redis.error_reply('ERR kunci: the ttl must be at least 1 ms') end
if redis.call('get', KEYS[1]) ~= ARGV[1] then return -2 end
local left, ttl, expected = redis.call('pttl', KEYS[1]), tonumber(ARGV[2]), tonumber(ARGV[3] or '')
local time = expected and left > 2 * ttl and redis.pcall('time')
local set_back = time and time[1] and math.abs(time[1] * 1000 + time[2] / 1000 + left - expected) <= ttl
if left < ttl or set_back then redis.call('pexpire', KEYS[1], ARGV[2]) end
return left
)lua",
    "9883b6e31fe823799c75e62eb3ed18958f9c6efa", 1};

/// Compare, then delete, or leave it taken for a while: nobody else's lock is ever touched. What is left there is not the
/// token, so that nothing late can prolong it; unless the server is out of memory.
inline constexpr Script release{
    R"lua(-- KEYS: 1 lock key; ARGV: 1 token, 2 how long to leave it taken, in ms (or missing); returns 1 if the token held it until now, else 0
if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
if not ARGV[2] then return redis.call('del', KEYS[1]) end
if not redis.pcall('set', KEYS[1], 'released', 'px', ARGV[2]).err then return 1 end
return redis.call('pexpire', KEYS[1], ARGV[2])
)lua",
    "730888dcb927761340bf72a0d05dc7b4445e7d09", 1};

}  // namespace kunci::scripts
