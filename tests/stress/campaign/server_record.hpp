#pragma once

#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>

#include "group_record.hpp"
#include "history.hpp"
#include "support/resp_framer.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// The settings by which a server records every write that took effect, in order: in a file that survives its
/// being killed, and such that an expired key (UNLINK) can be told from a deleted one (DEL).
[[nodiscard]] inline std::vector<std::string> recording_server() {
    return {"--appendonly",
            "yes",
            "--appendfsync",
            "no",
            "--aof-use-rdb-preamble",
            "no",
            "--auto-aof-rewrite-percentage",
            "0",
            "--lazyfree-lazy-expire",
            "yes"};
}

/// The same for a server that can become a replica. A full sync starts new files, so it must keep the old ones.
[[nodiscard]] inline std::vector<std::string> recording_replica() {
    std::vector<std::string> settings = recording_server();
    settings.insert(settings.end(), {"--aof-disable-auto-gc", "yes"});
    return settings;
}

/// What outlives a lock by a day: then its next fencing tokens are larger also if the clock was set back.
[[nodiscard]] inline bool is_fencing_counter(std::string_view key) {
    return key.starts_with("fence:");
}

[[nodiscard]] inline bool is_of_a_queue(std::string_view key) {
    return key.starts_with("waiters");
}

/// A node of a cluster also writes when slots come and go.
enum class Role { server, cluster_node };

/// Puts tenures together from the writes.
class RecordReader {
  public:
    explicit RecordReader(Role role = Role::server) : role_{role} {}
    RecordReader(const RecordReader&) = delete;
    RecordReader& operator=(const RecordReader&) = delete;
    ~RecordReader() = default;

    void apply(const std::vector<std::string>& write) {
        const std::string name = upper(write.at(0));
        if (name == "MULTI" || name == "EXEC") is_in_script_ = name == "MULTI";
        apply(name, write);
        if (!is_in_script_) groups_.end_script();
    }

    /// Takes a write of a snapshot, which has a SET and then a PEXPIREAT for each key.
    void restore(const std::vector<std::string>& write) {
        if (write.at(0) == "SET") restored_ = write;
        if (write.at(0) != "PEXPIREAT" || restored_.empty() || restored_.at(1) != write.at(1)) return;
        apply({"SET", write.at(1), restored_.at(2), "PXAT", write.at(2)});
    }

    [[nodiscard]] ServerRecord take() { return std::move(record_); }

  private:
    void apply(const std::string& name, const std::vector<std::string>& write) {
        if (role_ == Role::cluster_node && apply_move(name, write)) return;
        if (name == "DEL" || name == "UNLINK")
            return end_all(write, name == "DEL" ? End::deleted : End::expired);
        if (write.size() > 1 && is_no_lock(write[1])) return;
        if (name == "SET") return set(write);
        if (name == "PEXPIREAT") return expire(write);
        if (name == "ZADD") return groups_.add(write);
        if (name == "ZREM") return groups_.remove(write);
        if (name != "SELECT" && name != "MULTI" && name != "EXEC") odd("an unexpected write", write);
    }

    /// `test::Cluster` writes the last kind to see whether its replicas are in sync.
    [[nodiscard]] static bool is_no_lock(std::string_view key) {
        return is_fencing_counter(key) || is_of_a_queue(key) || key.starts_with("lock:in-sync");
    }

    [[nodiscard]] static std::string upper(std::string text) {
        std::ranges::transform(text, text.begin(), [](char c) {
            return c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c;
        });
        return text;
    }

    // SET key token PXAT ms
    void set(const std::vector<std::string>& write) {
        if (write.size() != 5 || upper(write[3]) != "PXAT") return odd("a lock without expiry", write);
        if (auto* current = find(write[1])) current->end = End::overwritten;
        groups_.end(write[1], End::overwritten);
        reserved_.erase(write[1]);
        if (write[2].ends_with(kunci::detail::scripts::waiter_suffix)) return reserve(write[1]);
        current_[write[1]] = record_.tenures.size();
        const auto expiry = std::atoll(write[4].c_str());
        const std::string token{kunci::detail::without_label(write[2])};  // the workers log no label
        record_.tenures.push_back({write[1], token, expiry, End::not_yet, expiry});
    }

    /// Returns false if the write is no part of a slot's move.
    [[nodiscard]] bool apply_move(const std::string& name, const std::vector<std::string>& write) {
        // An atomic migration brings a key as a snapshot has it.
        if (const auto imported = std::exchange(imported_, {}); !imported.empty()) {
            if (name == "PEXPIREAT" && write.at(1) == imported[1]) {
                set({"SET", imported[1], imported[2], "PXAT", write.at(2)});
                return true;
            }
            odd("a lock without expiry", imported);
        }
        if (write.size() < 2 || is_no_lock(write[1])) return false;
        if (name == "SET" && write.size() == 3) {
            imported_ = write;
        } else if (name.starts_with("RESTORE")) {
            arrive(write);
        } else if (name == "TRIMSLOTS") {
            trim(write);
        } else {
            return name == "CLUSTER" || name == "FUNCTION";
        }
        return true;
    }

    // TRIMSLOTS RANGES 1 first last. Redis drops migrated slots so, where Valkey has an UNLINK for each key.
    void trim(const std::vector<std::string>& write) {
        std::vector<std::string> unlink{"UNLINK"};
        for (const auto& [key, tenure] : current_) {
            const std::string_view tag = kunci::detail::hash_tag_of(key);
            const int slot = kunci::detail::crc16(tag.empty() ? key : tag) % kunci::detail::hash_slots;
            for (std::size_t i = 3; i + 1 < write.size(); i += 2) {
                if (slot >= std::stoi(write[i]) && slot <= std::stoi(write[i + 1])) unlink.push_back(key);
            }
        }
        end_all(unlink, End::expired);
    }

