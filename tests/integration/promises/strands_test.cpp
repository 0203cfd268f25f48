// The work under a lock runs where its caller does.
// Only for Asio: a blocking client never runs the work, which stays on the caller's thread.
#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include "fixture.hpp"

#include <asio/bind_executor.hpp>
#include <asio/io_context.hpp>
#include <asio/io_context_strand.hpp>
#include <asio/steady_timer.hpp>
#include <asio/strand.hpp>
#include <asio/this_coro.hpp>
#include <asio/use_awaitable.hpp>

#include <exception>

namespace kunci::test::promises::strands {

/// Notes before and after a wait whether it runs inside the strand.
asio::awaitable<void> work(std::function<bool()> is_inside, std::vector<bool>& notes) {
    notes.push_back(is_inside());
    asio::steady_timer timer{co_await asio::this_coro::executor, 1ms};
    co_await timer.async_wait(asio::use_awaitable);
    notes.push_back(is_inside());
}

class Work : public OnEachForm {
  protected:
    template <typename Strand>
    void expect_inside(const Strand& strand) {
        const std::vector<std::string> urls = servers_.urls();
        if (is_redlock()) {
            AsyncRedlock locks{context_.get_executor(),
                               std::vector<HiredisConnection>(urls.begin(), urls.end()), unhurried};
            expect_inside(strand, locks);
        } else {
            AsyncDistributedLock locks{context_.get_executor(), HiredisConnection{urls[0]}, unhurried};
            expect_inside(strand, locks);
        }
    }

    template <typename Strand>
    void expect_inside(const Strand& strand, AsyncLockOperations& locks) {
        const std::function<bool()> is_inside = [&] { return strand.running_in_this_thread(); };
        std::vector<bool> notes;
        locks.with_lock("k", {}, work(is_inside, notes),
                        asio::bind_executor(strand, [&](const std::exception_ptr& thrown) {
                            EXPECT_FALSE(thrown);
                            notes.push_back(is_inside());
                        }));
        context_.run();
        EXPECT_EQ(notes, std::vector<bool>(3, true));
    }

    asio::io_context context_;
};
INSTANTIATE_TEST_SUITE_P(On, Work, ::testing::ValuesIn(asio_forms), name_of_form);

TEST_P(Work, runs_inside_the_callers_strand) {
    expect_inside(asio::make_strand(context_));
}

TEST_P(Work, runs_inside_the_callers_strand_of_an_io_context) {
    expect_inside(asio::io_context::strand{context_});
}

}  // namespace kunci::test::promises::strands
