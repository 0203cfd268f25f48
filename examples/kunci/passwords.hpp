#pragma once

// Reads the passwords that stand beside the URL.

#include <kunci/hiredis_options.hpp>

#include "environment.hpp"
#include "setting_file.hpp"
#include "url_text.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <cmath>
#include <cstddef>
#include <ctime>
#include <functional>
#include <memory>
#include <mutex>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::command {

/// Removes what an editor adds: a byte order mark, and line ends. Blanks may belong to a password.
[[nodiscard]] inline std::string as_typed(std::string_view saved) {
    constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";
    if (saved.starts_with(byte_order_mark)) saved.remove_prefix(byte_order_mark.size());
    return std::string{saved.substr(0, saved.find_last_not_of("\r\n") + 1)};
}

/// A file with a password, which may be rotated while kunci runs. Thread-safe.
class PasswordFile {
  public:
    /// Reads the file. Throws `std::invalid_argument` unless it has one password.
    explicit PasswordFile(SettingFile file) : file_{std::move(file)}, saved_{read(0)} {}

    /// Whether the path leads to a pipe or a terminal, whose password cannot change.
    [[nodiscard]] bool is_stream() const {
        struct stat file{};
        return ::stat(file_.path.c_str(), &file) == 0 && !S_ISREG(file.st_mode);
    }

    /// Returns the password that the file has now, or else the last good one.
    [[nodiscard]] std::string password() {
        const std::lock_guard lock{mutex_};
        // Only a regular file is read again. A pipe or a terminal would block, or lose input that is the job's.
        if (is_stream()) return saved_.password;
        try {
            Saved saved = read(O_NONBLOCK);
            if (!is_half_written(saved)) saved_ = std::move(saved);
        } catch (const std::invalid_argument&) {  // NOLINT(bugprone-empty-catch): the next login tries
        }
        return saved_.password;
    }

  private:
    struct Saved {
        std::string password;
        std::size_t size;   ///< Of the file, from the line of the password on.
        bool has_line_end;  ///< Behind the password.
    };

    [[nodiscard]] static bool is_blank(std::string_view text) {
        return as_typed(text).find_first_not_of(" \t\r\n") == std::string::npos;
    }

    /// The password is the one line that is not blank. Blanks alone are a password only if no other line could be.
    [[nodiscard]] Saved read(int flags) const {
        const std::string text = file_.read("a password", flags);
        Saved saved{as_typed(text), text.size(), text.contains('\n')};
        if (saved.password.empty()) file_.refuse("is empty");
        std::istringstream lines{text};
        std::string line;
        std::size_t skipped = 0;
        while (std::getline(lines, line) && is_blank(line)) skipped += line.size() + 1;
        if (!lines) {
            if (saved.password.contains('\n')) file_.refuse("has only blank lines");
            return saved;
        }
        saved = {as_typed(line), text.size() - skipped, !lines.eof()};
        while (std::getline(lines, line)) {
            if (!is_blank(line)) file_.refuse("has several lines; leave only the password");
        }
        if (has_redis_scheme(saved.password)) file_.refuse("has a URL; leave only the password");
        return saved;
    }

    /// True if the file has just been changed, and looks like the beginning of one. Nothing else tells the beginning of
    /// a password from a whole one. A file that stays so was saved that way.
    [[nodiscard]] bool is_half_written(const Saved& saved) const {
        constexpr double longest_write = 10;  // seconds
        const bool ends_in_password = saved_.has_line_end && !saved.has_line_end && saved.size < saved_.size;
        const bool ends_before_password = is_blank(saved.password) && !is_blank(saved_.password);
        if (!ends_in_password && !ends_before_password) return false;
        struct stat file{};  // after the read, because the write may have begun only just before it
        return ::stat(file_.path.c_str(), &file) != 0 ||
               std::abs(std::difftime(std::time(nullptr), file.st_mtime)) < longest_write;
    }

    const SettingFile file_;  // its path is not resolved, because a rotation may change a symbolic link
    std::mutex mutex_;
    Saved saved_;  // the last good content; guarded by mutex_
};

/// Where a password comes from. Copies share the file.
struct Password {
    std::string fixed = {};
    std::shared_ptr<PasswordFile> file = {};
};

/// Returns the function that gives the password for each login, or null if there is no password.
[[nodiscard]] inline std::function<RedisCredentials()> credentials_of(const Password& password) {
    if (!password.file && password.fixed.empty()) return nullptr;
    return [password] {
        return RedisCredentials{.password = password.file ? password.file->password() : password.fixed};
    };
}

/// Throws like the constructor of `PasswordFile`.
[[nodiscard]] inline Password password_in_file(const std::string& path, const std::string& setting) {
    const auto file = std::make_shared<PasswordFile>(SettingFile{path, setting});
    return file->is_stream() ? Password{.fixed = file->password()} : Password{.file = file};
}

/// Returns the password in the file that the variable `name`_FILE names, or else `value`, which is that of the
/// variable `name`. Throws `std::invalid_argument` if both are set.
[[nodiscard]] inline Password password_of_environment(const std::string& name, const std::string& value) {
    const std::string setting = name + "_FILE";
    const std::string path = variable(setting.c_str());
    if (path.empty()) return {.fixed = value};
    if (!value.empty()) throw std::invalid_argument{"set " + name + " or " + setting + ", not both"};
    return password_in_file(path, setting);
}

}  // namespace kunci::command
