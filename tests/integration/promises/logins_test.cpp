// A refused login ends a wait, unless the wait has no limit, the server has worked, and the login can change.
#include "fixture.hpp"
#include "support/cluster.hpp"
#include "support/sentinel_group.hpp"

#include <algorithm>
#include <future>

namespace kunci::test::promises::logins {

/// The servers have the user "app", and a stranger holds the lock.
class RefusedLogin : public OnEachForm {
  protected:
    using Tell = std::function<void(const std::vector<std::string>&)>;

    RefusedLogin() { prepare(to_servers_); }

    static void prepare(const Tell& tell) {
        tell({"ACL", "SETUSER", "app", "on", ">old", "~*", "&*", "+@all"});
    }
    /// Makes every client log in again, with the password "new".
    static void demand_new_password(const Tell& tell) {
        tell({"ACL", "SETUSER", "app", "resetpass", ">new"});
        tell({"CLIENT", "KILL", "USER", "app"});
    }

    [[nodiscard]] std::function<RedisCredentials()> credentials() {
        return [this] { return RedisCredentials{"app", knows_new_password_ ? "new" : "old"}; };
    }

    /// Returns the error with which the wait ends.
    [[nodiscard]] std::future<std::error_code> start_wait(Client& locks, TimeSpan limit) {
        return std::async(std::launch::async, [&locks, limit, cancel = stop_.get_token()] {
            std::error_code error;
            static_cast<void>(locks.lock("k", {.wait_timeout = limit, .cancel = cancel}, error));
            return error;
        });
    }
    [[nodiscard]] std::error_code end_of(std::future<std::error_code>& wait) {
        EXPECT_TRUE(poll_until([&] { return wait.wait_for(0s) == std::future_status::ready; }, in_the_end));
        stop_.request_stop();
        return wait.get();
    }

    [[nodiscard]] bool reports_refusal() const {
        const auto is_refusal = [](const auto& each) {
            return each.event.kind == Kind::trouble && mentions(each.detail, "WRONGPASS");
        };
        return poll_until([&] { return std::ranges::any_of(observer_.seen(), is_refusal); }, in_the_end);
    }

    /// `to_all` reaches each server that wants a login, and `to_masters` those that may have the lock.
    void expect_wait_to_outlast(const std::vector<std::string>& urls, const HiredisOptions& connection,
                                const Tell& to_all, const Tell& to_masters) {
        to_masters({"SET", "lock:k", "stranger", "EX", "600"});
        Client locks = client_of(urls, observed(), connection);
        auto wait = start_wait(locks, TimeSpan::max());
        EXPECT_TRUE(observer_.await(Kind::waiting));
        demand_new_password(to_all);
        EXPECT_TRUE(reports_refusal());
        to_masters({"DEL", "lock:k"});
        knows_new_password_ = true;
        EXPECT_EQ(end_of(wait), std::error_code{});
    }

    void expect_wait_to_end(Client locks, TimeSpan limit) {
        servers_.occupy();
        auto wait = start_wait(locks, limit);
        EXPECT_TRUE(observer_.await(Kind::waiting));
        demand_new_password(to_servers_);
        EXPECT_EQ(end_of(wait), Errc::wrong_password);
        prepare(to_servers_);  // the client's end would wait for seconds to leave the queue
    }

    const Tell to_servers_ = [this](const std::vector<std::string>& words) { servers_.command(words); };
    std::atomic<bool> knows_new_password_ = false;
    std::stop_source stop_;
};
INSTANTIATE_TEST_SUITE_P(On, RefusedLogin, ::testing::ValuesIn(all_forms), name_of_form);

TEST_P(RefusedLogin, is_outlasted_by_an_endless_wait_with_credentials) {
    expect_wait_to_outlast(servers_.urls(), {.credentials = credentials()}, to_servers_, to_servers_);
}

TEST_P(RefusedLogin, ends_an_endless_wait_with_a_fixed_password) {
    std::vector<std::string> urls = servers_.urls();
    for (std::string& each : urls) each.insert(scheme().size(), "app:old@");
    expect_wait_to_end(client_of(urls, observed()), TimeSpan::max());
}

TEST_P(RefusedLogin, ends_a_wait_with_a_limit) {
    expect_wait_to_end(client_of(servers_.urls(), observed(), {.credentials = credentials()}), 1h);
}

TEST_P(RefusedLogin, ends_an_endless_wait_if_the_server_has_never_worked) {
    demand_new_password(to_servers_);
    Client locks = client_of(servers_.urls(), observed(), {.credentials = credentials()});
    auto wait = start_wait(locks, TimeSpan::max());
    EXPECT_EQ(end_of(wait), Errc::wrong_password);
}

/// The way to the master is the same for all clients.
class RefusedLoginOfMaster : public RefusedLogin {};
INSTANTIATE_TEST_SUITE_P(On, RefusedLoginOfMaster, ::testing::Values(blocking_forms[0]), name_of_form);

TEST_P(RefusedLoginOfMaster, is_outlasted_also_if_the_sentinels_refuse_theirs) {
    const Sentinel sentinel;
    sentinel.watch("m", servers_[0].server, 2);
    const Tell to_all = [&](const std::vector<std::string>& words) {
        sentinel.command(words);
        servers_.command(words);
    };
    prepare(to_all);
    const std::string url =
        (over_tls() ? "rediss+sentinel://" : "redis+sentinel://") + sentinel.address() + "/m";
    expect_wait_to_outlast({url}, {.credentials = credentials(), .sentinel_credentials = credentials()},
                           to_all, to_servers_);
}

TEST_P(RefusedLoginOfMaster, is_outlasted_in_a_cluster) {
    const Cluster cluster;
    const Tell to_all = [&](const std::vector<std::string>& words) { cluster.tell_all(words); };
    const Tell to_masters = [&](const std::vector<std::string>& words) {
        for (const ClusterNode* each : {&cluster.first(), &cluster.second()}) each->command(words);
    };
    prepare(to_all);
    expect_wait_to_outlast({cluster.url()}, {.credentials = credentials()}, to_all, to_masters);
}

}  // namespace kunci::test::promises::logins
