// Any bytes from a server, through the parser of the hiredis adapter and on to the readers of replies.

#include <kunci/connection/reply.hpp>
#include <kunci/detail/split_mix.hpp>
#include <kunci/engine/redis/connect/reply_parser.hpp>

#include "stress/fuzz/checks.hpp"
#include "stress/fuzz/input.hpp"
#include "stress/fuzz/reply_readers.hpp"
#include "support/wire_of.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::fuzz {
namespace {

using detail::redis::ReplyParser;
using Progress = ReplyParser::Progress;

Milestone malformed{"malformed bytes"};
Milestone nested{"an array in an array"};

/// What a stream of bytes has given.
struct Parsed {
    std::vector<Reply> replies;
    bool is_malformed = false;
    bool is_at_rest = true;

    friend bool operator==(const Parsed&, const Parsed&) = default;
};

void feed(ReplyParser& parser, std::string_view bytes, Parsed& parsed) {
    Progress progress = parser.advance(bytes);
    while (progress == Progress::complete) {
        parsed.replies.push_back(parser.take());
        if (!parser.has_more()) break;
        progress = parser.advance({});
    }
    parsed.is_at_rest = parser.is_at_rest();
    parsed.is_malformed = progress == Progress::malformed;
    if (!parsed.is_malformed) return;
    require(!parser.error().empty(), "malformed bytes have a reason");
    require(parser.advance("+OK\r\n") == Progress::malformed, "a malformed stream stays malformed");
}

Parsed parse_at_once(std::string_view bytes) {
    ReplyParser parser;
    Parsed parsed;
    if (!bytes.empty()) feed(parser, bytes, parsed);
    return parsed;
}

/// Parses as `Session` does, with the fast path first. `Session` itself needs a socket.
template <typename NextSize>
Parsed parse_in_pieces(std::string_view bytes, NextSize next_size) {
    ReplyParser parser;
    Parsed parsed;
    while (!bytes.empty() && !parsed.is_malformed) {
        std::string_view piece = bytes.substr(0, next_size());
        bytes.remove_prefix(piece.size());
        // A copy of the exact size lets the sanitizer see a read beyond the piece.
        const std::vector<char> copy(piece.begin(), piece.end());
        piece = {copy.data(), copy.size()};
        while (parser.is_at_rest() && detail::redis::take_short_reply(piece, parsed.replies)) {
        }
        if (!piece.empty()) feed(parser, piece, parsed);
    }
    return parsed;
}

void check_splits(std::string_view bytes, const Parsed& expected) {
    std::uint64_t state = std::hash<std::string_view>{}(bytes);
    const auto all = [&] { return bytes.size(); };
    const auto few = [&] { return 1 + detail::split_mix(state) % 3; };
    const auto some = [&] { return 1 + detail::split_mix(state) % 40; };
    require(parse_in_pieces(bytes, all) == expected, "the fast path reads what hiredis reads");
    require(parse_in_pieces(bytes, few) == expected, "small pieces give the same replies");
    require(parse_in_pieces(bytes, some) == expected, "large pieces give the same replies");
}

void check_depth(const Reply& reply, std::size_t depth = 0) {
    require(depth <= detail::redis::ReplyBuilder::max_depth, "replies nest no deeper than the limit");
    nested.note(depth == 2);
    for (const Reply& each : reply.elements()) check_depth(each, depth + 1);
}

void check_round_trip(const std::vector<Reply>& replies) {
    std::string wire;
    for (const Reply& each : replies) wire += test::wire_of(each);
    require(parse_at_once(wire) == Parsed{replies}, "replies that are written out read the same again");
}

void run(std::string_view bytes) {
    const Parsed parsed = parse_at_once(bytes);
    malformed.note(parsed.is_malformed);
    check_splits(bytes, parsed);
    for (const Reply& each : parsed.replies) check_depth(each);
    check_round_trip(parsed.replies);
    check_readers(parsed.replies);
    // A mutation of a bulk string rarely keeps its length right. So its readers also get the bare input.
    check_info(std::string{bytes});
    check_queue_message(std::string{bytes});
}

}  // namespace
}  // namespace kunci::fuzz

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    kunci::fuzz::run(kunci::fuzz::Input{data, size}.rest());
    return 0;
}
