#pragma once

#include <kunci/scripts/fencing_scripts.hpp>
#include <kunci/scripts/group_functions.hpp>
#include <kunci/scripts/queue_scripts.hpp>
#include <kunci/scripts/script.hpp>

// The scripts for a lock that has several holders. Their replies have the forms of those for one holder.
//
// Only `fits` decides who may hold the lock. The queue decides who is next, so a failure there is ignored.

namespace kunci::scripts {

inline constexpr auto shared_claim_text = joined(
    R"lua(-- KEYS: the lock; then, or missing, the three keys of its queue; then, or missing, its fencing counter
-- ARGV: the token, the ttl in ms, and 1 if the caller can wait for a gap, else 0
-- returns the same as claim or fenced_claim; a refusal ends with 1 if only the queue is its cause
local lock, mark = KEYS[1], KEYS[4] and KEYS[2]
local counter = KEYS[5] or not KEYS[4] and KEYS[2]
local token, ttl, can_wait = ARGV[1], tonumber(ARGV[2]), ARGV[3] == '1'
if ttl < 1 then return redis.error_reply('ERR kunci: the ttl must be at least 1 ms') end
)lua",
    limit_function, member_functions, R"lua(local function admit(span, is_alone)
  put(token, ms + span, is_alone)
  if not redis.call('set', lock, 'released', 'nx', 'px', '1') then return end
  redis.call('del', lock)
  return redis.error_reply('ERR kunci: this server cannot share a lock: SET NX overwrites a sorted set')
end
local function test_writes(is_free) -- they change nothing, but need the rights
  redis.call('zadd', lock, 'xx', '0', '')
  redis.call('zrem', lock, '')
  redis.call('set', lock, '', is_free and 'xx' or 'nx', 'px', '1')
  if is_free then redis.call('pexpire', lock, '0') else set_expiry() end
end
local others_wait = mark and redis.pcall('get', mark) == '1'
if key_type == 'none' then
  test_writes(true)
  redis.call('zscore', lock, token)
  redis.call('zrangebyscore', lock, '0', '0')
  redis.call('zcount', lock, '0', '0')
  redis.call('zrange', lock, '0', '0')
  if not (others_wait or counter) then return admit(ttl, true) or {1, -2} end
end
)lua",
    group_functions, R"lua(local left = left_of(token)
local joins_group = mark and can_wait and first_end()
local is_behind = false
if not left and (others_wait or joins_group) then pcall(function()
)lua",
    entry_functions, turn_functions, let_in_functions, R"lua(if others_wait then let_in(nil, fits(token)) end
local first = others_wait and name_at(0)
if first then
  is_behind = can_wait or not fits(first)
  if not is_behind and fits(token) then note_holder() end
elseif joins_group and fits(token) then
  local ends_soon = redis.call('pttl', alive) < 2000
  if ends_soon then redis.call('pexpire', alive, 3000) end -- fails before the hash is made for ever
  is_behind = is_closed(false)
  if ends_soon then redis.call('pexpire', alive, 3000) end
end
end) end

local place = stand_in(token, '/next waiter')
local has_turn = left_of(place) and remove(place)
if has_turn then set_expiry() end
if not left then
  local has_room = fits(token)
  if not has_room or is_behind and not has_turn then
    local holder = owner and owner ~= '' and tonumber(redis.sha1hex(owner):sub(1, 8), 16) or 1
    return {0, next_end(), holder, has_room and 1 or 0}
  end
  if key_type ~= 'none' then test_writes(not last_member()[1]) end
end

local now = clock[1] * 1000000 + clock[2]
local number = counter and tonumber(redis.call('zrangebyscore', lock, 0, 0)[1] or '')
local drawn
if counter and not number then
)lua",
    read_counter, R"lua(  number = math.max(now, last + 1)
)lua",
    check_number, R"lua(  drawn = string.format('%.0f', number)
  redis.call('zadd', lock, 0, drawn)
end
local failure = admit(math.max(left or 0, ttl))
if failure then return failure end
if drawn then
  local ahead = math.floor((number - now) / 1000)
  redis.call('set', counter, drawn, 'px', string.format('%.0f', ttl + 86400000 + ahead))
end
return counter and {1, left or -2, number, now} or {1, left or -2}
)lua");

/// Admits a holder if it fits, or extends one that is a member already. Safe to repeat.
///
/// - A newcomer that can wait is refused while anybody waits. So neither readers nor writers starve.
/// - Any other is refused only while the first waiter has no room. So it can use a gap, and a gap does not refuse it.
/// - A holder is admitted after commands that change nothing. They fail if the user could not keep or release it.
///   ZADD comes first, because it passes under OOM after another write.
/// - A free lock without waiters is taken at once. That saves a quarter of a lone holder's time on the server.
/// - All members get the fencing token of their group. The first that asks for one draws it.
/// - SET NX changes nothing on Redis. It finds a server on which a writer would not be excluded: Kvrocks. The counter
///   is written after it, so that this refusal leaves no key.
inline constexpr Script shared_claim{
    {shared_claim_text.data(), shared_claim_text.size()}, "e604315a85819a1ecec340e937f68dfcb843d173", 1};

