#pragma once

#include <kunci/connection/reply.hpp>

#include <hiredis/hiredis.h>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <new>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::hiredis_detail {

/// Builds a reply from the pieces that hiredis reports in depth-first order. hiredis gets no objects to own,
/// so it has none to free.
class ReplyBuilder {
  public:
    /// A working server nests two or three levels. Without a bound, a broken one could overflow the stack.
    static constexpr std::size_t max_depth = 32;

    void begin_array(std::size_t size) {
        if (open_.size() == max_depth) throw std::bad_alloc{};
        OpenArray array{{}, size};
        // The size is only the peer's claim, so the vector grows as the elements arrive.
        array.elements.reserve(std::min<std::size_t>(size, 64));
        open_.push_back(std::move(array));
        close_full_arrays();
    }

    void add(Reply reply) {
        if (open_.empty()) {
            complete_ = std::move(reply);
        } else {
            open_.back().elements.push_back(std::move(reply));
            close_full_arrays();
        }
    }

    [[nodiscard]] Reply take() {
        Reply reply = std::move(complete_).value();
        complete_.reset();
        return reply;
    }

  private:
    struct OpenArray {
        std::vector<Reply> elements;
        std::size_t size;
    };

    void close_full_arrays() {
        while (!open_.empty() && open_.back().elements.size() == open_.back().size) {
            Reply array = Reply::array(std::move(open_.back().elements));
            open_.pop_back();
            if (open_.empty()) {
                complete_ = std::move(array);
            } else {
                open_.back().elements.push_back(std::move(array));
            }
        }
    }

    std::vector<OpenArray> open_;
    std::optional<Reply> complete_;
};

/// The callbacks that hiredis calls for each piece. No exception may cross its C frames. A null result means
/// that memory ran out, and any other pointer means success.
struct ReaderCallbacks {
    template <typename Action>
    static void* build(const redisReadTask* task, Action action) noexcept {
        try {
            action(*static_cast<ReplyBuilder*>(task->privdata));
            return task->privdata;
        } catch (...) {
            return nullptr;
        }
    }

    static void* on_string(const redisReadTask* task, char* bytes, std::size_t size) noexcept {
        return build(task, [&](ReplyBuilder& builder) {
            builder.add(text_reply(task->type, {bytes, size}));
        });
    }

    static Reply text_reply(int type, std::string_view bytes) {
        if (type == REDIS_REPLY_ERROR) return Reply::error(std::string{bytes});
        if (type == REDIS_REPLY_STATUS) return Reply::status(bytes);
#ifdef REDIS_REPLY_VERB
        if (type == REDIS_REPLY_VERB) bytes.remove_prefix(4);  // "txt:", checked by hiredis
#endif
        return Reply::string(std::string{bytes});
    }

    static void* on_integer(const redisReadTask* task, long long value) noexcept {
        return build(task, [&](ReplyBuilder& builder) { builder.add(Reply::integer(value)); });
    }

    static void* on_nil(const redisReadTask* task) noexcept {
        return build(task, [](ReplyBuilder& builder) { builder.add(Reply::nil()); });
    }

    static void on_free(void* /*builder*/) noexcept {}  // the parser owns the builder

#if HIREDIS_MAJOR >= 1
    static void* on_array(const redisReadTask* task, std::size_t size) noexcept {
        return build(task, [&](ReplyBuilder& builder) { builder.begin_array(size); });
    }
    static void* on_double(const redisReadTask* task, double /*value*/, char* text,
                           std::size_t size) noexcept {
        return on_string(task, text, size);
    }
    static void* on_bool(const redisReadTask* task, int value) noexcept {
        return on_integer(task, value);
    }

    static redisReplyObjectFunctions table() {
        return {on_string, on_array, on_integer, on_double, on_nil, on_bool, on_free};
    }
#else
    static void* on_array(const redisReadTask* task, int size) noexcept {
        return build(task,
                     [&](ReplyBuilder& builder) { builder.begin_array(static_cast<std::size_t>(size)); });
    }

    static redisReplyObjectFunctions table() {
        return {on_string, on_array, on_integer, on_nil, on_free};
    }
#endif
};

