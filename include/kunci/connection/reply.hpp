#pragma once

#include <kunci/detail/immortal.hpp>

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace kunci {

/// One answer of a Redis server, owned. A server error is such a value too: it says for certain what
/// happened. A value; not thread-safe.
class Reply {
  public:
    enum class Kind { nil, status, integer, string, array, error };

    [[nodiscard]] static Reply nil() { return {Kind::nil, std::int64_t{0}}; }
    [[nodiscard]] static Reply status(std::string_view text) { return {Kind::status, text}; }
    [[nodiscard]] static Reply string(std::string bytes) { return {Kind::string, std::move(bytes)}; }
    /// `text` as the server sent it, without the leading minus: "NOSCRIPT No matching script."
    [[nodiscard]] static Reply error(std::string text) { return {Kind::error, std::move(text)}; }
    [[nodiscard]] static Reply integer(std::int64_t value) { return {Kind::integer, value}; }
    [[nodiscard]] static Reply array(std::vector<Reply> elements) {
        return {Kind::array, std::move(elements)};
    }

    [[nodiscard]] Kind kind() const noexcept { return kind_; }
    [[nodiscard]] bool is(Kind kind) const noexcept { return kind_ == kind; }

    /// The text of a status, string or error; empty for the other kinds.
    [[nodiscard]] const std::string& text() const noexcept { return content<std::string>(); }
    /// The value of an integer; 0 for the other kinds.
    [[nodiscard]] std::int64_t integer() const noexcept { return content<std::int64_t>(); }
    /// The elements of an array; none for the other kinds.
    [[nodiscard]] const std::vector<Reply>& elements() const noexcept {
        return content<std::vector<Reply>>();
    }

    friend bool operator==(const Reply&, const Reply&) = default;

  private:
    template <typename Content>
    Reply(Kind kind, Content&& content) : kind_{kind}, content_{std::forward<Content>(content)} {}
    Reply(Kind kind, std::string_view text) : kind_{kind}, content_{std::in_place_type<std::string>, text} {}

    template <typename Content>
    [[nodiscard]] const Content& content() const noexcept {
        if (const auto* own = std::get_if<Content>(&content_)) return *own;
        return detail::immortal<Content>();
    }

    Kind kind_;
    // One of them instead of all: a reply is moved from hand to hand until it is read.
    std::variant<std::int64_t, std::string, std::vector<Reply>> content_;
};

}  // namespace kunci