    // RESTORE-ASKING key ms dump ABSTTL. The dump of a short string is its type, its length, and its bytes.
    void arrive(const std::vector<std::string>& write) {
        if (upper(write.back()) != "ABSTTL") return odd("a lock without expiry", {write.at(0), write.at(1)});
        const std::string& dump = write.at(3);
        ++record_.arrivals;
        // A token with a long label has 64 bytes or more. Its length then takes two bytes, and the first is 0x40.
        const std::size_t start = dump.at(1) == 0x40 ? 3 : 2;
        const auto size = static_cast<unsigned char>(dump.at(start - 1));
        set({"SET", write[1], dump.substr(start, size), "PXAT", write[2]});
    }

    // A reservation is no tenure: the next holder overwrites it.
    void reserve(const std::string& key) {
        current_.erase(key);
        reserved_.insert(key);
        ++record_.reservations;
    }

    void expire(const std::vector<std::string>& write) {
        if (groups_.expire(write)) return;
        if (reserved_.contains(write.at(1))) return;  // a waiter on a slow link extends its reservation
        auto* current = find(write.at(1));
        if (current == nullptr) return odd("a refresh of what is not there", write);
        const auto expiry = std::atoll(write.at(2).c_str());
        if (expiry < current->last_expiry) odd("a refresh that shortens", write);
        current->last_expiry = expiry;
        ++current->refreshes;
    }

    // MIGRATE deletes all the keys that it has moved with one DEL.
    void end_all(const std::vector<std::string>& write, End how) {
        for (std::size_t i = 1; i < write.size(); ++i) {
            if (!is_no_lock(write[i])) end({write[0], write[i]}, how);
        }
    }

    void end(const std::vector<std::string>& write, End how) {
        if (reserved_.erase(write.at(1)) == 1 || groups_.end(write[1], how)) return;
        auto* current = find(write.at(1));
        if (current == nullptr) return odd("an end of what is not there", write);
        current->end = how;
        current_.erase(write[1]);
    }

    [[nodiscard]] ServerTenure* find(const std::string& key) {
        const auto found = current_.find(key);
        return found != current_.end() ? &record_.tenures[found->second] : nullptr;
    }

    void odd(const std::string& what, const std::vector<std::string>& write) {
        std::string text = what + ':';
        for (const auto& word : write) text += ' ' + word;
        record_.oddities.push_back(std::move(text));
    }

    Role role_;
    ServerRecord record_;
    GroupReader groups_{record_};
    bool is_in_script_ = false;
    std::map<std::string, std::size_t> current_;  // by key
    std::set<std::string> reserved_;
    std::vector<std::string> restored_;  // the last SET of a snapshot
    std::vector<std::string> imported_;  // a SET that lacks its PEXPIREAT yet
};

/// The words of one request of RESP.
[[nodiscard]] inline std::vector<std::string> words_of(std::string_view request) {
    std::vector<std::string> words;
    std::size_t at = request.find("\r\n");
    while (at != std::string_view::npos && at + 2 < request.size()) {
        const std::size_t line_end = request.find("\r\n", at + 2);
        const auto length = static_cast<std::size_t>(std::atol(std::string{request.substr(at + 3)}.c_str()));
        words.emplace_back(request.substr(line_end + 2, length));
        at = line_end + 2 + length;
    }
    return words;
}

/// The append-only files of one kind in a server's directory, by number: "appendonly.aof.<number>.<kind>.aof".
[[nodiscard]] inline std::map<int, std::filesystem::path> files_in(const std::string& directory,
                                                                   const std::string& kind) {
    std::map<int, std::filesystem::path> parts;
    for (const auto& entry : std::filesystem::directory_iterator{directory + "/appendonlydir"}) {
        const std::string name = entry.path().filename();
        if (name.find('.' + kind + '.') != std::string::npos)
            parts[std::atoi(name.c_str() + 15)] = entry.path();
    }
    return parts;
}

template <typename Apply>
void for_each_write(const std::filesystem::path& file, Apply apply) {
    std::ostringstream text;
    text << std::ifstream{file, std::ios::binary}.rdbuf();
    test::RespFramer framer;
    framer.feed(text.str());
    while (const auto write = framer.next()) apply(words_of(*write));
}

/// Reads what a `recording_server()` has written in its directory.
[[nodiscard]] inline ServerRecord read_server_record(const std::string& directory) {
    RecordReader reader;
    for (const auto& [number, file] : files_in(directory, "incr")) {
        for_each_write(file, [&](const auto& write) { reader.apply(write); });
    }
    return reader.take();
}

/// The same for a `recording_replica()`. Each full sync has left a snapshot, and a file with the writes after it.
[[nodiscard]] inline ServerRecord read_replica_record(const std::string& directory,
                                                      Role role = Role::server) {
    const auto snapshots = files_in(directory, "base");
    ServerRecord record;
    for (const auto& [number, file] : files_in(directory, "incr")) {
        RecordReader reader{role};
        for_each_write(snapshots.at(number), [&](const auto& write) { reader.restore(write); });
        for_each_write(file, [&](const auto& write) { reader.apply(write); });
        record.add(reader.take(), 0);
    }
    return record;
}

}  // namespace kunci::campaign
