#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/redis/cluster/layout.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kunci::detail::cluster {

/// The nodes that can be asked for the table, in the order in which to ask them. Those that fail go to the back.
/// It uses no clock, thread or socket. Not thread-safe.
class NodeOrder {
  public:
    /// A master that hangs gives a sign only when a command times out, so the doubt lasts in between.
    static constexpr Duration doubt_lasts = std::chrono::seconds{2};

    struct Entry {
        Contact contact;
        bool is_asked = false;    ///< In this round.
        bool is_suspect = false;  ///< It has failed a command since the last round began.
        bool is_ours = false;     ///< Its last answer was a table of our cluster.
        TimePoint doubted_until = TimePoint::min();
    };

    [[nodiscard]] std::size_t size() const noexcept { return entries_.size(); }

    /// The hosts of the URL stay: they may lead to the cluster after all its nodes were replaced. Nodes that were
    /// known keep their order.
    void update(const Layout& layout, const UrlHosts& hosts) {
        std::map<std::string, Contact> wanted;
        for (const auto& [key, each] : layout.members) {
            if (each.node.has_address())
                wanted.try_emplace(each.node.address.text(), Contact{each.node.address});
        }
        for (const Contact& each : hosts.contacts) wanted.insert_or_assign(each.address.text(), each);
        std::vector<Entry> entries;
        const auto keep = [&](Entry entry) {
            const auto found = wanted.extract(entry.contact.address.text());
            if (!found) return;
            entry.contact = found.mapped();
            entries.push_back(std::move(entry));
        };
        for (const Entry& each : entries_) keep(each);
        for (const Contact& each : hosts.contacts) keep({each});
        for (const auto& [text, each] : wanted) entries.push_back({each});
        entries_.swap(entries);
    }

    /// Begins with another node, so that not all clients ask the first hosts of their URL.
    void spread(std::size_t random) noexcept {
        const auto first = static_cast<std::ptrdiff_t>(random % entries_.size());
        std::rotate(entries_.begin(), entries_.begin() + first, entries_.end());
    }

    /// Returns true if a node has become suspect.
    bool begin_round(TimePoint now) noexcept {
        bool has_suspect = false;
        for (Entry& each : entries_) {
            each.is_asked = false;
            if (!std::exchange(each.is_suspect, false)) continue;
            each.doubted_until = now + doubt_lasts;
            has_suspect = true;
        }
        return has_suspect;
    }

    /// Returns the first node that was not asked in this round, or null. One that is in doubt comes last.
    [[nodiscard]] const Entry* next(bool only_listed, TimePoint now) const noexcept {
        const Entry* doubted = nullptr;
        for (const Entry& each : entries_) {
            if (each.is_asked || (only_listed && !each.contact.is_listed())) continue;
            if (now >= each.doubted_until) return &each;
            if (doubted == nullptr) doubted = &each;
        }
        return doubted;
    }

    [[nodiscard]] bool is_doubted(const HostAndPort& node, TimePoint now) const noexcept {
        return std::ranges::any_of(entries_, [&](const Entry& each) {
            return now < each.doubted_until && each.contact.address == node;
        });
    }

    /// Returns an address of the URL's host `name` that leads to our cluster, if another one may not. Otherwise null.
    [[nodiscard]] const Contact* way_to(const std::string& name) const noexcept {
        const Contact* ours = nullptr;
        const Contact* other = nullptr;
        for (const Entry& each : entries_) {
            if (each.contact.listed_as == name) (each.is_ours ? ours : other) = &each.contact;
        }
        return other != nullptr ? ours : nullptr;
    }

    /// Sets a flag of `node`, if that is known.
    void mark(const HostAndPort& node, bool Entry::* flag, bool value = true) noexcept {
        if (const auto entry = find(node); entry != entries_.end()) (*entry).*flag = value;
    }

    void note_failure(const HostAndPort& node, TimePoint now) noexcept {
        if (const auto entry = find(node); entry != entries_.end()) entry->doubted_until = now + doubt_lasts;
        mark(node, &Entry::is_ours, false);
        send_back(node);
    }

    void send_back(const HostAndPort& node) noexcept {
        if (const auto entry = find(node); entry != entries_.end())
            std::rotate(entry, entry + 1, entries_.end());
    }

    /// Lets `node` take turns with the next one. So two connections serve all questions while all is calm.
    void swap_with_next(const HostAndPort& node) noexcept {
        if (entries_.size() > 1 && find(node) == entries_.begin()) std::swap(entries_[0], entries_[1]);
    }

  private:
    [[nodiscard]] std::vector<Entry>::iterator find(const HostAndPort& node) noexcept {
        return std::ranges::find_if(entries_,
                                    [&](const Entry& each) { return each.contact.address == node; });
    }

    std::vector<Entry> entries_;
};

}  // namespace kunci::detail::cluster
