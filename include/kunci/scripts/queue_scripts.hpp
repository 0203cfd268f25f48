#pragma once

#include <kunci/scripts/script.hpp>

#include <string_view>

// The scripts for the queue in which the waiters of a lock take turns.
//
// The queue decides who is next, never who holds the lock. A release sets the lock key to the name of the
// first waiter, and sends that waiter a message. Such a reservation keeps other clients out like any foreign
// value. The waiter then takes the lock with `claim` or `fenced_claim`, like a free one.
//
//     key                      type        content
//     waiters:{LOCK}           string      the mark: it exists while the queue is not empty
//     waiters-order:{LOCK}     sorted set  the name of each waiter, with its ticket as the score
//     waiters-alive:{LOCK}     hash        the fields below; a TIME is the server's, in microseconds
//
//     field       value
//     each name   its entry: the TIME until which it counts, the TTL of its reservation in ms, and its kind
//     gap         "due TIME", "open TIME" until then, or "used TIME" if the lock was seen taken in that gap
//     teller      the name of the last waiter of the kind "tells" that has had its turn
//     grace       the TIME until which a waiter that does not listen keeps its turn
//
//     kind        the waiter
//     polls       has no subscription
//     listens     has one
//     tells       has one, and its release will send a message
//     none        is of version 0.2.0; it has one, and would not wake at the end of a gap
//
// The mark makes a release without waiters cheap: one DEL removes the lock and finds the mark. That adds
// 0.6 % to the time of a lone lock, where an EXISTS adds 2 %. Each key in KEYS costs as much again, so such a
// release names only the mark. All three are in the slot of the lock.
//
// The scripts run on Lua 5.1 and 5.4. The newer one does not convert a string for `math.min` or `math.max`.

namespace kunci::scripts {

/// A waiter's name is the id of its client, the start of the SHA-1 digest of its token, and this suffix. The id
/// and the digest have 16 hexadecimal digits each. So a name looks like a token with a label, and every version
/// of kunci shows a reserved lock as held by "next waiter". The kind of a shared token stands before the suffix.
inline constexpr std::string_view waiter_suffix = "/next waiter";
/// A client's channel is this prefix and its id. A message is "turn", "gap", "first" or "near", the waiter's
/// name, and the lock key, with a space between them.
inline constexpr std::string_view channel_prefix = "kunci:";

// NOLINTBEGIN(*-avoid-c-arrays): `joined` needs the sizes

// Each script that uses the queue has these functions, and has named `lock` and `mark` before.
//
// `call_first` sends a message to the first waiter that is alive, and drops those ahead of it. `me` needs no
// message. PUBLISH counts its receivers, so a killed process is skipped at once.
//
// A waiter that polls may lack the right to publish. So the first one that listens counts as first, too.
//
// After a change of master nobody is counted, though the messages may still arrive through the old master. So
// only one such waiter is told that it has the turn. And they keep their places if nobody else is found.
inline constexpr char entry_functions[] =
    R"lua(local order = 'waiters-order' .. mark:sub(8)
local alive = 'waiters-alive' .. mark:sub(8)
local time = redis.call('time')
local now = time[1] * 1000000 + time[2]
local grace = 2000
local function ms_until(at) return math.ceil((at - now) / 1000) end
local function time_in(ms) return string.format('%.0f', now + ms * 1000) end
local function name_at(rank) return redis.call('zrange', order, rank, rank)[1] end
local function entry_of(name)
  local entry = redis.call('hget', alive, name) or '0 0'
  local ends, ttl, kind = entry:match('(%d+) (%d+) ?(%a*)')
  return ms_until(ends), tonumber(ttl), kind
end
local function drop(name)
  redis.call('zrem', order, name)
  redis.call('hdel', alive, name)
end
local function tell(word, name)
  local channel = 'kunci:' .. name:sub(1, 16)
  return redis.pcall('publish', channel, word .. ' ' .. name .. ' ' .. lock) ~= 0
end
local function has_grace()
  local left = ms_until(redis.call('hget', alive, 'grace') or 0)
  return left > 0 and left <= grace
end
local function first_listener()
  for _, name in ipairs(redis.call('zrange', order, 0, 15)) do
    local left, _, kind = entry_of(name)
    if left > 0 and kind ~= 'polls' then return name end
  end
end
local function is_called(name, kind, word, deaf)
  if (deaf == 0 or tell('first', name)) and tell(word, name) then return true end
  return kind == 'polls' or has_grace()
end
local function call_first(me, word, word_for_old)
  local deaf = 0
  while true do
    local name = name_at(deaf)
    if not name then return end
    local left, ttl, kind = entry_of(name)
    if left <= 0 then
      drop(name)
    elseif name == me or is_called(name, kind, kind == '' and word_for_old or word, deaf) then
      for _ = 1, deaf do drop(name_at(0)) end
      local listener = kind == 'polls' and first_listener()
      if listener and listener ~= me then tell('first', listener) end
      return name, math.min(ttl, left), kind
    else
      deaf = deaf + 1
    end
  end
end
local function set_mark()
  local left = redis.call('pttl', order)
  if left > 0 then
    redis.call('set', mark, 1, 'px', left)
  else
    redis.call('del', mark)
  end
end
)lua";

