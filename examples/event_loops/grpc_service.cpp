// A gRPC service on the callback API, whose handlers wait for a lock without blocking a thread. The program is also its
// own client: 200 calls wait for one cart, and a call for another cart is served meanwhile.
#include <kunci/callback.hpp>
#include <kunci/hiredis.hpp>

#include <grpcpp/alarm.h>
#include <grpcpp/grpcpp.h>
#include <shop.grpc.pb.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <future>
#include <list>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>

using namespace std::chrono_literals;

namespace {

/// Stands for a payment provider, which answers later.
class Payment {
  public:
    template <typename Done>
    void start(Done done) {
        const std::int64_t number =
            last_number + 1;  // only the lock keeps two payments from sharing a number
        alarm_.Set(std::chrono::system_clock::now() + 2ms, [number, done](bool /*is_due*/) {
            last_number = number;
            done(number);
        });
    }

    static inline std::atomic<std::int64_t> last_number{0};

  private:
    grpc::Alarm alarm_;
};

// [status]
grpc::Status status_of(const kunci::CallbackError& error) {
    grpc::StatusCode code = grpc::UNAVAILABLE;
    if (error == kunci::Errc::lock_held) code = grpc::ABORTED;
    if (error == kunci::Errc::cancelled) code = grpc::CANCELLED;
    if (error == std::errc::invalid_argument) code = grpc::INVALID_ARGUMENT;
    return {code, error.message()};
}
// [/status]

// [reactor]
class CheckoutCall final : public grpc::ServerUnaryReactor {
  public:
    CheckoutCall(kunci::CallbackLockClient& locks, const shop::Cart& cart, shop::Receipt& receipt) {
        const auto on_lock = [this, &receipt](const kunci::CallbackError& error,
                                              kunci::CallbackLockGuard guard) {
            if (error) return Finish(status_of(error));
            guard_ = std::move(guard);
            payment_.start([this, &receipt](std::int64_t number) {
                receipt.set_number(number);
                Finish(guard_.held() ? grpc::Status::OK : grpc::Status{grpc::UNKNOWN, "the lock was lost"});
            });
        };
        locks.lock("cart:" + cart.id(), {.ttl = 10s, .wait_timeout = 30s}, cancel_.get_token(), on_lock);
    }

  private:
    void OnCancel() override { cancel_.request_stop(); }  // the caller has left, or its deadline has passed
    void OnDone() override { delete this; }               // the guard releases the lock

    std::stop_source cancel_;
    kunci::CallbackLockGuard guard_;
    Payment payment_;
};
// [/reactor]

// [service]
class ShopService final : public shop::Shop::CallbackService {
  public:
    explicit ShopService(const std::string& url) : locks_{url} {}

    grpc::ServerUnaryReactor* Checkout(grpc::CallbackServerContext* /*context*/, const shop::Cart* cart,
                                       shop::Receipt* receipt) override {
        return new CheckoutCall{locks_, *cart, *receipt};
    }

  private:
    kunci::CallbackLockClient locks_;
};
// [/service]

/// A call of the service, which begins at once.
class Customer {
  public:
    Customer(shop::Shop::Stub& shop, const std::string& cart, std::chrono::milliseconds patience) {
        context_.set_deadline(std::chrono::system_clock::now() + patience);
        cart_.set_id(cart);
        const auto done = std::make_shared<std::promise<grpc::StatusCode>>();
        status_ = done->get_future();
        shop.async()->Checkout(&context_, &cart_, &receipt_,
                               [done](const grpc::Status& status) { done->set_value(status.error_code()); });
    }

    /// Waits for the end of the call.
    [[nodiscard]] bool gets(grpc::StatusCode expected) { return status_.get() == expected; }

  private:
    grpc::ClientContext context_;
    shop::Cart cart_;
    shop::Receipt receipt_;
    std::future<grpc::StatusCode> status_;
};

bool report(const char* what, bool is_so) {
    std::printf("%s: %s\n", what, is_so ? "yes" : "NO");
    return is_so;
}

bool call_the_service(shop::Shop::Stub& shop, const std::string& url) {
    kunci::RedisLock another_machine{url};
    std::optional guard{another_machine.lock("cart:7")};
    std::list<Customer> crowd;
    for (int i = 0; i < 200; ++i) crowd.emplace_back(shop, "7", 1min);

    bool is_right = report("another cart is served while 200 wait", Customer{shop, "8", 10s}.gets(grpc::OK));
    is_right &= report("an impatient call ends", Customer{shop, "7", 100ms}.gets(grpc::DEADLINE_EXCEEDED));
    guard.reset();
    int served = 0;
    for (Customer& each : crowd) served += each.gets(grpc::OK) ? 1 : 0;
    is_right &=
        report("the 200 are served one after the other", served == 200 && Payment::last_number == 201);
    return is_right;
}

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    ShopService service{url};
    int port = 0;
    grpc::ServerBuilder builder;
    builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port)
        .RegisterService(&service);
    const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
    if (!server) return 1;

    grpc::ChannelArguments direct;
    direct.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
    shop::Shop::Stub shop{grpc::CreateCustomChannel("127.0.0.1:" + std::to_string(port),
                                                    grpc::InsecureChannelCredentials(), direct)};
    const bool is_right = call_the_service(shop, url);
    server->Shutdown(std::chrono::system_clock::now() + 5s);  // then it cancels the calls, and so their waits
    return is_right ? 0 : 1;
}
