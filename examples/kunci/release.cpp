// `kunci release`: releases a lock by its token.

#include <kunci/lock_token.hpp>

#include "answers.hpp"
#include "lock_state.hpp"
#include "messages.hpp"
#include "options.hpp"
#include "patience.hpp"
#include "server_set.hpp"

#include <iostream>
#include <string>

namespace kunci::command {

int release(const ReleaseOptions& options) {
    const std::string& prefix = options.servers.client.key_prefix;
    const LockToken token{LockKey{prefix, options.key}.view(), options.token};
    const Patience patience{options.servers.patience};
    try {
        // The key may be the name that redis-cli shows. Trying both is safe: the token fits only one lock.
        const bool released =
            ServerSet{options.servers}.with_locks(options.servers.client, [&](LockOperations& locks) {
                // The copy records an unanswered release, which may be why the next one finds no key.
                const auto release_by = [&](LockToken copy) {
                    return patience.repeat([&] { return locks.release(copy); });
                };
                return release_by(token) || (without_prefix(options.key, prefix) &&
                                             release_by(LockToken{options.key, options.token}));
            });
        if (options.json) {
            print({{"key", options.key}, {"released", released}});
        } else {
            std::cout << (released ? "released\n" : "not held by this token\n");
        }
        return released ? 0 : exit_code::failure;
    } catch (const Error& error) {
        const std::string why =
            text_of(error) + (error.code() == Errc::maybe_executed ? "; it may be released or not" : "");
        if (options.json) print({{"key", options.key}, {"released", nullptr}, {"error", why}});
        say(why);
        return exit_code::trouble;
    }
}

}  // namespace kunci::command
