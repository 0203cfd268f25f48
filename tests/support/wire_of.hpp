#pragma once

#include <kunci/connection/reply.hpp>

#include <string>

namespace kunci::test {

/// Returns the reply as a server sends it in RESP2.
[[nodiscard]] inline std::string wire_of(const Reply& reply) {
    switch (reply.kind()) {
        case Reply::Kind::nil:
            return "$-1\r\n";
        case Reply::Kind::status:
            return '+' + reply.text() + "\r\n";
        case Reply::Kind::error:
            return '-' + reply.text() + "\r\n";
        case Reply::Kind::integer:
            return ':' + std::to_string(reply.integer()) + "\r\n";
        case Reply::Kind::string:
            return '$' + std::to_string(reply.text().size()) + "\r\n" + reply.text() + "\r\n";
        case Reply::Kind::array:
            break;
    }
    std::string bytes = '*' + std::to_string(reply.elements().size()) + "\r\n";
    for (const Reply& element : reply.elements()) bytes += wire_of(element);
    return bytes;
}

}  // namespace kunci::test
