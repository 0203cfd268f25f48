#pragma once

// Finds the locks that a `LockSelection` means.

#include <kunci/adapters/admin/impl/listing.hpp>
#include <kunci/adapters/admin/impl/readings.hpp>
#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/adapters/admin/impl/spared_keys.hpp>
#include <kunci/adapters/admin/impl/tenures.hpp>
#include <kunci/adapters/admin/types.hpp>
#include <kunci/detail/printable.hpp>
#include <kunci/lock_token.hpp>

#include <chrono>
#include <cstddef>
#include <set>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::admin {

/// Runs one call of `LockAdmin::select()`.
class Selector {
  public:
    /// `selection` must outlive this. Throws `std::invalid_argument` if it could mean more than its author wants.
    Selector(const Servers& servers, const LockSelection& selection)
        : servers_{servers.for_one_call()}, selection_{selection} {
        for (const auto& [name, text] :
             {std::pair{"prefix", &selection.prefix}, std::pair{"label", &selection.label},
              std::pair{"label prefix", &selection.label_prefix}}) {
            if (*text == "") refuse(std::string{"the "} + name + " is empty");
        }
        const bool is_narrowed = !selection.names.empty() || selection.prefix || is_by_label();
        if (is_narrowed && selection.everything) refuse("everything excludes names, a prefix and a label");
        if (!is_narrowed && !selection.everything) refuse("it needs names, a prefix, a label, or everything");
        // An application's own value may look like a token, as an MD5 sum does.
        if (selection.everything && servers.key_prefix().empty())
            refuse("with an empty key prefix, everything would be each key in Redis");
    }

    /// Call once.
    [[nodiscard]] SelectedLocks run() {
        const std::vector<std::string> names = find_names();
        in_rounds(std::span{names}, [this](std::span<const std::string> some) {
            for (Reading& each : read_fully(servers_, some, Members::all)) add(each);
            report_progress();
        });
        return std::move(selected_);
    }

  private:
    [[noreturn]] static void refuse(const std::string& why) {
        throw std::invalid_argument("kunci: cannot select locks: " + why);
    }

    [[nodiscard]] bool is_by_label() const { return selection_.label || selection_.label_prefix; }

    [[nodiscard]] bool is_wanted(std::string_view label) const {
        return (!selection_.label || label == *selection_.label) &&
               (!selection_.label_prefix || label.starts_with(*selection_.label_prefix));
    }

    /// Returns them sorted, and each once.
    [[nodiscard]] std::vector<std::string> find_names() {
        const std::string prefix = selection_.prefix.value_or("");
        std::set<std::string> names;
        for (const std::string& each : selection_.names) {
            if (each.starts_with(prefix)) names.insert(each);
        }
        if (!selection_.names.empty()) return {names.begin(), names.end()};
        ListOptions options{.prefix = prefix,
                            .page_size = 10'000,
                            .time_limit = std::chrono::milliseconds{200},
                            .names_only = true};
        do {
            LockPage page = Listing{servers_, options, Listing::Repeated::listed}.read_page();
            for (LockStatus& each : page.locks) names.insert(std::move(each.key));
            options.cursor = std::move(page.next);
            keys_searched_ += page.keys_searched;
            report_progress();
        } while (!options.cursor.empty());
        return {names.begin(), names.end()};
    }

    void add(Reading& lock) {
        LockStatus& status = lock.status;
        const bool is_left_alone = !status.is_free() && is_spared(lock, servers_);
        const bool is_breakable = !status.is_free() && !is_left_alone;
        if (is_breakable && (!is_by_label() || narrow_to_label(lock))) {
            selected_.locks.push_back(std::move(status));
        } else if (!selection_.names.empty() || (is_left_alone && is_wanted(status.label))) {
            selected_.spared.push_back(std::move(status));
        }
    }

    /// Leaves only the wanted holders in the tenure, and returns whether there are any.
    [[nodiscard]] bool narrow_to_label(Reading& lock) const {
        LockStatus& status = lock.status;
        if (is_unread(lock, servers_))
            fail("kunci: cannot read who holds " + printable(lock.lock_key), status.errors);
        // The labels of a reservation and of a rest are no holder's.
        const auto is_wanted_holder = [this](const std::string& secret) {
            return is_token(secret) && is_wanted(label_of(secret));
        };
        if (!status.has_other_type)
            return !lock.secrets.empty() && !status.is_reserved() && is_wanted_holder(lock.secrets.front());
        status.tenure.clear();
        for (const std::string& member : lock.secrets) {
            if (is_wanted_holder(member)) status.tenure += entry_of_member(member);
        }
        return !status.tenure.empty();
    }

    void report_progress() const {
        if (selection_.on_progress) selection_.on_progress(keys_searched_, selected_.locks.size());
    }

    const Servers servers_;
    const LockSelection& selection_;
    std::size_t keys_searched_ = 0;
    SelectedLocks selected_;
};

}  // namespace kunci::detail::admin
