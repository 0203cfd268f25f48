#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/os/condition_variable.hpp>
#include <kunci/engine/redis/client/failover_listeners.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/net/host_names.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/engine/redis/sentinel/master_choice.hpp>
#include <kunci/engine/redis/sentinel/sentinel_link.hpp>
#include <kunci/engine/redis/sentinel/sentinel_roster.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <cstddef>
#include <exception>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::detail::redis {

/// The sentinels of a URL, those that they know, and the master that they name. They are asked from the first
/// `await_master()` on. Thread-safe.
class Sentinels final : public MasterFinder, SentinelLink::Owner {
  public:
    /// `target` and `listeners` must outlive this.
    Sentinels(const Target& target, FailoverListeners& listeners)
        : target_{target}, listeners_{listeners}, names_{target, [this] { on_addresses(); }} {}
    Sentinels(const Sentinels&) = delete;
    Sentinels& operator=(const Sentinels&) = delete;
    ~Sentinels() {
        {
            const std::lock_guard lock{mutex_};
            is_ending_ = true;
            // The threads end together, not one after the other.
            for_each_link([](SentinelLink& each) { each.request_stop(); });
        }
        names_.stop();
        for (auto& each : links_) each.reset();
    }

    [[nodiscard]] std::optional<Fault> await_master(Master& master, const Limit& limit) override {
        Lock lock{mutex_};
        try {
            // This runs at most once. The loop lets g++ see that the master is not null.
            while (choice_.master() == nullptr) {
                if (std::optional<Fault> fault = await_choice(lock, limit)) return fault;
            }
        } catch (const std::system_error& error) {
            return target_.unsent(Errc::unreachable,
                                  std::string{"no thread to ask a sentinel: "} + error.what());
        }
        master = {*choice_.master(), replaced_.get_token()};
        return std::nullopt;
    }

    [[nodiscard]] std::optional<Fault> not_yet() const override {
        const std::lock_guard lock{mutex_};
        if (choice_.master() != nullptr) return std::nullopt;
        return without_master(Errc::connect_timeout);
    }

    /// The login has checked the role, and a server does not know the name of its group.
    [[nodiscard]] std::optional<Fault> check(Session& /*session*/, Connector& /*connector*/,
                                             const Limit& /*limit*/) override {
        return std::nullopt;
    }

    void look_again() noexcept override {
        const std::lock_guard lock{mutex_};
        has_trouble_ = true;
        choice_.note_trouble(SteadyClock::now());
        for_each_link([](SentinelLink& each) { each.ask_soon(); });
    }

    /// Returns the address of the URL, but with the master in place of the sentinels once it is known.
    [[nodiscard]] std::string address() const {
        const std::lock_guard lock{mutex_};
        const HostAndPort* master = choice_.master();
        return (master != nullptr ? url_at(target_.url, *master) : target_.url).address();
    }

    [[nodiscard]] Duration down_after() const {
        const std::lock_guard lock{mutex_};
        return choice_.down_after();
    }

  private:
    using Lock = std::unique_lock<std::mutex>;

    /// Leaves room for links that are ending.
    static constexpr std::size_t most_links =
        HostNames::most_addresses + 2 * sentinel::SentinelRoster::most_learned;

    // ---- for the other threads --------------------------------------------------------------------------

    bool on_answer(const Contact& sentinel, sentinel::Answer answer) override {
        bool wants_role = false;
        change([&](TimePoint now) {
            has_trouble_ |= sentinel.is_listed() && !answer;
            choice_.note(sentinel, std::move(answer), now);
            wants_role = choice_.wants_role(sentinel, now);
            // The others have answered before there was a dispute.
            for_each_link([&](SentinelLink& each) {
                const auto* member = choice_.roster().find(each.contact());
                if (member != nullptr && member->role == sentinel::Role::not_asked &&
                    each.contact() != sentinel && choice_.wants_role(each.contact(), now))
                    each.ask_soon();
            });
            names_.refresh(std::exchange(has_trouble_, false) ? HostNames::Urgency::trouble
                                                              : HostNames::Urgency::calm);
        });
        return wants_role;
    }

