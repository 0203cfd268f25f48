#pragma once

#include <kunci/scripts/group_functions.hpp>
#include <kunci/scripts/script.hpp>

namespace kunci::scripts {

inline constexpr auto holders_text = joined(
    R"lua(-- KEYS: the lock; then, or both missing, the sorted set and the hash of its queue
-- ARGV: the most members to look at
-- returns {
--   the limit in force, or 0 if the lock is free, or -1 if it is shared without a limit,
--   the number of waiters, or -1 if it is unknown,
--   the three numbers of holders, of reservations, and of rests of hold_at_least,
--   a list with {a digest of its token, its label, its ttl or -1} for each holder looked at}
local lock, order, alive = KEYS[1], KEYS[2], KEYS[3]
local most = tonumber(ARGV[1])
local limit, unseen, reserved, kept, list = 1, 0, 0, 0, {}
local function microseconds()
  local time = redis.call('time')
  return time[1] * 1000000 + time[2]
end
)lua",
    limit_function, R"lua(local function note(name, left, digits_of_stand_in)
  local digits, rest = name:match('^([0-9a-f]*)%*?%d*(.*)')
  if #digits == digits_of_stand_in and rest == '/next waiter' then
    reserved = reserved + 1
  elseif name == 'released' or #digits == 16 and rest == '/released' then
    kept = kept + 1
  elseif #digits == 32 and (rest == '' or rest:sub(1, 1) == '/') then
    list[#list + 1] = {redis.sha1hex(name):sub(1, 16), rest:sub(2), left}
  end
end
local function is_group()
  if redis.call('type', lock).ok ~= 'zset' then return false end
  return limit_of(redis.call('zrange', lock, -1, -1)[1]) ~= 1
end
local function limit_of_group(ms)
  for i, entry in ipairs(redis.call('zrangebyscore', lock, -2^31, -1, 'limit', 0, most)) do
    local ends = tonumber(redis.call('zscore', lock, entry:sub(2)) or 0)
    if ends > ms or i == most then return limit_of(entry:sub(2)) end
  end
  return math.huge
end
local function count_waiters()
  local last = order and redis.call('zrange', order, -1, -1)[1]
  if not last then return order and 0 or -1 end
  local count, now = redis.call('zrank', order, last) + 1, microseconds()
  for _, name in ipairs(redis.call('zrange', order, 0, most - 1)) do
    local entry = redis.call('hget', alive, name) or '0'
    if tonumber(entry:match('^%d+') or 0) <= now then count = count - 1 end
  end
  return count
end

local owner = redis.pcall('get', lock)
if not owner then
  limit = 0
elseif type(owner) == 'string' then
  note(owner, redis.call('pttl', lock), 32)
  if reserved == 1 then limit = limit_of(owner) end
elseif not owner.err:find('WRONGTYPE') then
  return owner
elseif is_group() then
  local ms = math.floor(microseconds() / 1000)
  local found = redis.call('zrangebyscore', lock, ms + 1, '+inf', 'withscores', 'limit', 0, most)
  for i = 1, #found, 2 do note(found[i], found[i + 1] - ms, 16) end
  unseen = redis.call('zcount', lock, ms + 1, '+inf') - #found / 2
  limit = limit_of_group(ms)
end
if limit == math.huge then limit = -1 end
local is_counted, waiters = pcall(count_waiters)
return {limit, is_counted and waiters or -1, #list + unseen, reserved, kept, list}
)lua");

/// Tells who holds a lock, and writes nothing. No token leaves the server. group_functions.hpp describes the key of
/// a shared lock, and queue_scripts.hpp the queue.
///
/// - A key that is a string takes only GET and PTTL. A failure in the queue only hides the number of waiters.
/// - It looks at a bounded number of members, limits and waiters. Those beyond count as holders, and as alive.
/// - It starts with the members that end first. Reservations are short, so they are among those.
/// - The queue is counted with ZRANK, because its rights do not include ZCARD.
inline constexpr Script holders{
    {holders_text.data(), holders_text.size()}, "684f1fab8a4dd110ddadd5d643c454ed8059a44a", 3};

}  // namespace kunci::scripts
