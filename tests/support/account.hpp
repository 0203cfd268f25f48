#pragma once

#include "over_tls.hpp"
#include "redis_server.hpp"

#include <iterator>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::test {

/// The rights that the reference lists: for locks, for all their options, for the hand-off, and for sharing.
inline const std::string rights_for_locks = "+set +get +del +pttl +pexpire +evalsha +eval ~lock:*";
inline const std::string rights_for_everything = rights_for_locks + " +select +info +time ~fence*";
inline const std::string rights_for_queue =
    "+time +zadd +zrem +zscore +zrank +zrange +hset +hget +hdel ~waiters*";
inline const std::string rights_for_messages = "+subscribe +publish";
inline const std::string rights_for_hand_off = rights_for_messages + ' ' + rights_for_queue;
inline const std::string rights_for_sharing = rights_for_queue + " +type +zcount +zrangebyscore";
inline const std::string channels_for_hand_off = "&kunci:*";  // Redis 6.0 has no rights to channels

/// Makes a user with these rules of ACL SETUSER, and returns the URL that logs it in.
[[nodiscard]] inline std::string account(const RedisServer& server, const std::string& rules,
                                         int database = 0) {
    std::istringstream words{"ACL SETUSER worker reset on >sesame " + rules};
    const Reply reply =
        server.command(std::vector<std::string>{std::istream_iterator<std::string>{words}, {}});
    if (reply.is(Reply::Kind::error)) throw std::runtime_error(reply.text());
    return scheme() + "worker:sesame@127.0.0.1:" + std::to_string(server.port()) + '/' +
           std::to_string(database);
}

}  // namespace kunci::test
