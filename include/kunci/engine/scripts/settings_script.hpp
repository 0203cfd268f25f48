#pragma once

#include <kunci/engine/scripts/script.hpp>

namespace kunci::detail::scripts {

/// Reads the server's settings for eviction. A plain INFO is only the second choice: a proxy may close the connection at it, and it
/// has no key by which a cluster could find the master. It asks for the right first, to keep the server's ACL LOG
/// clean.
inline constexpr Script eviction_policy{
    R"lua(-- KEYS: a lock, which only leads to its server
-- returns the maxmemory-policy if the server has a memory limit and tells it,
--   or 0 if no script may call INFO there, else ''
if redis.acl_check_cmd then
  local is_known, is_allowed = pcall(redis.acl_check_cmd, 'info', 'memory')
  if is_known and not is_allowed then return '' end
end
local info = redis.pcall('info', 'memory')
if type(info) ~= 'string' then return info.err:find("can't run") and '' or 0 end -- an ACL of Redis 6
if not info:find('\nmaxmemory:[1-9]') then return '' end
return info:match('\nmaxmemory_policy:([%w-]+)') or ''
)lua",
    "7f1e187eca26683d3e602b4941a3266fe1f6378a",
    1,
    {Reply::Kind::string, Reply::Kind::integer}};

/// Reads the server's age. It is a script because a proxy may close the connection at a plain INFO. Any reply will do,
/// since a server that does not tell its age is used all the same.
inline constexpr Script server_info{
    R"lua(-- KEYS: a lock, which only leads to its server; or none
-- returns the section of INFO that has the uptime, or '' if no script may read it
if redis.acl_check_cmd then
  local is_known, is_allowed = pcall(redis.acl_check_cmd, 'info', 'server')
  if is_known and not is_allowed then return '' end
end
local info = redis.pcall('info', 'server')
return type(info) == 'string' and info or ''
)lua",
    "24b6d8c5984f94fa8ec85b11852c764743567f48", 1, ReplyKinds{}};

}  // namespace kunci::detail::scripts
