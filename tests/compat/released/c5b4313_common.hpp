#pragma once

// What the programs of this release share. tests/support changes with the tree, so they do without it.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include <cassert>
#include <chrono>
#include <initializer_list>
#include <string>
#include <string_view>
#include <thread>

namespace c5b4313 {

using namespace std::chrono_literals;

/// Only a program that hangs takes so long.
inline constexpr std::chrono::minutes patience{4};

inline kunci::Deadline far_deadline() {
    return kunci::SteadyClock::now() + patience;
}

void await(const auto& condition) {
    const kunci::Deadline end = far_deadline();
    while (!condition()) {
        assert(kunci::SteadyClock::now() < end);
        std::this_thread::sleep_for(10ms);
    }
}

/// A server, as another process sees it.
class Redis {
  public:
    explicit Redis(std::string_view address) : address_{address}, connection_{address} {}

    kunci::HiredisConnection connect() const { return kunci::HiredisConnection{address_}; }
    kunci::RedisLock client() const { return kunci::RedisLock{connect(), {.operation_timeout = patience}}; }

    kunci::Reply ask(std::string_view name, std::initializer_list<std::string_view> arguments) {
        kunci::Command command{name};
        for (const std::string_view argument : arguments) command.add(argument);
        kunci::Reply reply = connection_.execute(command, far_deadline()).reply();
        assert(!reply.is(kunci::Reply::Kind::error));
        return reply;
    }
    std::string get(std::string_view key) { return ask("GET", {key}).text(); }
    bool has(std::string_view key) { return ask("EXISTS", {key}).integer() == 1; }

  private:
    std::string address_;
    kunci::HiredisConnection connection_;
};

}  // namespace c5b4313
