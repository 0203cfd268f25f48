#pragma once

#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/url/redis_url.hpp>

#include <hiredis/hiredis.h>

#include <array>
#include <cstddef>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>

namespace kunci::benchmark {

/// The least that a lock can cost: what an application would write by hand with hiredis, by its fastest function. It keeps no
/// deadline, tells no loss, makes no token, and takes every failure for the end. One thread at a time.
class ByHand {
  public:
    explicit ByHand(const std::string& url) {
        const RedisUrl where = parse_redis_url(url);
        if (where.tls || !where.user.empty())
            throw std::invalid_argument("by hand there is no TLS and no user");
        context_.reset(where.is_unix_socket() ? ::redisConnectUnix(where.socket_path.c_str())
                                              : ::redisConnect(where.host.c_str(), where.port));
        if (!context_ || context_->err != 0) throw std::runtime_error("cannot connect to " + where.address());
        if (!where.password.empty()) ask("AUTH", where.password);
        ask("SELECT", std::to_string(where.database));
        ask("SCRIPT", "LOAD", kunci::detail::scripts::release.text);
    }

    /// Takes the lock and gives it back.
    void cycle(std::string_view key, std::string_view token = "0123456789abcdef0123456789abcdef") {
        if (ask("SET", key, token, "NX", "PX", "30000")->type == REDIS_REPLY_NIL)
            throw std::runtime_error("somebody else has the lock");
        if (ask("EVALSHA", kunci::detail::scripts::release.sha1, "1", key, token)->integer != 1)
            throw std::runtime_error("the lock was not ours");
    }

    struct Free {
        void operator()(redisContext* context) const { ::redisFree(context); }
        void operator()(redisReply* reply) const { ::freeReplyObject(reply); }
    };

    template <typename... Arguments>
    std::unique_ptr<redisReply, Free> ask(const Arguments&... arguments) {
        const std::array<std::string_view, sizeof...(arguments)> views{arguments...};
        std::array<const char*, views.size()> texts;
        std::array<std::size_t, views.size()> sizes;
        for (std::size_t i = 0; i < views.size(); ++i) {
            texts[i] = views[i].data();
            sizes[i] = views[i].size();
        }
        std::unique_ptr<redisReply, Free> reply{static_cast<redisReply*>(
            ::redisCommandArgv(context_.get(), static_cast<int>(views.size()), texts.data(), sizes.data()))};
        if (!reply) throw std::runtime_error(context_->errstr);
        if (reply->type == REDIS_REPLY_ERROR) throw std::runtime_error(reply->str);
        return reply;
    }

    /// Returns the next message of a subscription.
    std::unique_ptr<redisReply, Free> receive() {
        void* reply = nullptr;
        if (::redisGetReply(context_.get(), &reply) != REDIS_OK) throw std::runtime_error(context_->errstr);
        return std::unique_ptr<redisReply, Free>{static_cast<redisReply*>(reply)};
    }

  private:
    std::unique_ptr<redisContext, Free> context_;
};

}  // namespace kunci::benchmark
