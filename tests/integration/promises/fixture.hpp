#pragma once

#include "clients.hpp"
#include "servers.hpp"
#include "support/locks_on_redis.hpp"
#include "support/mentions.hpp"
#include "support/recording_observer.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <ostream>
#include <stop_token>
#include <string>
#include <thread>
#include <tuple>
#include <utility>
#include <vector>

namespace kunci::test::promises {

using namespace std::chrono_literals;
using Kind = Event::Kind;
using Way = Relay::Way;

/// How long a test waits for what must come.
inline const Bound in_the_end = 10s + slack;

/// A kind of client, the number of its servers, and the kind of its locks.
struct Form {
    const char* name;
    Api api;
    std::size_t servers;
    bool own_refresher = false;
    std::int64_t places = 1;  ///< See `Client::share`. A test asks for a writer with `.limit = 1`.
};

inline void PrintTo(const Form& form, std::ostream* out) {
    *out << form.name;
}

[[nodiscard]] inline std::vector<Form> joined(std::vector<Form> forms, const std::vector<Form>& more) {
    forms.insert(forms.end(), more.begin(), more.end());
    return forms;
}

inline const std::vector<Form> blocking_forms{{"blocking", Api::blocking, 1},
                                              {"blocking_redlock", Api::blocking, 3}};
inline const std::vector<Form> asio_forms{{"asio", Api::asio, 1}, {"asio_redlock", Api::asio, 3}};
inline const std::vector<Form> callback_forms{{"callback", Api::callback, 1},
                                              {"callback_redlock", Api::callback, 3}};
/// The callback client is the Asio client inside, so only the tests of a quorum give it a Redlock.
inline const std::vector<Form> all_forms = joined(joined(blocking_forms, asio_forms), {callback_forms[0]});
inline const std::vector<Form> one_server_forms{blocking_forms[0], asio_forms[0], callback_forms[0]};
inline const std::vector<Form> redlock_forms{blocking_forms[1], asio_forms[1], callback_forms[1]};
inline const Form own_refresher_form{"own_refresher", Api::blocking, 1, true};
/// For tests of refreshes and losses.
inline const std::vector<Form> all_refreshers = joined(all_forms, {own_refresher_form});
/// One form for each kind of shared lock, for tests that are slow or that depend little on the kind.
inline const std::vector<Form> both_kinds{{"blocking_reader", Api::blocking, 1, false, any_number},
                                          {"asio_semaphore", Api::asio, 1, false, 2}};
inline const Form redlock_reader{"blocking_redlock_reader", Api::blocking, 3, false, any_number};
inline const std::vector<Form> shared_forms =
    joined(both_kinds, {{"asio_reader", Api::asio, 1, false, any_number},
                        {"blocking_semaphore", Api::blocking, 1, false, 2},
                        redlock_reader});

inline std::string name_of_form(const ::testing::TestParamInfo<Form>& each) {
    return each.param.name;
}

/// Fresh servers, and clients of one form for them.
class Stage : public ::testing::Test {
  protected:
    explicit Stage(const Form& form)
        : form_{form}, servers_{form.servers}, runtime_{runtime_of(form.api, form.own_refresher)} {}

    /// The loop ends before the observers of a derived fixture.
    void TearDown() override { runtime_->end(); }

    [[nodiscard]] bool is_async() const { return form_.api != Api::blocking; }
    [[nodiscard]] bool is_redlock() const { return form_.servers > 1; }
    [[nodiscard]] bool is_shared() const { return form_.places > 1; }

    /// A client of this form for any servers. It has sent nothing yet.
    [[nodiscard]] Client client_of(const std::vector<std::string>& urls, ClientOptions options,
                                   const HiredisOptions& connection = {}) {
        Client locks = runtime_->client(urls, connection, std::move(options));
        locks.share(form_.places);
        return locks;
    }
    /// A client that has sent nothing yet.
    [[nodiscard]] Client new_client(ClientOptions options = unhurried) {
        return client_of(servers_.urls(), std::move(options));
    }
    /// A client that is connected to all servers.
    [[nodiscard]] Client client(ClientOptions options = unhurried) {
        Client locks = new_client(std::move(options));
        warm_up(locks);
        return locks;
    }
    /// The same, through the relays.
    [[nodiscard]] Client relayed_client(ClientOptions options = unhurried) {
        Client locks = client_of(servers_.relay_urls(), std::move(options));
        warm_up(locks);
        return locks;
    }
    [[nodiscard]] ClientOptions observed(TimeSpan operation_timeout = 10s) {
        return {.operation_timeout = operation_timeout, .observer = &observer_};
    }

