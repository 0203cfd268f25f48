// Leader election: one instance of a service leads. It steps down when it loses the lock, or at shutdown.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

using namespace std::chrono_literals;

namespace {

// [who]
/// For a status page. The label is HOST:PID, unless the instance has set `ClientOptions::label`.
std::string who_leads(kunci::LockOperations& locks) {
    const kunci::LockHolders holders = locks.holders("leader");
    return holders.list.empty() ? "nobody" : holders.list.front().label;
}
// [/who]

/// Records which instance led in each term.
class Terms {
  public:
    /// Stands for the leader's work: returns when `step_down` stops.
    void serve(const std::string& name, const std::stop_token& step_down) {
        std::unique_lock lock{mutex_};
        leaders_.push_back(name);
        changed_.notify_all();
        changed_.wait(lock, step_down, [] { return false; });
    }

    /// Waits until term `number` has begun, counted from 1, and returns its leader.
    std::string leader_of(std::size_t number) {
        std::unique_lock lock{mutex_};
        changed_.wait(lock, [&] { return leaders_.size() >= number; });
        return leaders_[number - 1];
    }

  private:
    std::mutex mutex_;
    std::condition_variable_any changed_;
    std::vector<std::string> leaders_;
};

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    Terms terms;
    const auto instance = [&](const std::stop_token& shutdown, const std::string& name) {
        kunci::RedisLock locks{url, {.label = name}};
        // [leader]
        locks.run_as_leader("leader", {.ttl = 3s, .cancel = shutdown}, [&](const std::stop_token& step_down) {
            terms.serve(name, step_down);  // the leader's work; it must return when the token stops
        });
        // [/leader]
    };

    std::jthread a{instance, "a"};
    const std::string first = terms.leader_of(1);

    kunci::HiredisConnection operators_shell{url};
    const auto deleted =
        operators_shell.execute(kunci::Command{"DEL"}.add("lock:leader"), kunci::SteadyClock::now() + 10s);
    if (!deleted.has_reply()) return 1;
    const std::string after_loss = terms.leader_of(2);

    const std::jthread b{instance, "b"};
    a.request_stop();
    const std::string after_shutdown = terms.leader_of(3);

    std::printf("%s leads, loses the lock, %s leads; a shuts down, %s leads\n", first.c_str(),
                after_loss.c_str(), after_shutdown.c_str());
    kunci::RedisLock status_page{url};
    const std::string shown = who_leads(status_page);
    std::printf("the status page shows %s\n", shown.c_str());
    return shown == "b" && first == "a" && after_loss == "a" && after_shutdown == "b" ? 0 : 1;
}
