#pragma once

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <stdexcept>
#include <string>
#include <string_view>

// What the processes of a campaign write down: a file that all of them map, so that what a killed one has written
// is there. Instants are in nanoseconds of kunci's clock, which all processes of a machine share; 0: never.
namespace kunci::campaign {

inline constexpr std::size_t max_processes = 64;
inline constexpr std::size_t max_threads = 64;
inline constexpr std::size_t max_locks = 16;
inline constexpr int first_own_lock = max_locks;  ///< Nobody contends for the locks from this number on.
inline constexpr std::size_t max_tenures = 400'000;
inline constexpr std::size_t max_commands = 8'000'000;

/// The longest that one command of a worker may take.
inline constexpr std::chrono::milliseconds operation_timeout{150};

using Instant = std::atomic<std::int64_t>;

/// The limit of a reader.
inline constexpr std::int64_t unlimited = std::numeric_limits<std::int64_t>::max();

/// How a lock was asked for. `several` is `lock_all`, with any limit.
enum class Kind : int { writer, reader, semaphore, several };

enum class Phase : int {
    run,     ///< Take locks at random.
    settle,  ///< No more faults: every thread takes every lock once.
    end,
};

enum class ReleaseResult : int {
    none,      ///< Never asked for, or its process ended before the answer.
    yes,       ///< Ours until then.
    no,        ///< Not ours any more.
    unknown,   ///< An error.
    scope_end  ///< By the destructor of the guard, which tells nothing.
};

/// One tenure, as its holder saw it.
struct TenureLog {
    std::atomic<bool> complete;  ///< Everything up to `entered` is there.
    int lock;
    int process;
    int thread;
    bool guarded;  ///< By a guard, which tells losses.
    bool fenced;   ///< With a fencing token.
    bool auto_refresh;
    std::int64_t limit;
    std::array<char, 32> token;
    std::uint64_t fencing_token;
    Instant called;
    Instant entered;      ///< The acquire had returned.
    Instant last_held;    ///< Read right before a question held() that was answered with yes.
    Instant valid_until;  ///< As it was at that question.
    Instant lost_at;      ///< The stop token fired.
    Instant valid_when_lost;
    std::atomic<int> losses;
    Instant release_begun;
    Instant release_ended;
    std::atomic<ReleaseResult> release_result;

    [[nodiscard]] std::string_view token_view() const { return {token.data(), token.size()}; }
};

/// What a command asked the server for.
enum class Asked : int { set, claim, refresh, release, other };

enum class Result : int {
    none,      ///< It is still under way, or its process ended before it did.
    reply,     ///< `answer` has it.
    not_sent,  ///< Certainly not executed.
    unknown,   ///< It may have been executed, or may yet be.
};

/// One command, as the client that sent it saw it.
struct CommandLog {
    std::atomic<bool> complete;  ///< Everything up to `begun` is there.
    int process;
    int server;
    int lock;
    Asked asked;
    bool by_text;   ///< EVAL.
    bool recalled;  ///< Its release was to be sent behind it if its deadline came first.
    std::array<char, 32> token;
    std::array<char, 40> answer;  ///< What the server answered, or what went wrong.
    std::int64_t lock_delay;      ///< That of the call for which it acquires.
    Instant begun;
    Instant ended;
    std::atomic<Result> result;

    [[nodiscard]] std::string_view token_view() const { return {token.data(), token.size()}; }
};

/// For how long a client asked for a turn, in however many calls.
struct Wait {
    int process = 0;
    int lock = 0;
    std::int64_t from = 0;
    std::int64_t to = 0;
    bool served = false;  ///< Before the end of the run, which empties the queues.
    Kind kind = Kind::writer;
};

/// The part of a file that all processes see.
struct Log {
    std::atomic<Phase> phase;
    std::atomic<std::size_t> tenures_taken;
    std::atomic<std::size_t> commands_taken;
    std::atomic<std::size_t> waits_taken;
    std::atomic<int> regulars_at_work;  ///< Their threads that have had a turn.
    std::atomic<std::uint64_t> refused;
    std::atomic<std::uint64_t> failed;
    std::atomic<std::uint64_t> cancelled;
    std::atomic<std::uint64_t> needless_errors;  ///< `wrong_node`, or any error after a wait of 20 s.
    std::array<std::array<std::array<std::atomic<int>, max_locks>, max_threads>, max_processes>
        turns_in_settling;
    std::array<Instant, max_processes> clients_ended;  ///< When the locks of each process were destroyed.
    std::array<TenureLog, max_tenures> tenures;
    std::array<CommandLog, max_commands> commands;
    std::array<Wait, max_tenures> waits;

    void add(const Wait& wait) {
        if (const std::size_t index = waits_taken.fetch_add(1); index < max_tenures) waits[index] = wait;
    }
    [[nodiscard]] std::size_t wait_count() const { return std::min(waits_taken.load(), max_tenures); }

    /// A place for a new tenure, or null if there is no more room.
    [[nodiscard]] TenureLog* take() {
        const std::size_t index = tenures_taken.fetch_add(1);
        return index < max_tenures ? &tenures[index] : nullptr;
    }
    [[nodiscard]] std::size_t size() const { return std::min(tenures_taken.load(), max_tenures); }

    [[nodiscard]] CommandLog* take_command() {
        const std::size_t index = commands_taken.fetch_add(1);
        return index < max_commands ? &commands[index] : nullptr;
    }
    [[nodiscard]] std::size_t command_count() const { return std::min(commands_taken.load(), max_commands); }
    [[nodiscard]] bool is_full() const {
        return tenures_taken.load() > max_tenures || commands_taken.load() > max_commands ||
               waits_taken.load() > max_tenures;
    }
};

/// A mapped log. Pages that nobody writes cost nothing.
class SharedLog {
  public:
    explicit SharedLog(const std::string& path) {
        const int fd = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
        if (fd < 0 || ::ftruncate(fd, sizeof(Log)) != 0) throw std::runtime_error("cannot make " + path);
        void* memory = ::mmap(nullptr, sizeof(Log), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        ::close(fd);
        if (memory == MAP_FAILED) throw std::runtime_error("cannot map " + path);
        log_ = static_cast<Log*>(memory);
    }
    SharedLog(const SharedLog&) = delete;
    SharedLog& operator=(const SharedLog&) = delete;
    ~SharedLog() { ::munmap(log_, sizeof(Log)); }

    [[nodiscard]] Log& operator*() const { return *log_; }
    [[nodiscard]] Log* operator->() const { return log_; }

  private:
    Log* log_;
};

}  // namespace kunci::campaign
