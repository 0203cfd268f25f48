#pragma once

#include <kunci/engine/scripts/script.hpp>
#include <kunci/engine/scripts/sha1.hpp>

#include <cstdint>
#include <string_view>

// The scripts for a lock with one holder. They write each key as KEYS[n], because some proxies refuse any other
// spelling.
//
// A script that grants or extends a lock writes even if the TTL is long enough already. From Redis 7.2 on, a
// WAIT behind it would otherwise succeed at once, whatever the replicas have.

namespace kunci::detail::scripts {

// NOLINTBEGIN(*-avoid-c-arrays): `joined` needs the sizes

inline constexpr char check_ttl[] = R"lua(if tonumber(ttl) < 1 then
  return redis.error_reply('ERR kunci: the ttl must be at least 1 ms')
end
)lua";

inline constexpr char clock_function[] = R"lua(
local function microseconds()
  local time = redis.call('time')
  return time[1] * 1000000 + time[2]
end
)lua";

inline constexpr char name_constants[] = R"lua(
-- A waiter's name is its client's id, the start of its token's SHA-1, any kind, and a suffix.
local DIGITS = 16 -- of each of the first two
local NEXT_WAITER = '/next waiter'
)lua";

inline constexpr char digest_function[] = R"lua(
-- Tells holders apart without revealing their tokens.
local function digest_of(owner) return tonumber(redis.sha1hex(owner):sub(1, 8), 16) end
)lua";

inline constexpr char intent_constants[] = R"lua(
-- The member by which a writer that a group has refused asks for a gap.
local WRITER_INTENT = '!writer'
local INTENT_SCORE = '-4294967296'
)lua";

inline constexpr char owner_function[] = R"lua(
-- Returns the value of the lock, or false if it is free or reserved for this token;
--   then whether it is reserved.
local function owner_for(claimant)
  local owner = redis.pcall('get', KEYS[1])
  if type(owner) == 'table' then
    local last = redis.pcall('zrange', KEYS[1], '-1', '-1')[1]
    if last and last:find('^%x+%*') then redis.pcall('zadd', KEYS[1], INTENT_SCORE, WRITER_INTENT) end
    return redis.call('get', KEYS[1]) -- raises the error
  end
  if not owner or owner:sub(2 * DIGITS + 1) ~= NEXT_WAITER then return owner end
  local without_label = claimant:match('^[^/]*')
  local is_mine = owner:sub(DIGITS + 1, 2 * DIGITS) == redis.sha1hex(without_label):sub(1, DIGITS)
  return not is_mine and owner, is_mine
end

-- Fails only on a server whose scripts are not atomic, if a rival has come since owner_for.
local function take(claimant, span, is_reserved)
  return redis.call('set', KEYS[1], claimant, is_reserved and 'xx' or 'nx', 'px', span)
end

local function refusal(owner)
  return {0, redis.call('pttl', KEYS[1]), digest_of(owner or redis.call('get', KEYS[1]) or '')}
end
)lua";

// NOLINTEND(*-avoid-c-arrays)

inline constexpr auto claim_text =
    joined(R"lua(-- KEYS: the lock
-- ARGV: the token, and the ttl in ms
-- returns {1, the ttl before or -2} if the token holds the lock now,
--   else {0, the holder's ttl, a digest of its token}
local token, ttl = ARGV[1], ARGV[2]
)lua",
           check_ttl, name_constants, digest_function, intent_constants, owner_function, R"lua(
local owner, is_reserved = owner_for(token)
if not owner and take(token, ttl, is_reserved) then return {1, -2} end
if owner ~= token then return refusal(owner) end
local left = redis.call('pttl', KEYS[1])
redis.call('pexpire', KEYS[1], left < tonumber(ttl) and ttl or string.format('%.0f', left))
return {1, left}
)lua");

/// Takes the lock if it is free, extends it if the token already holds it, and refuses otherwise. Safe to
/// retry with the same token, whatever the outcome of an earlier attempt. Rejects a TTL below 1 ms, for which
/// PEXPIRE would delete the key.
///
/// A lock that is reserved for the waiter with this token counts as free: see queue_functions.hpp. A shared lock
/// gives WRONGTYPE, and keeps the writer intent: see group_functions.hpp.
inline constexpr Script claim{claim_text, "138a9cfa4c826a2bb096fc39f44789c8f780ca85", 1, array_reply};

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

inline constexpr auto refresh_text =
    joined(R"lua(-- KEYS: the lock
-- ARGV: the token, and the ttl in ms;
--   then, or missing, when the holder expects the key to end, in ms since 1970
-- returns the ttl before (-1: there was none), or -2 if the token does not hold the lock
local token, ttl, expected_end = ARGV[1], ARGV[2], tonumber(ARGV[3] or '')
)lua",
           check_ttl, R"lua(if redis.call('get', KEYS[1]) ~= token then return -2 end
local left = redis.call('pttl', KEYS[1])
local time = expected_end and left > 2 * tonumber(ttl) and redis.pcall('time')
local now = time and time[1] and time[1] * 1000 + time[2] / 1000
local is_set_back = now and math.abs(now + left - expected_end) <= tonumber(ttl)
local renews = left < tonumber(ttl) or is_set_back
redis.call('pexpire', KEYS[1], renews and ttl or string.format('%.0f', left))
return left
)lua");

/// Extends the key. Never creates it, so an ended tenure is never revived. A late duplicate is harmless.
///
/// The script shortens the key in one case: the server's clock was set back. The key would otherwise outlive
/// a dead holder by the size of that step. Two facts together prove the step: more than twice `ttl` is left,
/// and the key still expires at the wall-clock time that its holder expects. A longer refresh by another
/// client changes that time, so it is not mistaken for a step. If the Redis user may not call TIME, the
/// script never shortens the key.
inline constexpr Script refresh{refresh_text, "1caeb460efdfa8a8902e688c36a38f05c6fd6ab3", 1, integer_reply};

/// Deletes the key if it holds the token, so another holder's lock is never touched. With `keep_for`, leaves the
/// key taken for that long instead. The value then becomes "released", so that a late command with the token
/// cannot extend the key. If the server is out of memory, the token stays and only the TTL is set.
inline constexpr Script release{
    R"lua(-- KEYS: the lock
-- ARGV: the token; then, or missing, how long to leave the lock taken, in ms
-- returns 1 if the token held the lock until now, else 0
local token, keep_for = ARGV[1], ARGV[2]
if redis.call('get', KEYS[1]) ~= token then return 0 end
if not keep_for then return redis.call('del', KEYS[1]) end
if not redis.pcall('set', KEYS[1], 'released', 'px', keep_for).err then return 1 end
return redis.call('pexpire', KEYS[1], keep_for)
)lua",
    "a834a288ebf57dfd662c2881be4e24d87d36949a", 1, integer_reply};

}  // namespace kunci::detail::scripts
