#pragma once

// The Lua functions that the scripts of shared locks are made of.
//
// While a lock is shared, its key is a sorted set, called a group. The group expires with its last member. So every
// SET NX fails, and a delete or an eviction ends all holders together. A KIND is "*" and the limit, if there is one.
//
//     member                               score                 meaning
//     32 digits, a KIND, any /label        its end               a holder; this is its token
//     16 digits, a KIND, /next waiter      its end               a reservation
//     16 digits, a KIND, /released         its end               the rest of `hold_at_least`
//     a number                             0                     the fencing token of the group
//     # and one of the first three         its limit - 2^31      so the lowest of these is the strictest limit
//     @ and one of the first three         its start - 2^43      so the lowest of these is the oldest member
//
// Times are the server's, in milliseconds since 1970. The 16 digits are the start of the SHA-1 digest of a token.

namespace kunci::scripts {

// NOLINTBEGIN(*-avoid-c-arrays): `joined` needs the sizes

// Returns the limit in a token, a member or a waiter's name: 1 for an ordinary lock, and `math.huge` for none.
inline constexpr char limit_function[] =
    R"lua(local function limit_of(name)
  local digits = name:match('^%x+%*(%d*)')
  return digits and (tonumber(digits) or math.huge) or 1
end
)lua";

// The script has `limit_function` and has named `lock` before.
//
// The expiry is set after the last ZADD. PEXPIRE can delete the key, and a later ZADD would make it for ever.
inline constexpr char member_functions[] =
    R"lua(local clock = redis.call('time')
local ms = clock[1] * 1000 + math.floor(clock[2] / 1000)
local key_type = redis.call('type', lock).ok
local function last_member() return redis.call('zrange', lock, '-1', '-1', 'withscores') end
local function set_expiry(last_end)
  local left = (last_end or tonumber(last_member()[2] or 0)) - ms
  redis.call('pexpire', lock, left > 0 and string.format('%.0f', left) or '0')
end
local function put(member, ends, is_alone)
  redis.call('zadd', lock, ends, member, ms - 2^43, '@' .. member)
  local limit = limit_of(member)
  if limit < math.huge then redis.call('zadd', lock, limit - 2^31, '#' .. member) end
  set_expiry(is_alone and ends)
end
local function remove(member)
  return redis.call('zrem', lock, member, '#' .. member, '@' .. member) > 0
end
)lua";

// The script has `member_functions` before. Afterwards `owner` is false if the lock is free or a group. Otherwise it is
// the key's value, or "" for another type.
//
// - A member past its end never counts. Each script removes at most 16 of them, so that its cost is bounded.
// - `hand_over` knows no groups, and reserves the whole key. `make_group` turns that into a member.
inline constexpr char group_functions[] =
    R"lua(local function score_from(least)
  local found = redis.call('zrangebyscore', lock, least, '+inf', 'withscores', 'limit', '0', '1')
  return found[2] and tonumber(found[2])
end
local function stand_in(token, word)
  return redis.sha1hex(token):sub(1, 16) .. token:match('%*%d*') .. word
end
local owner = key_type == 'string' and redis.call('get', lock) or key_type ~= 'none' and ''
if key_type == 'zset' and limit_of(last_member()[1]) > 1 then owner = false end
local function make_group()
  if limit_of(owner) == 1 or owner:sub(-12) ~= '/next waiter' then return end
  local left = redis.call('pttl', lock)
  redis.call('pexpire', lock, left) -- changes nothing, but fails before the group is made for ever
  redis.call('del', lock)
  put(owner:sub(17), ms + left, true)
  owner = false
end
if owner then
  make_group()
else
  local dead = redis.call('zrangebyscore', lock, '1', ms, 'limit', '0', '16')
  for _, member in ipairs(dead) do remove(member) end
  if dead[1] then set_expiry() end
end
local function left_of(member)
  local ends = not owner and tonumber(redis.call('zscore', lock, member) or 0)
  return ends and ends > ms and ends - ms
end
local function limit_for(name)
  local lowest = score_from('-2147483648') or 0
  return math.min(limit_of(name), lowest < 0 and lowest + 2^31 or math.huge)
end
local function fits(name)
  if owner then return false end
  local limit = limit_for(name)
  return limit == math.huge or redis.call('zcount', lock, ms + 1, '+inf') < limit
end
local function first_end() return not owner and score_from(ms + 1) end
local function next_end()
  local ends = first_end()
  return ends and ends - ms or redis.call('pttl', lock)
end
)lua";

// The script has the functions of the queue and of the group before.
//
// `let_in` reserves a place for each waiter at the head of the queue that fits, for up to 32. It starts from a free
// lock as `hand_over` does. With `pings`, it drops a killed waiter that has no room. Clients ignore that message.
//
// Holders that overlap never leave the lock free, and a writer that only sends SET NX leaves no trace. So when a gap
// is due, a group lets nobody in who can wait, until it is empty. That is done only while it is cheap:
// - Readers wait until the oldest member has stayed for 900 ms. The gap is left out if one has stayed longer.
// - With a limit, that time is 100 ms, because free places stand idle. Otherwise the gap is one of those places.
inline constexpr char let_in_functions[] =
    R"lua(local function is_gap_due() return gap == 'due' and gap_left <= 0 end
local function time_to_empty()
  if not (is_gap_due() and first_end()) then return 0 end
  local oldest = ms - 2^43 - score_from('-inf')
  return (score_from('-2147483648') < 0 and 100 or 900) - math.max(oldest, -gap_left)
end
local function is_closed(leaves_place)
  if is_in_gap() or time_to_empty() > 0 then return true end
  if is_gap_due() and leaves_place then
    set_gap('open', 57)
    return true
  end
  if is_gap_due() then gap = 'open' end
  plan_gap()
  return false
end
local function first_waiter()
  local name = name_at(0)
  while name and entry_of(name) <= 0 do
    drop(name)
    name = name_at(0)
  end
  return name
end
local function reserve_place(name, me)
  local left, ttl, kind = entry_of(name)
  if name == me or is_called(name, kind, 'turn', 0) then put(name:sub(17), ms + math.min(ttl, left)) end
  drop(name)
  local near = name_at(64)
  if near then tell('near', near) end
end
local function let_in(me, pings)
  if not (owner or first_end() or is_in_gap()) then
    local name, is_reserved = pass_on(me)
    set_mark()
    if not is_reserved then return end
    owner = name
    make_group()
  end
  local was_first, was_in_gap = name_at(0), is_in_gap()
  for _ = 1, 32 do
    local name = first_waiter()
    if not name then break end
    if fits(name) then
      if is_closed(limit_for(name) < math.huge) then break end
      reserve_place(name, me)
    else
      if not pings or is_called(name, select(3, entry_of(name)), 'ping', 0) then break end
      drop(name)
    end
  end
  if name_at(0) ~= was_first or is_in_gap() ~= was_in_gap then
    call_first(me, is_in_gap() and 'gap' or 'first', 'first')
    set_mark()
  end
end
)lua";

// NOLINTEND(*-avoid-c-arrays)

}  // namespace kunci::scripts
