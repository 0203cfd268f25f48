// The default label of what only the blocking client has. The promises test the guards of all clients.
#include <kunci/batch_mutex.hpp>
#include <kunci/detail/process_label.hpp>
#include <kunci/kunci.hpp>
#include <kunci/recursive_mutex.hpp>
#include <kunci/testing.hpp>

#include "support/model_bench.hpp"
#include "support/process_facts.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

#include <mutex>
#include <shared_mutex>
#include <string>

namespace kunci::test::default_label_test {

std::string holder_of(LockOperations& locks, const std::string& key) {
    return locks.holders(key).list.at(0).label;
}

TEST(DefaultLabel, is_on_each_kind_of_mutex) {
    const testing::InMemoryServer server;
    DistributedLock locks{server.connect()};
    DistributedMutex plain{locks, "plain"};
    DistributedMutex shared{locks, "shared"};
    RecursiveMutex recursive{locks, "recursive"};
    BatchMutex batch{locks, "batch"};
    const std::lock_guard of_plain{plain};
    const std::shared_lock of_shared{shared};
    const std::lock_guard of_recursive{recursive};
    const std::lock_guard of_batch{batch};
    for (const char* key : {"plain", "shared", "recursive", "batch"})
        EXPECT_EQ(holder_of(locks, key), detail::label_of_this_process()) << key;
}

#if KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS()
TEST(DefaultLabel, of_a_forked_child_has_its_own_process) {
    const testing::InMemoryServer server;
    DistributedLock locks{server.connect()};
    EXPECT_TRUE(holds_in_child([&] {
        const LockGuard guard = locks.lock("k");
        return holder_of(locks, "k").ends_with(':' + std::to_string(::getpid()));
    }));
}
#endif

TEST(DefaultLabel, is_left_out_with_a_manual_clock) {
    ModelBench bench;
    const LockGuard guard = bench.locks.lock("k");
    EXPECT_EQ(holder_of(bench.locks, "k"), "");
}

TEST(DefaultLabel, gives_way_to_a_given_one_also_with_a_manual_clock) {
    ModelBench bench{{.label = "web-1"}};
    const LockGuard guard = bench.locks.lock("k");
    EXPECT_EQ(holder_of(bench.locks, "k"), "web-1");
}

}  // namespace kunci::test::default_label_test