/// Moves the end of one member forward. It never revives a member, and leaves the others alone.
///
/// The expiry comes first here. ZADD XX cannot make the key, and passes under OOM only after another write.
inline constexpr Script shared_refresh{
    R"lua(-- KEYS: the lock
-- ARGV: the token, and the ttl in ms
-- returns the token's ttl before, or -2 if it does not hold the lock
local lock = KEYS[1]
local token, ttl = ARGV[1], tonumber(ARGV[2])
if ttl < 1 then return redis.error_reply('ERR kunci: the ttl must be at least 1 ms') end
if redis.call('type', lock).ok ~= 'zset' then return -2 end
local clock = redis.call('time')
local ms = clock[1] * 1000 + math.floor(clock[2] / 1000)
local ends = tonumber(redis.call('zscore', lock, token) or 0)
if ends <= ms then return -2 end
local later = math.max(ends, ms + ttl)
local last = tonumber(redis.call('zrange', lock, -1, -1, 'withscores')[2])
redis.call('pexpire', lock, string.format('%.0f', math.max(later, last) - ms))
redis.call('zadd', lock, 'xx', later, token)
return ends - ms
)lua",
    "97c2cb9b1c7468278d89b8bbe161c0fa6c60e9c5", 1};

inline constexpr auto shared_release_text = joined(
    R"lua(-- KEYS: the lock; then, or missing, the three keys of its queue
-- ARGV: the token, or a waiter's name; then, or missing, how long to leave its place taken, in ms
-- returns 0 if it did not hold the lock, else 2 if the lock had a waiter, else 1
local lock, mark, hash = KEYS[1], KEYS[2], KEYS[4]
local token, keep_for = ARGV[1], ARGV[2]
local has_waiter = mark and redis.pcall('get', mark) == '1'
local members = mark and not (has_waiter or keep_for) and redis.pcall('zrange', lock, '0', '3') or {}
local is_alone = members[#members] == token and (#members == 2 or members[2] == '#' .. token)
if is_alone and #members < 4 and redis.call('pttl', lock) > 0 then
  redis.call('del', lock)
  redis.pcall('pexpire', hash, '5')
  return 1
end
)lua",
    limit_function, member_functions, group_functions, R"lua(local left = left_of(token)
local is_waiter = token:sub(-12) == '/next waiter'
local ended_last = has_waiter and left and last_member()[1] == token
if left and keep_for then
  redis.call('zrem', lock, '@' .. token) -- ZADD passes under OOM only after another write
  put(stand_in(token, '/released'), ms + keep_for)
end
if not owner and (remove(token) or is_waiter and remove(token:sub(17))) then pcall(set_expiry) end
if has_waiter then has_waiter = pcall(function()
)lua",
    entry_functions, turn_functions, let_in_functions,
    R"lua(local has_news = is_waiter and name_at(0) == token or ended_last and first_end()
if is_waiter then drop(token) end
if has_news then call_first(nil, 'first') end
if is_waiter or has_news then set_mark() end
let_in()
end) elseif mark and left and not first_end() then
  redis.pcall('pexpire', hash, '5')
end
return not left and 0 or has_waiter and 2 or 1
)lua");

/// Removes a holder, a waiter or its reservation, and lets the next waiters in.
///
/// - The only holder of a lock without waiters just deletes the key. That saves a quarter of its time on the server.
/// - The first waiter hears if the group will expire sooner. The holders that are left may be dead.
/// - The time of the next gap outlasts a group by 5 ms. Readers that all come back at once must not put it off.
/// - In a slot that is being moved, a script cannot touch a key that it has emptied. So the token is removed last.
inline constexpr Script shared_release{
    {shared_release_text.data(), shared_release_text.size()}, "40f62373ffe125420ea726e9be064079f65ae303", 1};

inline constexpr auto shared_queue_up_text = joined(
    queue_up_arguments, limit_function, member_functions, group_functions, R"lua(local place = me:sub(17)
if left_of(place) then
  put(place, ms + ttl)
  return {1, 0, 0, ticket, -2, 0, 0}
end
local is_free, is_shared = not (owner or first_end()), true
)lua",
    entry_functions, turn_functions, let_in_functions, take_place, R"lua(if owner then note_holder() end
let_in(me)
if left_of(place) then return {1, was_queued, 0, ticket, -2, 0, 0} end
rank = redis.call('zrank', order, me) or 0
local closed_for, look_in = time_to_empty(), next_end() -- before the reply changes the owner
local function next_end() return closed_for > 0 and math.min(closed_for, look_in) or look_in end
)lua",
    reply_to_waiter);

/// `queue_up` for a waiter that will share the lock. Both kinds wait in one queue.
inline constexpr Script shared_queue_up{{shared_queue_up_text.data(), shared_queue_up_text.size()},
                                        "45631415176631fb35bc326f01cf3aee96ab64d3",
                                        4};

}  // namespace kunci::scripts