/// Fast path for a reply of one short line, as nearly all replies to lock commands are. Moves that reply from
/// the front of `bytes` to `replies`. Returns false if `bytes` starts with anything else. hiredis would need
/// twenty times as many instructions.
[[nodiscard]] inline bool take_short_reply(std::string_view& bytes, std::vector<Reply>& replies) {
    const std::size_t longest = (std::min)(bytes.size(), std::size_t{32});
    std::size_t end = 0;
    // Faster than memchr for three bytes. A lone '\n' ends the loop too, because hiredis 1.2 refuses it.
    while (end<longest&& static_cast<unsigned char>(bytes[end])> '\r') ++end;
    if (end == longest || end < 2 || end + 1 >= bytes.size()) return false;
    if (std::memcmp(bytes.data() + end, "\r\n", 2) != 0) return false;
    const std::string_view text{bytes.data() + 1, end - 1};
    if (bytes[0] == ':' && text.size() == 1 && text[0] >= '0' && text[0] <= '9') {  // what a release returns
        replies.push_back(Reply::integer(text[0] - '0'));
    } else if (bytes[0] == ':') {
        if (text.starts_with('0') || text.starts_with("-0")) return false;  // hiredis refuses a leading zero
        std::int64_t number = 0;
        const auto [stop, error] = std::from_chars(text.data(), text.data() + text.size(), number);
        if (error != std::errc{} || stop != text.data() + text.size()) return false;
        replies.push_back(Reply::integer(number));
    } else if (bytes[0] == '+') {
        replies.push_back(Reply::status(text));
    } else if (text == "-1" && (bytes[0] == '$' || bytes[0] == '*')) {
        replies.push_back(Reply::nil());
    } else {
        return false;
    }
    bytes.remove_prefix(end + 2);
    return true;
}

/// Parses the server's bytes into replies. Uses the hiredis reader, but never creates a redisReply. Not
/// thread-safe and not movable.
class ReplyParser {
  public:
    enum class Progress {
        incomplete,  ///< More bytes are needed.
        complete,    ///< `take()` returns a reply.
        malformed,   ///< `error()` says why. The parser and its stream are unusable from now on.
    };

    ReplyParser() : reader_{redisReaderCreateWithFunctions(&functions_)} {
        if (!reader_) throw std::bad_alloc{};
        reader_->privdata = &builder_;
    }
    ReplyParser(const ReplyParser&) = delete;
    ReplyParser& operator=(const ReplyParser&) = delete;
    ~ReplyParser() = default;

    /// Feeds `bytes`, which may be empty, and checks whether a reply is complete.
    [[nodiscard]] Progress advance(std::string_view bytes) {
        in_reply_ = true;
        void* object = nullptr;
        if (redisReaderFeed(reader_.get(), bytes.data(), bytes.size()) != REDIS_OK ||
            redisReaderGetReply(reader_.get(), &object) != REDIS_OK) {
            return Progress::malformed;
        }
        in_reply_ = object == nullptr;
        return object != nullptr ? Progress::complete : Progress::incomplete;
    }

    /// Whether every byte received so far belongs to a complete reply.
    [[nodiscard]] bool is_at_rest() const noexcept { return !in_reply_ && !has_more(); }

    /// Returns the reply. REQUIRES: the last `advance()` returned `complete`, and the reply was not taken
    /// yet.
    [[nodiscard]] Reply take() { return builder_.take(); }

    /// Whether bytes beyond the last reply have been received.
    [[nodiscard]] bool has_more() const noexcept { return reader_->pos != reader_->len; }

    [[nodiscard]] std::string error() const { return static_cast<const char*>(reader_->errstr); }

  private:
    struct FreeReader {
        void operator()(redisReader* reader) const noexcept { redisReaderFree(reader); }
    };

    bool in_reply_ = false;
    ReplyBuilder builder_;
    redisReplyObjectFunctions functions_ = ReaderCallbacks::table();
    std::unique_ptr<redisReader, FreeReader> reader_;  // last, because it uses the other members
};

}  // namespace kunci::hiredis_detail
