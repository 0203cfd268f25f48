#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/node/server_facts.hpp>
#include <kunci/engine/protocol/node/translation.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <map>
#include <new>
#include <optional>

namespace kunci::detail::tasks {

/// The submitted commands of one thread that go through a `protocol::Translation`. Not thread-safe.
class TranslatedCalls {
  public:
    /// `calls` must outlive this.
    explicit TranslatedCalls(Transport::Calls& calls) : calls_{calls} {}

    /// `facts` must outlive this.
    void submit(protocol::ServerFacts& facts, const Command& command, Deadline deadline, std::uint64_t tag) {
        const std::uint64_t own_tag = Transport::Calls::tag_of(Transport::Calls::node_of(tag), next_id_++);
        const auto call = open_.try_emplace(own_tag, Call{{command, facts}, deadline, tag}).first;
        try {
            send(own_tag, call->second);
        } catch (...) {
            open_.erase(call);
            throw;
        }
    }

    /// Call it with every completion. Returns true if that is the caller's now, and false if another command was
    /// sent in its place.
    [[nodiscard]] bool is_over(Completion& completion) {
        const auto found = open_.find(completion.tag);
        if (found == open_.end()) return true;
        try {
            if (goes_on(completion, found->second)) return false;
        } catch (const std::bad_alloc&) {
            completion.outcome = Fault{};
        }
        completion.tag = found->second.tag;
        open_.erase(found);
        return true;
    }

    /// See `Transport::Calls::withdraw`. No further command is sent for these calls either.
    void withdraw(std::optional<std::uint64_t> tag) {
        for (auto& [own_tag, call] : open_) {
            if (tag && call.tag != *tag) continue;
            call.is_withdrawn = true;
            if (tag) calls_.withdraw(own_tag);
        }
    }

  private:
    struct Call {
        protocol::Translation translation;
        Deadline deadline;
        std::uint64_t tag;
        bool is_withdrawn = false;
    };

    void send(std::uint64_t own_tag, const Call& call) {
        calls_.submit(Transport::Calls::node_of(own_tag), call.translation.command(), call.deadline, own_tag);
    }

    [[nodiscard]] bool goes_on(Completion& completion, Call& call) {
        if (call.translation.is_over(completion.outcome)) return false;
        if (call.is_withdrawn) {
            completion.outcome = Fault::not_sent(Errc::not_sent_in_time, "it was not needed any more");
            return false;
        }
        send(completion.tag, call);
        return true;
    }

    Transport::Calls& calls_;
    std::map<std::uint64_t, Call> open_;  // by their own tags
    std::uint64_t next_id_ = Transport::Calls::first_translated_id;
};

}  // namespace kunci::detail::tasks
