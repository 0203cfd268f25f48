// Metrics for Prometheus, by prometheus-cpp: a service that works under locks until SIGTERM or SIGINT comes.
// Usage: prometheus <url> <host:port to listen on> <ttl in seconds>
// tests/support/launchers/with_scrapes causes faults, and scrapes it.
#include <kunci/hiredis.hpp>

#include <prometheus/counter.h>
#include <prometheus/exposer.h>
#include <prometheus/gauge.h>
#include <prometheus/histogram.h>
#include <prometheus/registry.h>
#include <unistd.h>

#include <chrono>
#include <csignal>
#include <iostream>
#include <memory>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

using namespace std::chrono_literals;

namespace {

/// No metric has the key as a label: keys such as "order:17" would each add time series.
class LockMetrics final : public kunci::Observer {
  public:
    explicit LockMetrics(prometheus::Registry& registry)
        : held_{prometheus::BuildGauge()
                    .Name("kunci_held_locks")
                    .Help("Locks that guards hold")
                    .Register(registry)
                    .Add({})},
          losses_{prometheus::BuildCounter()
                      .Name("kunci_losses_total")
                      .Help("Locks that were lost, or may have been")
                      .Register(registry)
                      .Add({})},
          errors_{prometheus::BuildCounter()
                      .Name("kunci_errors_total")
                      .Help("Errors, by event and cause")
                      .Register(registry)},
          waits_{times(registry, "kunci_wait_seconds", "Time until a lock was granted")},
          holds_{times(registry, "kunci_hold_seconds", "Time for which a guard has held its lock")} {}

    // [metrics]
    void on_event(const kunci::Event& event) override {
        using Kind = kunci::Event::Kind;
        using Seconds = std::chrono::duration<double>;
        if (event.kind == Kind::acquired) {
            waits_.Observe(Seconds{event.waited}.count());
            if (!event.ends_tenure) held_.Increment();  // a LockToken does not count as held
        } else if (event.ends_tenure) {
            holds_.Observe(Seconds{event.held_for}.count());
            held_.Decrement();
            // Only a release that has found the key shows that the lock has lasted.
            if (event.kind != Kind::released || event.is_loss()) losses_.Increment();
        }
        if (event.is_error()) {
            const std::string kind{kunci::to_string(event.kind)};
            errors_.Add({{"event", kind}, {"error", std::string{event.error_name()}}}).Increment();
        }
    }
    // [/metrics]

  private:
    [[nodiscard]] static prometheus::Histogram& times(prometheus::Registry& registry, const std::string& name,
                                                      const std::string& help) {
        const prometheus::Histogram::BucketBoundaries seconds{0.001, 0.01, 0.1, 1, 10, 60, 600};
        return prometheus::BuildHistogram().Name(name).Help(help).Register(registry).Add({}, seconds);
    }

    // The metrics of prometheus-cpp are thread-safe.
    prometheus::Gauge& held_;
    prometheus::Counter& losses_;
    prometheus::Family<prometheus::Counter>& errors_;
    prometheus::Histogram& waits_;
    prometheus::Histogram& holds_;
};

void consume(kunci::LockOperations& locks, const char* queue, const kunci::LockOptions& options) {
    while (!options.cancel.stop_requested()) {
        try {
            const auto guard = locks.lock(queue, options);
            while (guard.held() && !options.cancel.stop_requested())
                std::this_thread::sleep_for(50ms);  // stands for the work on a message
        } catch (const kunci::WaitCancelled&) {
            return;
        } catch (const kunci::Error& error) {
            std::cerr << error.what() << '\n';
            std::this_thread::sleep_for(1s);
        }
    }
}

/// Call it before any thread starts, so that only `sigwait` gets these signals.
[[nodiscard]] sigset_t block_signals() {
    sigset_t signals;
    sigemptyset(&signals);
    for (const int each : {SIGTERM, SIGINT, SIGALRM}) sigaddset(&signals, each);
    pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    return signals;
}

void await_one_of(const sigset_t& signals) {
    int which = 0;
    sigwait(&signals, &which);
}

}  // namespace

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    const std::chrono::seconds ttl{argc > 3 ? std::stoi(argv[3]) : 30};
    const sigset_t signals = block_signals();

    const auto registry = std::make_shared<prometheus::Registry>();
    LockMetrics metrics{*registry};
    prometheus::Exposer exposer{argc > 2 ? argv[2] : "127.0.0.1:9464"};
    exposer.RegisterCollectable(registry);
    std::cout << "/metrics is on port " << exposer.GetListeningPorts().front() << std::endl;

    kunci::RedisLock locks{url, {.observer = &metrics}};
    std::vector<std::jthread> consumers;
    for (const char* queue : {"mail", "invoices", "reports"}) {
        consumers.emplace_back([&locks, queue, ttl](const std::stop_token& stop) {
            consume(locks, queue, {.ttl = ttl, .wait_timeout = 1h, .cancel = stop});
        });
    }
    await_one_of(signals);
    consumers.clear();

    std::cout << "stopped; waiting 30 s for a last scrape, or for another signal" << std::endl;
    alarm(30);
    await_one_of(signals);
}