    /// Connects to each server, and lets it learn the script of a release. An observer hears of one tenure or more.
    void warm_up(Client& locks) const {
        release_everywhere(locks, acquire_everywhere(locks, "warm-up", {}), servers_.all());
    }

    /// Returns a token whose key is on all servers.
    [[nodiscard]] LockToken acquire_everywhere(Client& locks, const std::string& key,
                                               const LockOptions& options) const {
        return test::acquire_everywhere(locks, key, options, servers_.all());
    }

    /// A key that a Redlock's guard has just claimed counts once the other servers have confirmed the lock. That takes
    /// a round trip, and shows nowhere.
    void let_claims_count() const {
        if (is_redlock()) let_pass(Bound{200ms});
    }

    /// Whether a guard that has just been destroyed has given its lock back. Only a blocking guard waits for that, and
    /// only for a quorum.
    [[nodiscard]] bool is_given_back(const std::string& key = "k") const {
        return (is_async() || !servers_.is_taken(key)) && servers_.all_lose(key, in_the_end);
    }

    /// Ends a service in the usual way: the loop is stopped, and then the client and the loop are destroyed.
    void end_service(std::optional<Client>& locks) {
        runtime_->stop();
        locks.reset();
        runtime_->end();
    }

    const Form form_;
    Servers servers_;
    RecordingObserver observer_;
    std::unique_ptr<Runtime> runtime_;
};

/// A test that runs once for each form.
class OnEachForm : public Stage, public ::testing::WithParamInterface<Form> {
  protected:
    OnEachForm() : Stage{GetParam()} {}
};

struct Trouble {
    const char* name;
    BeginTrouble begin;
};

inline void PrintTo(const Trouble& trouble, std::ostream* out) {
    *out << trouble.name;
}

/// A test that runs once for each form and each trouble.
class InEachTrouble : public Stage, public ::testing::WithParamInterface<std::tuple<Form, Trouble>> {
  protected:
    InEachTrouble() : Stage{std::get<Form>(GetParam())} {}

    /// All servers have the trouble as long as the result lives.
    [[nodiscard]] std::vector<std::shared_ptr<void>> begin_trouble() const {
        return servers_.suffer(std::get<Trouble>(GetParam()).begin);
    }
};

inline std::string name_of_trouble(const ::testing::TestParamInfo<std::tuple<Form, Trouble>>& each) {
    return std::string{std::get<Form>(each.param).name} + "_" + std::get<Trouble>(each.param).name;
}

inline std::shared_ptr<void> freeze(Bench& bench) {
    bench.server.pause();
    return {&bench.server, [](RedisServer* server) { server->resume(); }};
}

inline std::shared_ptr<void> black_hole(Bench& bench) {
    return disturb(bench, [](Relay& relay) { relay.drop(Way::both); });
}

/// Notes when a stop is requested.
class StopTime {
  public:
    explicit StopTime(const std::stop_token& token) : callback_{token, Note{this}} {}

    [[nodiscard]] bool await() {
        return poll_until([this] { return at_.load() != TimePoint::min(); }, in_the_end);
    }
    [[nodiscard]] TimePoint at() const { return at_; }
    [[nodiscard]] int times() const { return times_; }

  private:
    struct Note {
        StopTime* self;
        void operator()() const {
            ++self->times_;
            self->at_ = SteadyClock::now();
        }
    };

    std::atomic<TimePoint> at_{TimePoint::min()};
    std::atomic<int> times_{0};
    std::stop_callback<Note> callback_;
};

/// Runs `action(i)` for 0 <= i < count on as many threads as given.
inline void share_out(std::size_t count, int threads, const std::function<void(std::size_t)>& action) {
    std::atomic<std::size_t> next = 0;
    std::vector<std::jthread> crew;
    for (int t = 0; t < threads; ++t) {
        crew.emplace_back([&] {
            for (std::size_t i = next++; i < count; i = next++) action(i);
        });
    }
}

[[nodiscard]] inline std::string numbered(std::size_t number) {
    return "k" + std::to_string(number);
}

}  // namespace kunci::test::promises