// `pass_on` reserves a free lock for the first waiter, or leaves it free for a gap. It returns that waiter, and
// whether the lock is reserved.
//
// A gap is for the clients that do not queue. They may leave no trace, so it comes whether or not they exist.
// - It lasts 57 ms, for a client that asks every 50 ms. The next is due 970 ms later, so gaps take 6 % of the time.
// - The first waiter looks at it every 10 ms. If the lock is taken, other such clients may miss the gap. The next
//   is then due after 250 ms, or when the queue has had the lock for as long as they had.
// - These times vary. A client that holds one lock and tries another needs their gaps at different times.
// - A reservation after a gap counts from the gap's end, so that a frozen waiter does not cost twice.
inline constexpr char turn_functions[] =
    R"lua(local gap_field = redis.call('hget', alive, 'gap') or 'none 0'
local gap, gap_at = gap_field:match('(%a+) (%d+)')
local gap_left = ms_until(gap_at)
if gap_left > 1000 then gap = 'none' end -- the clock was set back
local function set_gap(state, ms)
  gap, gap_left = state, ms
  redis.call('hset', alive, 'gap', state .. ' ' .. time_in(ms))
  if ms > 0 and redis.call('pttl', alive) < ms then redis.call('pexpire', alive, ms) end
end
local function is_in_gap() return (gap == 'open' or gap == 'used') and gap_left > 0 end
local function note_holder()
  if gap == 'open' then set_gap('used', gap_left) end
end
local function plan_gap()
  if gap == 'none' then set_gap('due', 970 - now % 397) end
  if gap == 'open' then set_gap('due', 970 - now % 23) end
  if gap == 'used' then set_gap('due', math.min(970, math.max(250, -gap_left)) - now % 97) end
end
local function pass_on(me)
  local stays_free = is_in_gap() or gap == 'due' and gap_left <= 0
  local name, ttl, kind = call_first(me, stays_free and 'gap' or 'turn', 'turn')
  if not name then return end
  if stays_free and kind ~= '' then
    if gap == 'due' then set_gap('open', 57) end
    return name
  end
  if gap == 'open' and name ~= me then ttl = math.min(ttl, math.max(100, ttl + gap_left)) end
  plan_gap()
  redis.call('set', lock, name, 'px', ttl)
  if kind == 'tells' then redis.call('hset', alive, 'teller', name) end
  drop(name)
  local near = call_first(me, 'first') and name_at(64)
  if near then tell('near', near) end
  return name, true
end
)lua";

// The three parts that `queue_up` and `shared_queue_up` have in common.
inline constexpr char queue_up_arguments[] =
    R"lua(-- KEYS: the lock, its mark of waiters, and the two other keys of its queue
