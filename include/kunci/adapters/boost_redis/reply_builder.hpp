#pragma once

#include <kunci/connection/reply.hpp>

#include <boost/redis/resp3/node.hpp>
#include <boost/redis/resp3/type.hpp>

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::detail::boost_redis {

/// Builds a `Reply` from the nodes of one RESP3 reply. The result is what the server would have sent in RESP2.
class ReplyBuilder {
  public:
    /// Takes the next node. It never fails, because Boost.Redis would close the application's connection.
    void add(const boost::redis::resp3::node_view& node) noexcept {
        if (is_broken_) return;
        try {
            if (!is_aggregate(node.data_type)) return place(scalar_of(node));
            if (node.aggregate_size == 0) return place(Reply::array({}));
            open_.push_back({.size = node.aggregate_size * element_multiplicity(node.data_type)});
        } catch (const std::exception&) {
            is_broken_ = true;  // out of memory
        }
    }

    /// Returns the reply, or nothing if it is incomplete or could not be read.
    [[nodiscard]] std::optional<Reply> take() { return is_broken_ ? std::nullopt : std::move(whole_); }

  private:
    struct OpenArray {
        std::size_t size = 0;
        std::vector<Reply> elements = {};
    };

    void place(std::optional<Reply> reply) {
        is_broken_ = !reply;
        if (is_broken_) return;
        for (; !open_.empty(); open_.pop_back()) {
            OpenArray& array = open_.back();
            array.elements.push_back(*std::move(reply));
            if (array.elements.size() < array.size) return;
            reply = Reply::array(std::move(array.elements));
        }
        whole_ = std::move(reply);
    }

    [[nodiscard]] static std::optional<Reply> scalar_of(const boost::redis::resp3::node_view& node) {
        using Type = boost::redis::resp3::type;
        constexpr std::size_t format_size = std::string_view{"txt:"}.size();
        switch (node.data_type) {
            case Type::null:
                return Reply::nil();
            case Type::simple_string:
                return Reply::status(node.value);
            case Type::simple_error:
            case Type::blob_error:
                return Reply::error(std::string{node.value});
            case Type::number:
                return integer_of(node.value);
            case Type::boolean:
                return Reply::integer(node.value == "t" ? 1 : 0);
            case Type::blob_string:
            case Type::doublean:
            case Type::big_number:
                return Reply::string(std::string{node.value});
            case Type::verbatim_string:
                if (node.value.size() < format_size) return std::nullopt;
                return Reply::string(std::string{node.value.substr(format_size)});
            default:  // a streamed string, which Redis never sends
                return std::nullopt;
        }
    }

    [[nodiscard]] static std::optional<Reply> integer_of(std::string_view digits) {
        std::int64_t value = 0;
        const char* const end = digits.data() + digits.size();
        const std::from_chars_result read = std::from_chars(digits.data(), end, value);
        if (read.ec != std::errc{} || read.ptr != end) return std::nullopt;
        return Reply::integer(value);
    }

    std::vector<OpenArray> open_;  // the innermost comes last
    std::optional<Reply> whole_;
    bool is_broken_ = false;
};

}  // namespace kunci::detail::boost_redis
