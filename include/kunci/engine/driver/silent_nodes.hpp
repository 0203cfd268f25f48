#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/requests.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <cstddef>

namespace kunci::driver {

/// Which nodes do not answer: a question got none in time, or many got none for a while. Each of them is asked one question in
/// a while, so that it costs nothing however much there is to ask it. By the first answer it is as good as the others again.
/// Not thread-safe.
class SilentNodes {
  public:
    /// After so many questions without an answer a node rests, too: it may be silent, or have much to do.
    static constexpr std::size_t most_without_answer = 64;

    /// `rest`: from one question to such a node to the next.
    explicit SilentNodes(Duration pause) : pause_{pause} {}

    void note_request(protocol::NodeIndex node, TimePoint now) {
        if (behind_.has(node) && now >= end_of_pause(node)) silent_.add(node);
        nodes_[node].asked_at = now;
        if (++nodes_[node].unanswered == most_without_answer) behind_.add(node);
    }
    void note_answer(protocol::NodeIndex node, TimePoint now) {
        nodes_[node].answered_at = now;
        nodes_[node].unanswered = 0;
        behind_.remove(node);
        silent_.remove(node);
    }
    /// A question that was asked at `asked_at` has got no answer; that is no news if a later one has.
    void note_silence(protocol::NodeIndex node, TimePoint asked_at) {
        if (asked_at >= nodes_[node].answered_at) silent_.add(node);
    }

    /// Those that do not answer.
    [[nodiscard]] kunci::detail::NodeSet all() const { return silent_; }

    /// Those that are not to be asked now.
    [[nodiscard]] kunci::detail::NodeSet paused(TimePoint now) const {
        kunci::detail::NodeSet paused;
        for_each_paused(now, [&](protocol::NodeIndex node) { paused.add(node); });
        return paused;
    }

    /// When the next of those that rest at `now` may be asked.
    [[nodiscard]] TimePoint next_request_at(TimePoint now) const {
        TimePoint next = (TimePoint::max)();
        for_each_paused(now, [&](protocol::NodeIndex node) { next = (std::min)(next, end_of_pause(node)); });
        return next;
    }

  private:
    struct Node {
        TimePoint asked_at = (TimePoint::min)();
        TimePoint answered_at = (TimePoint::min)();
        std::size_t unanswered = 0;  // questions
    };

    template <typename Visit>
    void for_each_paused(TimePoint now, Visit visit) const {
        if (silent_.empty() && behind_.empty()) return;
        for (protocol::NodeIndex node = 0; node < nodes_.size(); ++node) {
            if ((silent_.has(node) || behind_.has(node)) && now < end_of_pause(node)) visit(node);
        }
    }
    [[nodiscard]] TimePoint end_of_pause(protocol::NodeIndex node) const {
        return saturating_add(nodes_[node].asked_at, pause_);
    }

    Duration pause_;
    kunci::detail::NodeSet silent_;
    kunci::detail::NodeSet behind_;  // with their answers
    std::array<Node, kunci::detail::NodeSet::capacity> nodes_;
};

}  // namespace kunci::driver
