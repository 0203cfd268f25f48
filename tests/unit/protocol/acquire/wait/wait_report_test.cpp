#include <kunci/engine/protocol/acquire/wait/wait_report.hpp>

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace {

using kunci::Errc;
using kunci::detail::protocol::LeaseTry;
using kunci::detail::protocol::Verdict;
using kunci::detail::protocol::WaitReport;

/// How a try of a wait can end without the lock.
struct Ending {
    std::string name;
    LeaseTry state;
    Verdict verdict;
    bool cut_off;

    void note_in(WaitReport& report) const { report.note(state, verdict, cut_off); }
    [[nodiscard]] bool learns() const { return !cut_off && verdict.code != Errc::not_sent_in_time; }
    [[nodiscard]] bool is_told_by(const WaitReport& report) const {
        return report.refused() == (state == LeaseTry::refused) && report.verdict().detail == name;
    }
};

Ending failed(Verdict::Answer answer, Errc code, const std::string& name, bool cut_off) {
    return {name, LeaseTry::failed, {.answer = answer, .code = code, .detail = name}, cut_off};
}

std::vector<Ending> all_endings() {
    std::vector<Ending> all{
        {"refused",
         LeaseTry::refused,
         {.answer = Verdict::Answer::no, .detail = "refused", .holder_ttl = std::chrono::seconds{7}},
         false}};
    for (const auto code :
         {Errc::connection_refused, Errc::connect_timeout, Errc::name_not_found, Errc::name_timeout,
          Errc::no_descriptors, Errc::tls_failed, Errc::loading, Errc::script_running, Errc::read_only,
          Errc::master_down, Errc::too_few_replicas, Errc::disk_failing, Errc::out_of_memory,
          Errc::cluster_down, Errc::too_many_clients, Errc::too_young, Errc::acl_denied, Errc::wrong_node,
          Errc::lease_lost}) {
        all.push_back(
            failed(Verdict::Answer::failed, code, "failed " + make_error_code(code).message(), false));
    }
    for (const auto code : {Errc::no_answer, Errc::connection_lost, Errc::bad_reply, Errc::server_refused}) {
        all.push_back(
            failed(Verdict::Answer::unknown, code, "unknown " + make_error_code(code).message(), false));
    }
    all.push_back(failed(Verdict::Answer::failed, Errc::not_sent_in_time, "not sent in time", false));
    all.push_back(failed(Verdict::Answer::failed, Errc::not_sent_in_time, "not sent before the end", true));
    all.push_back(
        failed(Verdict::Answer::failed, Errc::connect_timeout, "not connected before the end", true));
    all.push_back(failed(Verdict::Answer::unknown, Errc::no_answer, "not answered before the end", true));
    return all;
}

TEST(WaitReport, tells_the_last_try_that_learnt_something_whatever_came_before_and_after) {
    for (const Ending& first : all_endings()) {
        for (const Ending& second : all_endings()) {
            SCOPED_TRACE(first.name + ", then " + second.name);
            WaitReport report;
            first.note_in(report);
            EXPECT_TRUE(first.is_told_by(report)) << "there is nothing else to tell";
            second.note_in(report);
            EXPECT_TRUE((second.learns() ? second : first).is_told_by(report))
                << report.verdict().detail.view();
            EXPECT_EQ(report.last_was_cut_off(), second.cut_off);
        }
    }
}

TEST(WaitReport, keeps_a_cause_through_any_number_of_tries_that_learnt_nothing) {
    const auto all = all_endings();
    for (const Ending& cause : all) {
        WaitReport report;
        cause.note_in(report);
        for (const Ending& other : all) {
            if (!other.learns()) other.note_in(report);
        }
        EXPECT_TRUE(cause.is_told_by(report)) << cause.name;
        EXPECT_EQ(report.times(), 1U);
    }
}

TEST(WaitReport, counts_how_often_the_same_was_heard_in_a_row) {
    const auto loading = failed(Verdict::Answer::failed, Errc::loading, "LOADING", false);
    const auto cut_off = failed(Verdict::Answer::unknown, Errc::no_answer, "nothing", true);
    const auto refused = all_endings().front();
    WaitReport report;
    EXPECT_EQ(report.times(), 0U);
    for (int i = 0; i < 10; ++i) loading.note_in(report);
    cut_off.note_in(report);
    EXPECT_EQ(report.times(), 10U);
    refused.note_in(report);
    EXPECT_EQ(report.times(), 1U);
    refused.note_in(report);
    EXPECT_EQ(report.times(), 2U);
    loading.note_in(report);
    EXPECT_EQ(report.times(), 1U);
    EXPECT_FALSE(report.last_was_cut_off());
}

TEST(WaitReport, takes_over_the_latest_that_others_have_heard) {
    for (const Ending& own : all_endings()) {
        for (const Ending& theirs : all_endings()) {
            SCOPED_TRACE(own.name + ", then of others " + theirs.name);
            WaitReport others;
            theirs.note_in(others);
            WaitReport report;
            own.note_in(report);
            report.hear(others, 1);
            EXPECT_TRUE(theirs.is_told_by(report));
            EXPECT_FALSE(report.last_was_cut_off());
        }
    }
}

TEST(WaitReport, counts_what_others_have_heard_only_as_far_as_it_is_news) {
    const auto loading = failed(Verdict::Answer::failed, Errc::loading, "LOADING", false);
    WaitReport others;
    for (int i = 0; i < 10; ++i) loading.note_in(others);
    WaitReport report;
    report.hear(others, 0);
    EXPECT_TRUE(loading.is_told_by(report));
    EXPECT_EQ(report.times(), 0U);
    report.hear(others, 3);
    EXPECT_EQ(report.times(), 3U);
    report.hear(others, 4);
    EXPECT_EQ(report.times(), 7U);
    report.hear(others, 12);
    EXPECT_EQ(report.times(), 10U) << "something else came in between";
}

}  // namespace
