#pragma once

#include <kunci/engine/scripts/script.hpp>

namespace kunci::detail::scripts {

// NOLINTBEGIN(*-avoid-c-arrays): `joined` needs the sizes

/// Returns a section of INFO or an error, or '' without the right. It asks for that first, to keep the server's ACL LOG
/// clean.
inline constexpr char info_function[] = R"lua(
local function read_info(section)
  if redis.acl_check_cmd then
    local is_known, is_allowed = pcall(redis.acl_check_cmd, 'info', section)
    if is_known and not is_allowed then return '' end
  end
  return redis.pcall('info', section)
end
)lua";

inline constexpr char eviction_policy_contract[] = R"lua(-- KEYS: a lock, which only leads to its server
-- returns the maxmemory-policy if the server has a memory limit and tells it,
--   or 0 if no script may call INFO there, else ''
)lua";
inline constexpr auto eviction_policy_text = joined(eviction_policy_contract, info_function, R"lua(
local info = read_info('memory')
if type(info) ~= 'string' then return info.err:find("can't run") and '' or 0 end -- an ACL of Redis 6
if not info:find('\nmaxmemory:[1-9]') then return '' end
return info:match('\nmaxmemory_policy:([%w-]+)') or ''
)lua");

/// Reads the server's settings for eviction. A plain INFO is only the second choice: a proxy may close the connection
/// at it, and it has no key by which a cluster could find the master.
inline constexpr Script eviction_policy{eviction_policy_text,
                                        "593dd0f099a3a66b113ce04c3f618b6faf91c184",
                                        1,
                                        {Reply::Kind::string, Reply::Kind::integer}};

inline constexpr char server_info_contract[] = R"lua(-- KEYS: a lock, which only leads to its server; or none
-- returns the section of INFO that has the uptime, or '' if no script may read it
)lua";
inline constexpr auto server_info_text = joined(server_info_contract, info_function, R"lua(
local info = read_info('server')
return type(info) == 'string' and info or ''
)lua");

/// Reads the server's age. It is a script because a proxy may close the connection at a plain INFO. Any reply will do,
/// since a server that does not tell its age is used all the same.
inline constexpr Script server_info{server_info_text, "19d0c56b85ab872195bb39529d9b92586275420c", 1,
                                    ReplyKinds{}};

// NOLINTEND(*-avoid-c-arrays)

}  // namespace kunci::detail::scripts