-- ARGV: as named below, with spans in ms; the last three may be missing
-- returns {
--   1 if the lock is reserved for the waiter, else 0,
--   1 if it was in the queue, else 0,
--   the number of waiters ahead, or -1 if it has no place,
--   its ticket,
--   the holder's TTL, or when to look at the gap,
--   the outlook: 3 if this call began a gap or a reservation, else 1 if the holder's release
--     will send a message, else 2 for a gap or a reservation, else 0,
--   a digest of the holder's token, or 1 if the key is no string}
local lock, mark = KEYS[1], KEYS[2]
local me = ARGV[1] -- the waiter's name
local ticket = tonumber(ARGV[2]) -- 0 if it has none
local life = tonumber(ARGV[3]) -- of its entry
local ttl, ttl_text = tonumber(ARGV[4]), ARGV[4] -- of its reservation
local rest = tonumber(ARGV[5] or life) -- of its wait
local kind = ARGV[6] or ''
local new_master = ARGV[7] or '0' -- if there may be one: 1 for the first waiter, 2 for the others
)lua";

// The script has named `is_free` and `is_shared` before.
inline constexpr char take_place[] =
    R"lua(local function drop_overdue(rank)
  local name = rank >= 0 and name_at(rank)
  if not name or entry_of(name) > 0 then return false end
  drop(name)
  return true
end

local rank = redis.call('zrank', order, me)
local known = redis.call('zscore', order, me)
local was_queued = known and 1 or 0
if known then
  ticket = tonumber(known)
else
  if kind == 'polls' and ticket == 0 and not is_shared and not first_listener() then
    return {0, 0, -1, 0, -2, 0, 0}
  end
  local last = redis.call('zrange', order, -1, -1, 'withscores')[2]
  if not last and is_free and not is_shared then gap = 'none' end
  if ticket == 0 then ticket = math.max(now, (last or 0) + 1) end
  redis.call('zadd', order, ticket, me)
  rank = redis.call('zrank', order, me)
end

life = math.max(life, 47 * math.min(rank, 1280))
local left, old_ttl, old_kind = entry_of(me)
local has_lost_place = left <= 0
local least = math.min(life * (rank == 0 and 0.5 or 0.6), rest - 20)
local has_other_terms = ttl > old_ttl or 2 * ttl < old_ttl or kind ~= old_kind
local renews = has_lost_place or left < least or left > 2 * life or has_other_terms
if renews then left = math.min(life, rest) end
local function ends_soon(key) return redis.call('pttl', key) < (renews and left or left / 2) end
local keys_life = math.min(known and left + 12000 or left, rest)
if ends_soon(order) and type(redis.pcall('pexpire', order, keys_life)) == 'table' then
  redis.call('zrem', order, me) -- the key would stay for ever
  redis.call('pexpire', order, keys_life) -- raises the error
end
if renews then
  redis.call('hset', alive, me, time_in(left) .. ' ' .. ttl_text .. ' ' .. kind)
else
  redis.call('hdel', alive, '') -- changes nothing, but fails on a replica
end
if ends_soon(alive) then redis.call('pexpire', alive, keys_life) end
if ends_soon(mark) then set_mark() end
if new_master == '2' and has_lost_place and is_free and not has_grace() then
  set_gap('open', 300)
end
if new_master ~= '0' then redis.call('hset', alive, 'grace', time_in(grace)) end

for _ = 1, 100 do
  if drop_overdue(rank - 1) then
    rank = rank - 1
  elseif not drop_overdue(rank + 1) then
    break
  end
end
local between = is_free and not is_in_gap() and 3 or 2
)lua";

// The script has named `owner` and `next_end` before.
inline constexpr char reply_to_waiter[] =
    R"lua(if rank > 0 and rank < 16 and first_listener() == me then rank = 0 end
if is_in_gap() then
  local look_in = rank == 0 and math.min(gap_left, 9) or gap_left
  return {0, was_queued, rank, ticket, look_in, between, 0}
end
if type(owner) ~= 'string' then owner = '' end
local teller = redis.call('hget', alive, 'teller')
local digest = redis.sha1hex(owner)
local tells = teller and (teller == owner or teller:sub(17, 32) == digest:sub(1, 16))
local outlook = 0
if between == 3 then
  outlook = 3
elseif tells then
  outlook = 1
elseif owner:sub(-12) == '/next waiter' then
  outlook = 2
end
local holder = owner == '' and 1 or tonumber(digest:sub(1, 8), 16)
return {0, was_queued, rank, ticket, next_end(), outlook, holder}
)lua";
// NOLINTEND(*-avoid-c-arrays)

