#pragma once

#include <kunci/engine/scripts/group_functions.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>

namespace kunci::detail::scripts {

inline constexpr auto holders_text = joined(
    R"lua(-- KEYS: the lock; then, or both missing, the sorted set and the hash of its queue
-- ARGV: the most members to look at
-- returns {
--   the limit in force, or 0 if the lock is free, or -1 if it is shared without a limit,
--   the number of waiters, or -1 if it is unknown,
--   the three numbers of holders, of reservations, and of rests of hold_at_least,
--   a list with {a digest of its token, its label, its ttl or -1} for each holder looked at}
local most = tonumber(ARGV[1])
)lua",
    clock_function, name_constants, limit_function, R"lua(
-- Counts the value of the lock, or a member of its group, into `tally`.
local function note(tally, name, left, digits_of_reservation)
  local digits, rest = name:match('^([0-9a-f]*)%*?%d*(.*)')
  if #digits == digits_of_reservation and rest == NEXT_WAITER then
    tally.reserved = tally.reserved + 1
  elseif name == 'released' or #digits == DIGITS and rest == '/released' then
    tally.kept = tally.kept + 1
  elseif #digits == 2 * DIGITS and (rest == '' or rest:sub(1, 1) == '/') then
    tally.list[#tally.list + 1] = {redis.sha1hex(name):sub(1, DIGITS), rest:sub(2), math.floor(left)}
  end
end

local function is_group()
  if redis.call('type', KEYS[1]).ok ~= 'zset' then return false end
  return limit_of(redis.call('zrange', KEYS[1], -1, -1)[1]) ~= 1
end

local function limit_of_group(now)
  for i, entry in ipairs(redis.call('zrangebyscore', KEYS[1], -LIMIT_OFFSET, -1, 'limit', 0, most)) do
    local ends = tonumber(redis.call('zscore', KEYS[1], entry:sub(2)) or 0)
    if ends > now or i == most then return limit_of(entry:sub(2)) end
  end
  return math.huge
end

local function count_waiters()
  if not KEYS[2] then return -1 end
  local last = redis.call('zrange', KEYS[2], -1, -1)[1]
  if not last then return 0 end
  local count, now = redis.call('zrank', KEYS[2], last) + 1, microseconds()
  for _, name in ipairs(redis.call('zrange', KEYS[2], 0, most - 1)) do
    local entry = redis.call('hget', KEYS[3], name) or '0'
    if tonumber(entry:match('^%d+') or 0) <= now then count = count - 1 end
  end
  return count
end

local tally = {reserved = 0, kept = 0, list = {}}
local limit, unseen = 1, 0
local owner = redis.pcall('get', KEYS[1])
if not owner then
  limit = 0
elseif type(owner) == 'string' then
  note(tally, owner, redis.call('pttl', KEYS[1]), 2 * DIGITS)
  if tally.reserved == 1 then limit = limit_of(owner) end
elseif not owner.err:find('WRONGTYPE') then
  return owner
elseif is_group() then
  local now = math.floor(microseconds() / 1000)
  local found = redis.call('zrangebyscore', KEYS[1], now + 1, '+inf', 'withscores', 'limit', 0, most)
  for i = 1, #found, 2 do note(tally, found[i], found[i + 1] - now, DIGITS) end
  unseen = redis.call('zcount', KEYS[1], now + 1, '+inf') - math.floor(#found / 2)
  limit = limit_of_group(now)
end
if limit == math.huge then limit = -1 end
local is_counted, waiters = pcall(count_waiters)
return {limit, is_counted and waiters or -1, #tally.list + unseen, tally.reserved, tally.kept, tally.list}
)lua");

/// Tells who holds a lock, and writes nothing. No token leaves the server. group_functions.hpp describes the key of
/// a shared lock, and queue_functions.hpp the queue.
///
/// - A key that is a string takes only GET and PTTL. A failure in the queue only hides the number of waiters.
/// - It looks at a bounded number of members, limits and waiters. Those beyond count as holders, and as alive.
/// - It starts with the members that end first. Reservations are short, so they are among those.
/// - The queue is counted with ZRANK, because its rights do not include ZCARD.
inline constexpr Script holders{holders_text, "1428b0fc36e6d6c19c6dbf7b03291539841eb98b", 3, array_reply};

}  // namespace kunci::detail::scripts
