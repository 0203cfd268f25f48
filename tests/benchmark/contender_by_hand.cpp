// The least that a hand-off can cost, as a contender of kunci_benchmark_handoff: see take_turns.hpp. It runs
// kunci's scripts with hiredis on one thread. It has no guard, sends no claim ahead, and survives no fault.
//
// usage: kunci_contender_by_hand claim|message KEY URL
//
// With `message`, it counts as the owner as soon as it hears of its turn. That is no lock: it shows how much of
// the time a lock could save without the claim.
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/random_bytes.hpp>
#include <kunci/engine/protocol/acquire/queue/channel.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>

#include "by_hand.hpp"
#include "take_turns.hpp"

#include <cstdlib>
#include <exception>
#include <iostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>

namespace kunci::benchmark {
namespace {

namespace scripts = kunci::detail::scripts;

class QueueByHand {
  public:
    /// Hands the lock over when it ends.
    struct Turn {
        ~Turn() {
            queue.commands_.ask("EVALSHA", scripts::hand_over.sha1, "2", queue.key_, queue.mark_, owner);
        }

        QueueByHand& queue;
        std::string owner;
    };

    QueueByHand(const std::string& url, const std::string& name, bool claims)
        : commands_{url}, messages_{url}, key_{"lock:" + name}, claims_{claims} {
        for (const auto& script : {scripts::queue_up, scripts::hand_over, scripts::claim})
            commands_.ask("SCRIPT", "LOAD", script.text);
        messages_.ask("SUBSCRIBE", channel_.name());
    }

    [[nodiscard]] Turn take_turn() {
        const detail::RandomToken token;
        const kunci::detail::protocol::WaiterName name = channel_.name_of_waiter(token.view());
        for (bool is_turn = poll(name.view()); !is_turn;) {
            const auto message = messages_.receive();
            const std::string_view text{message->element[2]->str};
            is_turn = text.starts_with("turn");
            if (!text.starts_with("gap")) continue;
            // No message tells of the end of a gap.
            std::this_thread::sleep_for(detail::protocol::times::gap);
            while (!is_turn) is_turn = poll(name.view());
        }
        if (claims_) commands_.ask("EVALSHA", scripts::claim.sha1, "1", key_, token.view(), "30000");
        return {*this, std::string{claims_ ? token.view() : name.view()}};
    }

  private:
    /// Returns whether it is the waiter's turn.
    [[nodiscard]] bool poll(std::string_view name) {
        const auto reply = commands_.ask("EVALSHA", scripts::queue_up.sha1, "4", key_, mark_, order_,
                                         entries_, name, "0", "60000", "1000", "60000", "listens", "0");
        return reply->element[0]->integer == 1;
    }

    ByHand commands_;
    ByHand messages_;
    const std::string key_;
    const std::string mark_{detail::mark_of_waiters(key_).view()};
    const std::string order_{detail::order_of_waiters(key_).view()};
    const std::string entries_{detail::entries_of_waiters(key_).view()};
    const kunci::detail::protocol::Channel channel_{detail::RandomToken{}.view()};
    const bool claims_;
};

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    try {
        if (argc != 4) throw std::invalid_argument("usage: kunci_contender_by_hand claim|message KEY URL");
        kunci::benchmark::QueueByHand queue{argv[3], argv[2], std::string_view{argv[1]} == "claim"};
        kunci::benchmark::take_turns([&] { return queue.take_turn(); });
        return EXIT_SUCCESS;
    } catch (const std::exception& e) {
        std::cerr << "kunci_contender_by_hand: " << e.what() << '\n';
        return EXIT_FAILURE;
    }
}