inline constexpr auto queue_up_text = joined(queue_up_arguments, R"lua(local owner = redis.pcall('get', lock)
if owner == me then
  redis.call('pexpire', lock, ttl)
  return {1, 0, 0, ticket, -2, 0, 0}
end
local is_free, is_shared = not owner, type(owner) == 'table'
local function next_end() return redis.call('pttl', lock) end
)lua",
                                             entry_functions, turn_functions, take_place, R"lua(if owner then
  note_holder()
elseif not is_in_gap() then
  local name, is_reserved = pass_on(me)
  set_mark()
  if is_reserved and name == me then return {1, was_queued, 0, ticket, -2, 0, 0} end
  owner = name
  rank = redis.call('zrank', order, me)
end
)lua",
                                             reply_to_waiter);

/// Puts a waiter into the queue, or keeps it there. Passes a free lock on to the first waiter, which may be
/// the caller. Safe to repeat.
///
/// - A ticket is the server's time in microseconds, or more. A waiter that was dropped passes its old ticket,
///   and so returns to its place.
/// - If a new master has lost the entries and the lock is free, a longer gap lets those ahead return.
/// - A waiter that polls gets a new place only beside one that listens. Among themselves such waiters are faster
///   without a queue. But they need it if the lock is shared, because readers never leave that free.
/// - Most calls write nothing. An entry is renewed when about half of its life is over, and the keys every 13 s.
///   Far back in the queue, an entry lives for three of the pauses of `protocol::QueuePace`.
/// - Each call drops the overdue waiters next to the caller. So they leave from any place, at a constant cost.
///
/// KEYS 3 and 4 are named only for the server to see them. In a half-moved slot, the script would otherwise make
/// them on the target while the source has them, and MIGRATE would fail.
inline constexpr Script queue_up{
    {queue_up_text.data(), queue_up_text.size()}, "790f765f260b8c8580a9cafc9d6a0de151a6a196", 4};

inline constexpr auto hand_over_text = joined(
    R"lua(-- KEYS: the lock, and its mark of waiters; then, or both missing, the other keys of its queue
-- ARGV: the token, or a waiter's name
-- returns 0 if it did not hold the lock, else 2 if the lock has a waiter, else 1;
--   for a probe, 2 in a gap
local lock, mark, has_queued = KEYS[1], KEYS[2], KEYS[3]
local token = ARGV[1]
local is_waiter = has_queued and token:sub(33) == '/next waiter' -- may wait for a group
local owner = (is_waiter and redis.pcall or redis.call)('get', lock)
if owner == token then
  if redis.call('del', lock, mark) == 1 and not has_queued then return 1 end
elseif not owner and token:sub(1, 6) == 'probe:' then
  return redis.pcall('get', mark) == '1' and 2 or 0
elseif token:sub(33) ~= '/next waiter' then
  return 0
end
local _, has_waiter = pcall(function()
)lua",
    entry_functions, turn_functions, R"lua(if owner == token then
  if not is_in_gap() then note_holder() end
  if has_queued and gap == 'none' then gap, gap_left = 'due', 0 end
else
  local was_first = redis.call('zrank', order, token) == 0
  drop(token)
  if owner and was_first then call_first(nil, 'first') end
  if owner then return set_mark() end
end
if pass_on() then
  set_mark()
  return true
end
local left = name_at(1) and grace or 0
redis.call('pexpire', order, left)
redis.call('pexpire', alive, left)
redis.call('del', mark)
end)
if owner ~= token then return 0 end
return has_waiter == true and 2 or 1
)lua");

/// Like `release`, but passes the lock on to the first waiter. A failure in the queue does not fail the release:
/// the waiters then find the lock free when they poll.
///
/// A caller that has been in the queue names the keys of `queue_up`, because some servers refuse a key that is not
/// named. If the field `gap` has expired during its tenure, a gap is due. If nobody waits, it removes the hash.
///
/// With a waiter's name for a token, it takes that waiter out of the queue, and passes on its reservation. So a
/// waiter may give up in the instant of its turn.
inline constexpr Script hand_over{
    {hand_over_text.data(), hand_over_text.size()}, "09a303fcd2220eb3bdec76a6fab10a8a26d58b9f", 2};

}  // namespace kunci::scripts
