#pragma once

#include <kunci/adapters/admin/impl/cursor.hpp>
#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/detail/slot_owner.hpp>
#include <kunci/engine/redis/cluster/layout.hpp>
#include <kunci/engine/redis/cluster/slot_ranges.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail::admin {

/// Ends the search of one master. The list may go on without it.
struct MasterFailed : Error {
    explicit MasterFailed(const Error& error) : Error{error} {}
};

/// The commands that a list sends to one master. Each throws `MasterFailed` if the master fails.
class SearchedMaster {
  public:
    struct LayoutSummary {
        std::uint32_t checksum;  ///< Of which master has which slots.
        std::size_t masters;
    };

    /// `servers` must outlive this.
    SearchedMaster(const Servers& servers, std::size_t server, SlotOwner owner)
        : servers_{servers}, server_{server}, owner_{std::move(owner)} {}

    [[nodiscard]] const SlotOwner& owner() const { return owner_; }

    /// Only after a command does a connection to sentinels know its master.
    [[nodiscard]] std::string address() const {
        return owner_.is_in_cluster ? owner_.address : servers_[server_].address();
    }

    /// Returns any reply, since an error may be that of a new master about the old master's cursor.
    [[nodiscard]] Outcome scan(const std::string& cursor, const std::string& pattern,
                               std::size_t count) const {
        return ask(Command{"SCAN"}.add(cursor).add("MATCH").add(pattern).add("COUNT").add(count));
    }

    /// Returns a checksum of the run ID, or 0 if the server does not tell it to this user.
    [[nodiscard]] std::uint32_t run() const {
        const Outcome info = ask(Command{"INFO"}.add("server"));
        // A temporary error such as BUSY would hide a restart from a user who may see it.
        if (info.reply().is(Reply::Kind::error) && is_temporary_error(info.reply().text()))
            refuse(info.reply(), "INFO");
        const std::optional<std::string_view> id = info_field(info.reply().text(), "run_id");
        return id ? checksum_of(*id) : 0;
    }

    [[nodiscard]] LayoutSummary layout() const {
        const Outcome slots = ask(Command{"CLUSTER"}.add("SLOTS"));
        const auto ranges = cluster::parse_slots(slots.reply(), "unknown");
        if (!ranges) refuse(slots.reply(), "CLUSTER SLOTS");
        const cluster::Layout layout{*ranges};
        std::string text;
        std::set<std::string> masters;
        for (const cluster::Layout::Span& each : layout.spans) {
            text += cluster::range_text(each.first, each.last) + ' ' + each.master + ' ';
            masters.insert(each.master);
        }
        return {checksum_of(text), masters.size()};
    }

    /// For a `reply` to `command` that is an error, or has the wrong form.
    [[noreturn]] void refuse(const Reply& reply, const std::string& command) const {
        if (reply.is(Reply::Kind::error)) throw MasterFailed{error_of(address(), reply)};
        throw MasterFailed{Error{
            Errc::bad_reply, "redis at " + address() + ": the answer to " + command + " is not understood"}};
    }

  private:
    /// The outcome has a reply.
    [[nodiscard]] Outcome ask(const Command& command) const {
        if (owner_.is_unknown()) {
            throw MasterFailed{
                Error{Errc::cluster_down, "no address is known for the master of slots " +
                                              cluster::range_text(owner_.first_slot, owner_.last_slot)}};
        }
        Outcome outcome =
            servers_.calls({}).execute(server_, owner_.first_slot, command, servers_.deadline());
        if (!outcome.has_reply()) throw MasterFailed{Error{outcome.fault().code, outcome.fault().message}};
        return outcome;
    }

    const Servers& servers_;
    std::size_t server_;
    SlotOwner owner_;
};

}  // namespace kunci::detail::admin
