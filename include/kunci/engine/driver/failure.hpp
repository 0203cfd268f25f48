#pragma once

#include <kunci/detail/printable.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/wait_report.hpp>
#include <kunci/error.hpp>

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::driver {

/// Describes why an operation failed. It later becomes an exception or an error code, as the caller chose.
struct Failure {
    Errc code = Errc::maybe_executed;
    std::string what = {};
    std::string detail = {};
    std::string code_word = {};
    std::optional<std::chrono::milliseconds> holder_ttl = std::nullopt;
    std::size_t attempts = 0;
    Error::Nodes nodes = {};
};

/// The result of a release or a refresh.
struct Result {
    bool was_ours = false;  ///< False after a failure.
    std::optional<Failure> failure = std::nullopt;
};

/// Returns the outcome at each node. Empty if there is only one node.
[[nodiscard]] inline Error::Nodes outcomes_of(const protocol::Verdict& common, Transport& transport) {
    Error::Nodes outcomes;
    if (common.nodes == nullptr) return outcomes;
    for (const protocol::Verdict& each : *common.nodes) {
        const bool agreed = each.answer == protocol::Verdict::Answer::yes;
        outcomes.push_back({.address = transport.address(each.node),
                            .error = agreed ? std::error_code{} : make_error_code(each.code),
                            .detail = each.detail.str()});
    }
    return outcomes;
}

/// Describes one node's verdict. Adds the node's address, unless the text comes from a fault, which already
/// contains it.
[[nodiscard]] inline std::string words_of_one(const protocol::Verdict& said, Transport& transport) {
    if (!said.in_reply && !said.detail.empty()) return said.detail.str();
    const std::string words = said.detail.empty() ? make_error_code(said.code).message() : said.detail.str();
    const std::string address = transport.address(said.node);
    return address.empty() ? words : "redis at " + address + ": " + words;
}

/// Describes a verdict. With several nodes, lists those that did not agree. Returns an empty string if the
/// verdict only says that another client holds the lock.
[[nodiscard]] inline std::string words_of(const protocol::Verdict& verdict, Transport& transport) {
    if (verdict.nodes == nullptr) {
        return verdict.detail.empty() ? std::string{} : words_of_one(verdict, transport);
    }
    std::string words;
    std::size_t agreed = 0;
    bool worth_saying = verdict.answer != protocol::Verdict::Answer::no;
    for (const protocol::Verdict& each : *verdict.nodes) {
        if (each.answer == protocol::Verdict::Answer::yes) {
            ++agreed;
            continue;
        }
        worth_saying |= !each.is_definite() || !each.detail.empty();
        words += "; " + words_of_one(each, transport);
    }
    if (!worth_saying) return {};
    return std::to_string(agreed) + " of " + std::to_string(verdict.nodes->size()) + " nodes agreed" + words;
}

/// `doing` is "acquire", "release" or "refresh".
[[nodiscard]] inline Failure failure_of(std::string_view doing, std::string_view key,
                                        const protocol::Verdict& verdict, Transport& transport, Errc code) {
    Failure failure{.code = code,
                    .detail = words_of(verdict, transport),
                    .code_word = verdict.code_word.str(),
                    .nodes = outcomes_of(verdict, transport)};
    failure.what = "kunci: cannot " + std::string{doing} + ' ' + kunci::detail::printable(key);
    if (!failure.detail.empty()) failure.what += ": " + failure.detail;
    return failure;
}

/// The failure of an acquire on servers that cannot form a quorum, whatever they reply.
[[nodiscard]] inline Failure failure_of_misfit(std::string_view key, const std::string& misfit) {
    return {.code = Errc::misconfigured,
            .what = "kunci: cannot acquire " + kunci::detail::printable(key) + ": " + misfit,
            .detail = misfit};
}

/// Returns the error code for a release that has ended without a certain result.
[[nodiscard]] inline Errc code_of_release(const protocol::Verdict& verdict) {
    // The other nodes' votes may be missing although this one answered.
    const bool answered =
        verdict.answer == protocol::Verdict::Answer::yes || verdict.answer == protocol::Verdict::Answer::no;
    return answered ? Errc::maybe_executed : verdict.code;
}

/// Returns a suffix for the message of a failed wait. It says how certain the reported cause is.
[[nodiscard]] inline std::string note_on_wait(const protocol::WaitReport& report) {
    std::string note;
    if (!report.refused() && report.times() > 1) {
        note = "heard " + std::to_string(report.times()) + " times in a row";
    }
    if (report.last_was_cut_off()) {
        note += std::string{note.empty() ? "" : "; "} + "the last try was cut off by the end of the wait";
    }
    return note.empty() ? note : " (" + note + ')';
}

/// The failure of a wait that the caller cancelled.
[[nodiscard]] inline Failure failure_of_cancelled_wait(std::string_view key,
                                                       const protocol::WaitReport& report,
                                                       Transport& transport) {
    Failure failure{.code = Errc::cancelled,
                    .what = "kunci: gave up waiting for " + kunci::detail::printable(key)};
    if (report.times() == 0) return failure;
    failure.nodes = outcomes_of(report.verdict(), transport);
    if (report.refused()) {
        failure.what += ", which somebody else holds";
    } else {
        failure.detail = words_of(report.verdict(), transport);
        if (failure.detail.empty()) failure.detail = make_error_code(report.verdict().code).message();
        failure.what += ", which could not be asked for: " + failure.detail + note_on_wait(report);
    }
    return failure;
}

[[noreturn]] inline void raise(const Failure& failure) {
    switch (group_of(failure.code)) {
        case Errc::lock_held:
            throw LockAcquisitionFailed{failure.what, failure.holder_ttl, failure.attempts, failure.nodes};
        case Errc::cancelled:
            throw WaitCancelled{failure.what, failure.nodes};
        case Errc::lease_lost:
            throw LeaseLost{failure.what, failure.nodes};
        case Errc::server_refused:
        case Errc::not_permitted:
        case Errc::misconfigured:
            throw ServerError{failure.code, failure.what, failure.code_word, failure.nodes};
        default:  // unreachable, maybe_executed
            break;
    }
    throw ConnectionError{failure.code, failure.what, failure.nodes};
}

/// Writes `failure` to `error`, or throws it if `error` is null. Returns true if `failure` is null.
[[nodiscard]] inline bool report(const Failure* failure, std::error_code* error) {
    if (error != nullptr) {
        *error = failure != nullptr ? make_error_code(failure->code) : std::error_code{};
    } else if (failure != nullptr) {
        raise(*failure);
    }
    return failure == nullptr;
}

/// Returns whether the lock was ours. Reports a failure as the overload above does.
[[nodiscard]] inline bool report(const Result& result, std::error_code* error) {
    return report(result.failure ? &*result.failure : nullptr, error) && result.was_ours;
}

}  // namespace kunci::driver
