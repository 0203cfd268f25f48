#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::detail {

/// A string that is almost always empty. An empty one is very cheap to construct, move and destroy. Copies
/// share the text. Value type.
class RareText {
  public:
    RareText() = default;
    RareText(std::string text)  // NOLINT: implicit, because it stands in for a string
        : text_{text.empty() ? nullptr : std::make_shared<const std::string>(std::move(text))} {}
    RareText(const char* text) : RareText{std::string{text}} {}  // NOLINT: as above

    [[nodiscard]] bool empty() const noexcept { return text_ == nullptr; }
    [[nodiscard]] std::string str() const { return text_ ? *text_ : std::string{}; }
    [[nodiscard]] std::string_view view() const noexcept {
        return text_ ? std::string_view{*text_} : std::string_view{};
    }

    friend bool operator==(const RareText& a, const RareText& b) noexcept { return a.view() == b.view(); }

  private:
    std::shared_ptr<const std::string> text_;
};

}  // namespace kunci::detail