    void on_role(const HostAndPort& server, sentinel::Role role) override {
        change([&](TimePoint /*now*/) { choice_.note_role(server, role); });
    }

    void on_addresses() noexcept {
        change([&](TimePoint /*now*/) { choice_.note_hosts(names_.hosts()); });
    }

    /// Calls `note` with the mutex, and acts on what follows from that.
    template <typename Note>
    void change(Note note) noexcept {
        Lock lock{mutex_};
        if (is_ending_) return;
        answered_.notify_all();
        const TimePoint now = SteadyClock::now();
        // If memory or threads run out, the next answer makes up for it.
        const auto attempt = [](auto step) {
            try {
                step();
            } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): see above
            }
        };
        attempt([&] { note(now); });
        attempt([&] { decide(now); });
        attempt([&] { update_links(); });
        if (!std::exchange(must_tell_, false)) return;
        lock.unlock();
        listeners_.tell();
    }

    // ---- with the mutex ---------------------------------------------------------------------------------

    [[nodiscard]] std::optional<Fault> await_choice(Lock& lock, const Limit& limit) {
        const TimePoint begun = SteadyClock::now();
        names_.refresh(HostNames::Urgency::awaited);
        choice_.note_hosts(names_.hosts());
        update_links();
        for_each_link([](SentinelLink& each) { each.ask_soon(); });
        for (TimePoint now = begun, fails_at = TimePoint::max(); true; now = SteadyClock::now()) {
            if (choice_.master() == nullptr) decide(now);
            if (choice_.master() != nullptr) return std::nullopt;
            // Those that fail may only be faster than one that knows the master.
            const std::optional<Errc> code = choice_.failure(begun, now);
            fails_at = code ? std::min(fails_at, now + sentinel::MasterChoice::grace) : TimePoint::max();
            if (code && (now >= fails_at || choice_.roster().pending() == 0)) return without_master(*code);
            if (limit.has_passed(now)) return without_master(code.value_or(Errc::connect_timeout));
            sleep_on(answered_, lock, limit.or_at(choice_.wake_at()).or_at(fails_at));
        }
    }

    [[nodiscard]] Fault without_master(Errc code) const {
        const char* what = code == Errc::witnesses_disagree ? "the sentinels disagree on the master ("
                                                            : "no master is known (";
        return target_.unsent(code, what + choice_.roster().answers() + ")");
    }

    void decide(TimePoint now) {
        // Made first, so that running out of memory cannot hide a switch.
        std::stop_source for_new_master;
        if (choice_.decide(now)) {
            std::exchange(replaced_, std::move(for_new_master)).request_stop();
            must_tell_ = true;
        }
        choice_.remember(now);
    }

    /// Gives each sentinel of the roster a link, and ends the others. A link is joined only once it has ended.
    void update_links() {
        for (auto& each : links_) {
            if (each && choice_.roster().find(each->contact()) == nullptr) each->request_stop();
            if (each && each->has_ended()) each.reset();
        }
        for (const auto& member : choice_.roster().members()) {
            const auto serves = [&](const auto& each) { return each && each->contact() == member.contact; };
            const auto free = std::ranges::find_if(links_, [](const auto& each) { return !each; });
            if (free == links_.end() || std::ranges::any_of(links_, serves)) continue;
            SentinelLink::Owner& owner = *this;
            *free = std::make_unique<SentinelLink>(target_, member.contact, owner);
        }
    }

    template <typename Use>
    void for_each_link(Use use) {
        for (const auto& each : links_) {
            if (each) use(*each);
        }
    }

    const Target& target_;
    FailoverListeners& listeners_;
    // Guards what follows. Taken after the client's mutex. Stop callbacks run with it, so they must not take that.
    mutable std::mutex mutex_;
    os::ConditionVariable answered_;
    sentinel::MasterChoice choice_;
    std::stop_source replaced_;
    bool must_tell_ = false;
    bool has_trouble_ = false;
    bool is_ending_ = false;
    HostNames names_;
    std::array<std::unique_ptr<SentinelLink>, most_links> links_;
};

}  // namespace kunci::detail::redis
