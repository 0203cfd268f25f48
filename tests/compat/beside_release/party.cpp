// A process that uses kunci as it is told: it answers each line of its input with a line. party.hpp lists the requests.
// It is built with the tree and with the last release, so it may use only the public API that both have.
#include <kunci/admin.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>
#include <kunci/run_every.hpp>

#include <chrono>
#include <cstdint>
#include <exception>
#include <iostream>
#include <map>
#include <memory>
#include <optional>
#include <sstream>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <utility>

namespace {

using namespace std::chrono_literals;
using namespace kunci;

/// VERB KEY OPTION..., where an option is NAME or NAME=VALUE.
struct Request {
    explicit Request(const std::string& line) {
        std::istringstream words{line};
        words >> verb >> key;
        for (std::string word; words >> word;)
            options[word.substr(0, word.find('='))] = word.substr(word.find('=') + 1);
    }

    [[nodiscard]] bool has(const std::string& name) const { return options.contains(name); }
    [[nodiscard]] std::string text(const std::string& name) const {
        return has(name) ? options.at(name) : "";
    }
    [[nodiscard]] std::int64_t number(const std::string& name) const { return std::stoll(options.at(name)); }
    [[nodiscard]] std::chrono::seconds seconds(const std::string& name,
                                               std::chrono::seconds usual = 0s) const {
        return has(name) ? std::chrono::seconds{number(name)} : usual;
    }

    std::string verb;
    std::string key;
    std::map<std::string, std::string> options;
};

std::string text_of(bool result) {
    return result ? "true" : "false";
}

std::string text_of(const LockHolders& holders) {
    std::ostringstream text;
    text << "limit=" << holders.limit.value_or(0) << " reserved=" << holders.reserved
         << " kept=" << holders.kept;
    for (const LockHolder& each : holders.list) text << " [" << each.label << ']';
    return text.str();
}

std::string meaning_of_error(int number) {
    const auto code = static_cast<Errc>(number);
    std::ostringstream text;
    text << to_string(code) << ' ' << make_error_code(code);
    for (const Errc group : {Errc::unreachable, Errc::maybe_executed, Errc::server_refused,
                             Errc::not_permitted, Errc::misconfigured}) {
        if (make_error_code(code) == group) text << ' ' << to_string(group);
    }
    return text.str();
}

class Party {
  public:
    Party(std::string urls, const std::string& label)
        : urls_{std::move(urls)},
          options_{.operation_timeout = 20s, .label = label, .fencing_retention = 5h} {}

    std::string answer(const Request& request) {
        const std::string& key = request.key;
        const std::string& verb = request.verb;
        if (verb == "lock") return lock(request);
        if (verb == "unlock") return text_of(guards_.extract(key).mapped().release());
        if (verb == "fencing") return std::to_string(guards_.at(key).fencing_token().value());
        if (verb == "refresh") return text_of(locks_->refresh(token_in(request), 2h));
        if (verb == "release") return text_of(locks_->release(token_in(request)));
        if (verb == "holders") return text_of(locks_->holders(key));
        if (verb == "store") return store(request);
        if (verb == "job") return run_job(request);
        if (verb == "tenure") return admin_.status(key).tenure;
        if (verb == "break") return break_lock(request);
        if (verb == "list") return list(request);
        if (verb == "errc") return meaning_of_error(std::stoi(key));
        if (verb == "event") return std::string{to_string(static_cast<Event::Kind>(std::stoi(key)))};
        throw std::invalid_argument("what is " + verb + '?');
    }

  private:
    static LockToken token_in(const Request& request) {
        return {"lock:" + request.key, request.text("token")};
    }

    [[nodiscard]] ClientOptions without_hand_off() const {
        ClientOptions options = options_;
        options.hand_off = false;
        return options;
    }

    std::string lock(const Request& request) {
        LockOptions options{.ttl = request.seconds("ttl", 1h),
                            .wait_timeout = request.has("wait") ? 1h : 0h,
                            .fencing = request.has("fencing"),
                            .hold_at_least = request.seconds("hold_at_least"),
                            .shared = request.has("shared"),
                            .lock_delay = request.seconds("lock_delay")};
        if (request.has("limit")) options.limit = request.number("limit");
        if (request.has("label")) options.label = request.text("label");
        std::optional<LockGuard> guard =
            (request.has("polls") ? polling_ : locks_)->try_lock(request.key, options);
        if (!guard) return "refused";
        return std::string{
            guards_.insert_or_assign(request.key, std::move(*guard)).first->second.token().token()};
    }

    [[nodiscard]] std::string store(const Request& request) const {
        FencedStore store{HiredisConnection{urls_}, 20s};
        const FencingToken fencing{std::stoull(request.text("fencing"))};
        if (request.has("value")) store.set(request.key, request.text("value"), fencing);
        return store.get(request.key, fencing).value_or("nothing");
    }

    std::string run_job(const Request& request) {
        std::chrono::milliseconds period = 100ms;
        if (request.has("period")) period = request.seconds("period");
        std::stop_source stop;
        run_every(*locks_, request.key, period, {.ttl = 1h, .cancel = stop.get_token()},
                  [&] { stop.request_stop(); });
        return "ran";
    }

    [[nodiscard]] std::string break_lock(const Request& request) const {
        std::stop_source stop;
        BreakOptions options{.cancel = stop.get_token(),
                             .on_progress = [&](const BreakProgress&) { stop.request_stop(); }};
        if (request.has("short_notice")) options.notice = 1500ms;
        if (request.has("long_notice")) options.notice = BreakOptions::until_lease_ends;
        return text_of(static_cast<bool>(admin_.break_lock(request.key, request.text("tenure"), options)));
    }

    [[nodiscard]] std::string list(const Request& request) const {
        const LockPage page =
            admin_.list({.prefix = request.key, .cursor = request.text("cursor"), .page_size = 5});
        std::string text = page.next.empty() ? "end" : page.next;
        for (const LockStatus& each : page.locks) text += ' ' + each.key;
        return text;
    }

    std::string urls_;
    ClientOptions options_;
    std::unique_ptr<LockOperations> locks_ = make_lock_client(urls_, options_);
    std::unique_ptr<LockOperations> polling_ = make_lock_client(urls_, without_hand_off());
    LockAdmin admin_{urls_, options_};
    std::map<std::string, LockGuard> guards_;
};

}  // namespace

int main(int argc, char** argv) {
    if (argc != 3) return 2;
    Party party{argv[1], argv[2]};
    for (std::string line; std::getline(std::cin, line);) {
        try {
            std::cout << party.answer(Request{line}) << std::endl;
        } catch (const std::exception& error) {
            std::cout << "error: " << error.what() << std::endl;
        }
    }
}
