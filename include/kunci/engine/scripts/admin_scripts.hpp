#pragma once

#include <kunci/engine/scripts/group_functions.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/script.hpp>

// The scripts by which a `LockAdmin` identifies a tenure, and breaks it. Those that an exclusive lock needs write their
// key as KEYS[1] in each call, because some proxies refuse any other script.

namespace kunci::detail::scripts {

// NOLINTBEGIN(*-avoid-c-arrays): `joined` needs the sizes

inline constexpr char end_of_rest_function[] = R"lua(
local NEVER = 9000000000000000

-- Returns when the lock expires if it is `released`, in ms since 1970, or else false.
local function end_of_rest()
  if redis.pcall('get', KEYS[1]) ~= 'released' then return false end
  local before, left
  for _ = 1, 3 do -- the server may be interrupted between the two readings
    before, left = microseconds(), redis.call('pttl', KEYS[1])
    if microseconds() - before < 500 then break end
  end
  return left < 0 and NEVER or math.floor(before / 1000) + left
end
)lua";

inline constexpr char replace_function[] = R"lua(-- KEYS: the lock
-- ARGV: as named below, with times in ms
-- returns -1 if the tenure has ended, else for how many ms it stays taken
local seen = ARGV[1] -- a value; or the ends of a rest, or members, one on each line
local notice = tonumber(ARGV[2]) -- or -1, for as long as the lease may last
local least = tonumber(ARGV[3]) -- even if the key would expire sooner
local mark = ARGV[4] -- the value that keeps the lock taken
local kind = ARGV[5] -- '1' for the ends of a rest, or for members whose group keeps its other holders

-- A holder's lease ends before its key, so no notice need be longer than that has left.
local function span_for(left)
  if left < 0 then return notice end
  return notice < 0 and left + 1 or math.min(notice, left + 1)
end

local function replace_key()
  if notice ~= 0 then
    local span = span_for(redis.call('pttl', KEYS[1]))
    if span < 0 then return redis.error_reply('ERR the key never expires, so its lease has no known end') end
    span = string.format('%.0f', math.max(span, least))
    redis.pcall('pexpire', KEYS[1], span) -- lets the SET pass when the server is out of memory
    local reply = redis.pcall('set', KEYS[1], mark, 'px', span)
    if not reply.err then return tonumber(span) end
    if notice < 0 then return reply end
  end
  redis.call('del', KEYS[1]) -- also after a failed SET, or the holder would refresh the key
  return 0
end
)lua";

// NOLINTEND(*-avoid-c-arrays)

inline constexpr auto tenure_of_rest_text = joined(R"lua(-- KEYS: the lock
-- ARGV: none
-- returns when its key expires if that is `released`, else nil
)lua",
                                                   clock_function, end_of_rest_function, R"lua(
return end_of_rest()
)lua");

/// Each rest of `hold_at_least` has the same value, so only its end on the server's clock tells it from a later rest.
inline constexpr Script tenure_of_rest{tenure_of_rest_text,
                                       "d5b6f4e3439801491e544aa7a9bf86f2bce66849",
                                       1,
                                       {Reply::Kind::integer, Reply::Kind::nil}};

inline constexpr auto tenure_of_group_text = joined(R"lua(-- KEYS: the lock
-- ARGV: the most members to return, or -1 for all
-- returns the members of the group that are alive, the oldest first
local lock, most = KEYS[1], ARGV[1]
)lua",
                                                    clock_function, R"lua(
local now, members = microseconds() / 1000, {}
for _, entry in ipairs(redis.call('zrangebyscore', lock, '-inf', '-1', 'limit', '0', most)) do
  local member = entry:match('^@(.*)')
  if not member then break end
  if tonumber(redis.call('zscore', lock, member) or 0) > now then members[#members + 1] = member end
end
return members
)lua");

/// A refresh does not change the order. group_functions.hpp describes the key.
inline constexpr Script tenure_of_group{tenure_of_group_text, "2e54edca62d14db1997cbd7a31579fea41059a34", 1,
                                        array_reply};

inline constexpr auto break_string_text = joined(replace_function, R"lua(
local is_rest = kind == '1'
if not is_rest then return redis.pcall('get', KEYS[1]) == seen and replace_key() or -1 end
)lua",
                                                 clock_function, end_of_rest_function, R"lua(
local ends = end_of_rest()
for each in seen:gmatch('%d+') do
  if ends and math.abs(ends - each) <= 2 then return replace_key() end -- both are rounded
end
return -1
)lua");

/// Replaces a value by a mark, which every client takes for another's lock. The mark expires by itself, so the
/// caller may die at any time.
inline constexpr Script break_string{break_string_text, "86e659c6b28b6911c46b951876ddc9af8071a31d", 1,
                                     integer_reply};

inline constexpr auto break_group_text = joined(replace_function, clock_function, name_constants,
                                                limit_function, member_functions, stand_in_function, R"lua(
local spares_others = kind == '1'
if redis.call('type', KEYS[1]).ok ~= 'zset' then return -1 end
local holders, members = open_group(KEYS[1]), {}
for member in seen:gmatch('[^\n]+') do
  if left_of(holders, member) then members[#members + 1] = member end
end
if #members == 0 then return -1 end
if not spares_others then return replace_key() end

-- Returns the member that keeps the permit of a holder taken.
local function mark_for(holder)
  if mark == 'released' then return stand_in(holder, '/released') end
  return redis.sha1hex(holder):sub(1, 2 * DIGITS) .. holder:match('%*%d*') .. mark:match('/.*')
end

local longest = 0
for _, member in ipairs(members) do
  local is_holder = #member:match('^%x*') == 2 * DIGITS
  local span = is_holder and span_for(left_of(holders, member)) or 0
  redis.call('zrem', KEYS[1], '@' .. member) -- ZADD passes under OOM only after another write
  if span > 0 then put(holders, mark_for(member), span) end
  remove(holders, member)
  longest = math.max(longest, span)
end
return math.floor(longest)
)lua");

/// The same for a group that still has one of the members. If others are to stay, each of the members gets a mark.
inline constexpr Script break_group{break_group_text, "d5c72633bc40e52785526d25ce7bbb71b9d04af0", 1,
                                    integer_reply};

}  // namespace kunci::detail::scripts
