#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/quorum/server_identities.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <new>
#include <optional>
#include <utility>

namespace kunci::detail::tasks {

/// The identities of a Redlock's servers, shared by the threads of one process.
struct SharedIdentities {
    explicit SharedIdentities(std::size_t nodes) : identities{nodes} {}
    void leave_to_parent() noexcept {}

    std::mutex mutex;
    protocol::ServerIdentities identities;  // guarded by mutex
};

/// The commands that one thread has in flight to several nodes. Sets the origin of each reply to the identity
/// of its server. The first replies of a new session are held back until the server has identified itself.
/// For use by one thread, except for `wake()`.
class IdentifiedCalls final : public Transport::Calls {
  public:
    /// All arguments must outlive this object.
    IdentifiedCalls(Transport& nodes, SharedIdentities& shared, const Clock& clock)
        : nodes_{nodes}, shared_{shared}, clock_{clock} {
        KUNCI_ASSERT(nodes.can_submit());
    }

    void submit(protocol::NodeIndex node, const Command& command, Deadline deadline,
                std::uint64_t tag) override {
        std::unique_lock lock{shared_.mutex};
        protocol::ServerIdentities& identities = shared_.identities;
        const auto twins =
            identities.has_twins() ? identities.take_twins_to_reconnect(clock_.now()) : std::nullopt;
        const bool should_ask = identities.should_ask(node);
        lock.unlock();
        if (twins) {
            nodes_.reconnect(twins->first);
            nodes_.reconnect(twins->second);
        }
        if (should_ask && !asking_.has(node)) ask(node, deadline);
        const auto noted = deadlines_.emplace(tag, deadline);
        try {
            calls_->submit(node, command, deadline, tag);
        } catch (const std::exception&) {
            deadlines_.erase(noted);
            throw;
        }
    }

    [[nodiscard]] std::optional<Completion> next(Deadline until) override {
        while (true) {
            if (std::optional<Completion> held = take_held()) return held;
            std::optional<Completion> next = calls_->next(until);
            if (!next || !absorb(*next)) return next;
        }
    }

    void withdraw(std::optional<std::uint64_t> tag) override { calls_->withdraw(tag); }
    void wake() noexcept override { calls_->wake(); }

  private:
    [[nodiscard]] bool identify(Completion& completion) {
        const std::lock_guard lock{shared_.mutex};
        return shared_.identities.identify(node_of(completion.tag), completion.outcome);
    }

    void ask(protocol::NodeIndex node, Deadline deadline) {
        // Urgent, so that no refresh overtakes it.
        calls_->submit(node, Command{"INFO"}.add("server").make_urgent(), deadline,
                       tag_of(node, next_identity_id_++));
        asking_.add(node);
        asking_until_[node] = deadline;
    }

    /// Returns true if the completion was consumed or held back, false if the caller should get it now.
    [[nodiscard]] bool absorb(Completion& completion) {
        const protocol::NodeIndex node = node_of(completion.tag);
        if (id_of(completion.tag) / first_identity_id == 1) {
            asking_.remove(node);
            const std::lock_guard lock{shared_.mutex};
            shared_.identities.learn(node, completion.outcome, clock_.now());
            return true;
        }
        const auto sent = deadlines_.extract(completion.tag);
        if (identify(completion)) return false;
        try {
            // A reply is held back no longer than its own command may take.
            const Deadline deadline = sent ? sent.mapped() : clock_.now();
            if (!asking_.has(node) || deadline < asking_until_[node]) ask(node, deadline);
            held_.push_back(completion);
        } catch (const std::bad_alloc&) {
            completion.outcome = Fault{};
            return false;
        }
        return true;
    }

    /// Returns a held completion whose node has no `INFO server` in flight any more. If the server is still
    /// unidentified, its reply must not count, so the outcome becomes unknown.
    [[nodiscard]] std::optional<Completion> take_held() {
        const auto found = std::ranges::find_if(
            held_, [this](const Completion& each) { return !asking_.has(node_of(each.tag)); });
        if (found == held_.end()) return std::nullopt;
        if (!identify(*found)) {
            found->outcome = Fault{.code = Errc::no_answer};
        }
        std::optional<Completion> taken{std::move(*found)};
        held_.erase(found);
        return taken;
    }

    Transport& nodes_;
    SharedIdentities& shared_;
    const Clock& clock_;
    std::uint64_t next_identity_id_ = first_identity_id;
    NodeSet asking_;
    std::array<Deadline, NodeSet::capacity> asking_until_;
    std::multimap<std::uint64_t, Deadline> deadlines_;  // of the commands in flight, by tag
    std::list<Completion> held_;
    std::unique_ptr<Transport::Calls> calls_ = nodes_.open_calls();
};

}  // namespace kunci::detail::tasks
