// The members that this release adds keep their order and their defaults.
#include <kunci/adapters/admin/types.hpp>
#include <kunci/batch_mutex.hpp>
#include <kunci/lock_label.hpp>

#include <cassert>
#include <chrono>
#include <cstddef>
#include <stop_token>
#include <string>

using namespace std::chrono_literals;

namespace v4c91b89 {

static_assert(kunci::BatchMutex::default_batch_time == 50ms);
static_assert(kunci::BreakOptions::until_lease_ends == kunci::TimeSpan::max());
static_assert(kunci::LockLabel::fit("ann\nbob").view() == "ann bob");

void check_selection() {
    const kunci::LockSelection none;
    assert(none.names.empty() && !none.prefix && !none.label && !none.label_prefix);
    assert(!none.everything && !none.on_progress);
    const kunci::LockSelection all{{"name"}, "prefix", "label",
                                   "web-",   true,     [](std::size_t, std::size_t) {}};
    assert(all.names.at(0) == "name" && all.prefix == "prefix" && all.label == "label");
    assert(all.label_prefix == "web-" && all.everything && all.on_progress);

    const kunci::SelectedLocks selected{{{.key = "lock"}}, {{.key = "spared"}}};
    assert(selected.locks.at(0).key == "lock" && selected.spared.at(0).key == "spared");
}

void check_break() {
    const kunci::BreakOptions defaults;
    assert(defaults.notice.value() == 1500ms && !defaults.cancel.stop_possible() && !defaults.on_progress);
    const std::stop_source stop;
    const kunci::BreakOptions options{3s, stop.get_token(), [](const kunci::BreakProgress&) {}};
    assert(options.notice.value() == 3s && options.cancel.stop_possible() && options.on_progress);

    const kunci::BreakProgress progress{1, 2, 3ms};
    assert(progress.done == 1 && progress.total == 2 && progress.time_left == 3ms);
    const kunci::BreakReport report{"key", kunci::BreakResult{kunci::BreakResult::Outcome::broken},
                                    kunci::Error{kunci::Errc::bad_reply, "odd"}};
    assert(report.key == "key" && report.result && report.error && report.is_broken());
    assert(!kunci::BreakReport{}.is_broken());
}

}  // namespace v4c91b89

int main() {
    v4c91b89::check_selection();
    v4c91b89::check_break();
    const kunci::LockLabel cut = kunci::LockLabel::fit(std::string(300, 'a'));
    assert(cut.view() == std::string(197, 'a') + "...");
    return 0;
}
