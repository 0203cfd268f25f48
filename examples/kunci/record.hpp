#pragma once

// A record is a JSON object that `kunci run` keeps under a key on all servers:
//
//     {"version":1798272000000,"written_at":1798272000000,"ttl_ms":172800000, ...}
//
// The copy with the largest version counts. Members named *_at are milliseconds since 1970 on the writer's
// clock, which need not be right. The key's remaining TTL tells how long ago the record was written, and so
// how long ago each of its times was. Thus only the server's clock measures time.

#include <kunci/kunci.hpp>

#include "answers.hpp"
#include "durations.hpp"
#include "server_set.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::command {

/// Returns an integer member, if it exists and is small enough for arithmetic.
[[nodiscard]] inline std::optional<std::int64_t> number_of(const Json& object, const char* name) {
    const auto member = object.find(name);
    if (member == object.end() || !member->is_number_integer()) return std::nullopt;
    constexpr double largest = 1e15;
    if (std::abs(member->get<double>()) > largest) return std::nullopt;
    return member->get<std::int64_t>();
}

/// Returns a string member, or else an empty string.
[[nodiscard]] inline std::string string_of(const Json& object, const char* name) {
    const auto member = object.find(name);
    return member != object.end() && member->is_string() ? member->get<std::string>() : std::string{};
}

/// The newest copy of a record, as it was read. It is empty if no server has a valid one.
class Record {
  public:
    Record() = default;
    explicit Record(const Copies& copies) : key_{copies.key}, read_at_{this_moment()} {
        std::vector<Moment> times;  // when the newest version was written, according to each server
        for (const Copy& copy : copies.found) {
            Json document = parse(copy.value.value_or(""));
            const std::int64_t version = number_of(document, "version").value_or(0);
            if (document.is_null()) ++foreign_;
            if (document.is_null() || version < version_) continue;
            if (version > version_) times.clear();
            times.push_back(written_at(document, copy));
            version_ = version;
            text_ = copy.value.value_or("");
            document_ = std::move(document);
        }
        if (times.empty()) return;
        std::ranges::sort(times);
        written_at_ = times[(times.size() - 1) / 2];  // the median, in case a server's clock was set
        is_incomplete_ = times.size() + foreign_ < copies.answered();
    }

    /// Null if the record is empty.
    [[nodiscard]] const Json& document() const { return document_; }
    /// True if some server has something else under the key.
    [[nodiscard]] bool has_foreign_copy() const { return foreign_ > 0; }

    /// Returns a time in `object`, which is a part of the document, on the clock of `this_moment()`.
    [[nodiscard]] std::optional<Moment> moment_of(const Json& object, const char* name) const {
        const auto time = number_of(object, name);
        if (!time) return std::nullopt;
        return written_at_ + milliseconds{*time - number_of(document_, "written_at").value_or(0)};
    }

    /// Replaces the record with `content`, whose times are on the clock of `this_moment()`. Throws an `Error`
    /// unless a quorum has stored it. A record with a larger version stays.
    ///
    /// The holder of the lock writes. The version follows the clock, so that it also rises after a data loss.
    void write(ServerSet& servers, const Json& content, milliseconds ttl, const Haste& haste) {
        version_ = std::max<std::int64_t>(version_, read_at_.count());
        annotate(servers, content, ttl, haste);
    }

    /// Like `write`, for a process that does not hold the lock. A `write` at the same time wins.
    void annotate(ServerSet& servers, const Json& content, milliseconds ttl, const Haste& haste) {
        Json document{
            {"version", ++version_}, {"written_at", this_moment().count()}, {"ttl_ms", ttl.count()}};
        document.update(content);
        store(servers, document.dump(-1, ' ', true, Json::error_handler_t::replace), ttl, haste);
    }

    /// Copies the record to the servers that answered without it, for example after a restart. Throws like
    /// `write`. REQUIRES: nothing was written through this object.
    void repair(ServerSet& servers, const Haste& haste) const {
        const milliseconds left =
            milliseconds{number_of(document_, "ttl_ms").value_or(0)} - (this_moment() - written_at_);
        if (is_incomplete_ && left > milliseconds{0}) store(servers, text_, left, haste);
    }

  private:
    static constexpr std::string_view beginning = R"({"version":)";
    static constexpr std::string_view store_script =
        R"lua(-- KEYS: 1 record key; ARGV: 1 version, 2 record, 3 ttl in ms
-- returns 1 if the key has this record now, else 0
local old = redis.call('get', KEYS[1])
if old == ARGV[2] then return 1 end
if old and tonumber(old:match('^{"version":(%d+),') or ARGV[1]) >= tonumber(ARGV[1]) then return 0 end
redis.call('set', KEYS[1], ARGV[2], 'px', ARGV[3])
return 1
)lua";

    /// Returns null unless `text` is a record.
    [[nodiscard]] static Json parse(const std::string& text) {
        constexpr int deepest = 4;  // copying a deeper document could overflow the stack
        const auto is_shallow = [](int depth, Json::parse_event_t, const Json&) { return depth <= deepest; };
        if (!text.starts_with(beginning)) return {};
        Json document = Json::parse(text, is_shallow, false);
        const bool is_valid = number_of(document, "version") > 0 && number_of(document, "written_at") &&
                              number_of(document, "ttl_ms") > 0;
        return is_valid ? std::move(document) : Json{};
    }

    [[nodiscard]] static Moment written_at(const Json& document, const Copy& copy) {
        if (copy.is_new) return moment_at(copy.read_at);
        // Without an expiry, as after a migration that dropped it, only the writer's clock is left.
        if (copy.left == milliseconds::max()) return Moment{number_of(document, "written_at").value_or(0)};
        return moment_at(copy.read_at) -
               (milliseconds{number_of(document, "ttl_ms").value_or(0)} - copy.left);
    }

    void store(ServerSet& servers, const std::string& text, milliseconds ttl, const Haste& haste) const {
        Command command{"EVAL"};
        command.add(store_script).add(1).add_key(key_).add(version_).add(text).add(ttl.count());
        // With --acknowledged-by this waits for replicas. A failover that lost a record would run a job twice.
        command.set_grant_test([](const Reply& reply) { return reply == Reply::integer(1); });
        const Replies replies = servers.ask_quorum(command, haste);
        const auto stored = std::ranges::count(replies.good, Reply::integer(1));
        if (static_cast<std::size_t>(stored) >= servers.quorum()) return;
        if (!replies.errors.empty()) throw Error{replies.errors.front()};
        throw Error{Errc::server_refused, "another process has just changed " + key_};
    }

    std::string key_;
    Moment read_at_{};
    std::int64_t version_ = 0;
    std::string text_;
    Json document_;
    Moment written_at_{};
    std::size_t foreign_ = 0;
    bool is_incomplete_ = false;
};

}  // namespace kunci::command
