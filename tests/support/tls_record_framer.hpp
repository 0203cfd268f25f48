#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace kunci::test {

/// Where one record of TLS ends (RFC 8446, 5.1), in a stream that comes in pieces.
class TlsRecordFramer {
  public:
    /// Takes in more bytes.
    void feed(std::string_view bytes) { pending_.append(bytes); }

    /// The bytes of the next whole record, or nothing yet.
    [[nodiscard]] std::optional<std::string> next() {
        constexpr std::size_t header = 5;
        if (pending_.size() < header) return std::nullopt;
        const auto byte = [this](std::size_t i) { return static_cast<unsigned char>(pending_[i]); };
        constexpr std::size_t longest = (1U << 14U) + 2048;  // a longer one is a probe, which has no end
        const std::size_t length = 256U * byte(3) + byte(4);
        const std::size_t size = length > longest ? pending_.size() : header + length;
        if (pending_.size() < size) return std::nullopt;
        std::string record = pending_.substr(0, size);
        pending_.erase(0, size);
        return record;
    }

  private:
    std::string pending_;
};

}  // namespace kunci::test
