// The members that this release adds keep their order and their defaults.
#include <kunci/adapters/admin/types.hpp>
#include <kunci/async_lock_options.hpp>
#include <kunci/client_options.hpp>
#include <kunci/lock_label.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/testing/simulation/world.hpp>

#include <cassert>
#include <chrono>
#include <string>
#include <string_view>

using namespace std::chrono_literals;

namespace c4a466b {

static_assert(kunci::LockLabel::max_size == 200);
static_assert(kunci::LockLabel{"ann"}.view() == "ann" && kunci::LockLabel{}.view().empty());

template <typename Options>
void check_label(Options options) {
    assert(options.label.view() == "ann" && Options{}.label.view().empty());
    std::string user = "bob";
    options.label = user;
    user = "eve";  // the label is a copy
    assert(options.label == std::string_view{"bob"} && options.label != kunci::LockLabel{user});
}

void check_client_options() {
    const kunci::ClientOptions defaults;
    assert(defaults.heartbeat && defaults.fencing_retention.value() == 24h);
    const kunci::ClientOptions options{"app:", 0.25, 2s, "worker-7", nullptr, true, false, 3s};
    assert(options.hand_off && !options.heartbeat && options.fencing_retention.value() == 3s);
}

void check_likelihoods() {
    using kunci::testing::Likelihoods;
    assert(Likelihoods{}.flush == 0 && Likelihoods{}.empty_restart == 0);
    assert(Likelihoods::none().flush == 0 && Likelihoods::none().empty_restart == 0);
    const Likelihoods likelihoods{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2};
    assert(likelihoods.flush == 1 && likelihoods.empty_restart == 2);
}

void check_list_options() {
    const kunci::ListOptions defaults;
    assert(defaults.prefix.empty() && defaults.cursor.empty() && defaults.page_size == 100);
    assert(defaults.time_limit == kunci::TimeSpan::max() && !defaults.allow_partial && !defaults.names_only);
    const kunci::ListOptions options{"prefix", "cursor", 7, 2s, false, true};
    assert(options.prefix == "prefix" && options.cursor == "cursor" && options.page_size == 7);
    assert(options.time_limit.value() == 2s && !options.allow_partial && options.names_only);
}

void check_results_of_an_admin() {
    using State = kunci::LockStatus::State;
    const kunci::Error error{kunci::Errc::bad_reply, "odd"};
    assert(kunci::LockStatus{}.state == State::unknown);
    const kunci::LockStatus lock{"key", State::held, "label", 9ms,    "tenure", kunci::LockHolders{},
                                 3,     true,        false,   {error}};
    assert(lock.key == "key" && lock.state == State::held && lock.label == "label" && lock.time_left == 9ms);
    assert(lock.tenure == "tenure" && lock.holders && lock.on_servers == 3);
    assert(lock.is_stuck && !lock.has_other_type && lock.errors.size() == 1);

    const kunci::LockPage page{{lock}, "next", {"job"}, 5, {error}, true};
    assert(page.locks.at(0).key == "key" && page.next == "next" && page.jobs.at(0) == "job");
    assert(page.keys_searched == 5 && page.errors.size() == 1 && page.is_partial);

    const kunci::BreakResult result{kunci::BreakResult::Outcome::broken, true};
    assert(result && result.has_given_notice && !kunci::BreakResult{});
}

}  // namespace c4a466b

int main() {
    c4a466b::check_label(kunci::LockOptions{1s, 2s, 3s, false, false, false, 4s, 5s, {}, true, 6, 7s, "ann"});
    c4a466b::check_label(kunci::AsyncLockOptions{1s, 2s, 3s, false, false, 4s, 5s, true, 6, 7s, "ann"});
    c4a466b::check_client_options();
    c4a466b::check_likelihoods();
    c4a466b::check_list_options();
    c4a466b::check_results_of_an_admin();
    return 0;
}
