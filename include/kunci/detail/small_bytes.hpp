#pragma once

#include <array>
#include <cstddef>
#include <cstring>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail {

/// A byte string that stores up to `Inline` bytes inline and allocates only for more. Every acquire copies
/// keys, tokens and commands, and they are rarely long. Value type, not thread-safe.
template <std::size_t Inline>
class SmallBytes {
  public:
    SmallBytes() = default;
    explicit SmallBytes(std::string_view bytes) { append(bytes); }

    SmallBytes(const SmallBytes& other) { append(other.view()); }
    SmallBytes(SmallBytes&& other) noexcept { take(other); }
    SmallBytes& operator=(const SmallBytes& other) {
        if (this != &other) {
            SmallBytes copy{other};
            take(copy);
        }
        return *this;
    }
    SmallBytes& operator=(SmallBytes&& other) noexcept {
        if (this != &other) take(other);
        return *this;
    }
    ~SmallBytes() = default;

    [[nodiscard]] std::string_view view() const noexcept {
        return heap_ ? std::string_view{*heap_} : std::string_view{inline_.data(), size_};
    }
    [[nodiscard]] char* data() noexcept { return heap_ ? heap_->data() : inline_.data(); }
    [[nodiscard]] std::size_t size() const noexcept { return heap_ ? heap_->size() : size_; }

    void append(std::string_view bytes) {
        if (!bytes.empty()) std::memcpy(extend(bytes.size()), bytes.data(), bytes.size());
    }

    /// Appends `count` bytes and returns a pointer to them. The caller must fill them.
    [[nodiscard]] char* extend(std::size_t count) {
        if (size_ + count > Inline) return extend_on_heap(count);
        size_ += count;
        return inline_.data() + size_ - count;
    }

    friend bool operator==(const SmallBytes& a, const SmallBytes& b) noexcept { return a.view() == b.view(); }

  private:
    static constexpr std::size_t beyond = Inline + 1;

    [[nodiscard]] char* extend_on_heap(std::size_t count) {
        if (!heap_) {
            auto bytes = std::make_unique<std::string>();
            bytes->reserve(size_ + count);
            if (size_ != 0) bytes->assign(inline_.data(), size_);  // or g++ 16 warns of unset bytes
            heap_ = std::move(bytes);
            size_ = beyond;
        }
        heap_->resize(heap_->size() + count);
        return heap_->data() + heap_->size() - count;
    }

    void take(SmallBytes& other) noexcept {
        heap_ = std::move(other.heap_);
        size_ = std::exchange(other.size_, 0);
        if (!heap_ && size_ != 0) std::memcpy(inline_.data(), other.inline_.data(), size_);
    }

    std::unique_ptr<std::string> heap_;  // null while the bytes fit into inline_
    std::size_t size_ = 0;               // bytes used in inline_, or `beyond` if heap_ is set
    std::array<char, Inline> inline_;    // NOLINT: the first size_ bytes are set, the rest is never read
};

}  // namespace kunci::detail
