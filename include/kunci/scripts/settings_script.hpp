#pragma once

#include <kunci/scripts/script.hpp>

namespace kunci::scripts {

/// Reads the server's settings for eviction. A plain INFO would not do: a proxy may close the connection at it, and it
/// has no key by which a cluster could find the master. It asks for the right first, to keep the server's ACL LOG
/// clean.
inline constexpr Script eviction_policy{
    R"lua(-- KEYS: a lock, which only leads to its server
-- returns the maxmemory-policy if the server has a memory limit and tells it, else ''
if redis.acl_check_cmd then
  local is_known, is_allowed = pcall(redis.acl_check_cmd, 'info', 'memory')
  if is_known and not is_allowed then return '' end
end
local info = redis.pcall('info', 'memory')
if type(info) ~= 'string' or not info:find('\nmaxmemory:[1-9]') then return '' end
return info:match('\nmaxmemory_policy:([%w-]+)') or ''
)lua",
    "8b8e37275c7eaf9feaeac2e08abf5be66bc2ea9e", 1};

}  // namespace kunci::scripts
