#pragma once

#include "support/built_file.hpp"
#include "support/child_process.hpp"

#include <chrono>
#include <string>

namespace kunci::test {

enum class Version { release, tree };

/// A process of one version of kunci that does as it is told (party.cpp). One thread at a time.
class Party : public ChildProcess {
  public:
    Party(Version version, const std::string& urls, const std::string& label)
        : ChildProcess{
              {built_file(version == Version::tree ? KUNCI_PARTY : KUNCI_PARTY_OF_RELEASE), urls, label},
              {.piped = true}} {}

    /// Times are in seconds, and a lock's `ttl` is an hour. An exception is answered with "error: ...".
    ///
    ///     lock KEY [wait] [fencing] [shared] [polls] [ttl= limit= label= hold_at_least= lock_delay=]
    ///                                        the token of a guard, or refused
    ///     unlock KEY, fencing KEY            true or false; the guard's fencing token
    ///     refresh KEY token=, release ...    true or false; a refresh is for two hours
    ///     holders KEY                        "limit=3 reserved=0 kept=0 [LABEL]..."
    ///     store KEY fencing= [value=]        the value in a `FencedStore`, after any write
    ///     job KEY [period=]                  ran, after one run of `run_every`; the usual period is 100 ms
    ///     tenure KEY                         `LockStatus::tenure`
    ///     break KEY tenure= [short_notice] [long_notice]
    ///                                        true or false; it does not wait for the end of the notice
    ///     list PREFIX [cursor=]              the next cursor or "end", and the names of a short page
    ///     errc NUMBER, event NUMBER          its name, and the group of an error
    std::string ask(const std::string& request) {
        write_line(request);
        return answer();
    }
    std::string answer() { return read_line(std::chrono::seconds{60}); }
    /// Whether `lock ARGUMENTS` is granted.
    [[nodiscard]] bool locks(const std::string& arguments) {
        write_line("lock " + arguments);
        return is_granted();
    }
    /// Whether the next answer is a token.
    [[nodiscard]] bool is_granted() { return answer().find_first_not_of("0123456789abcdef") == 32; }
};

}  // namespace kunci::test
