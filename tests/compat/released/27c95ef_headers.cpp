// Every header for users keeps its path, and needs no macro and no compiled part of kunci.
#include <kunci/kunci.hpp>

// connection.hpp recommends this template, and the release had it in kunci.hpp.
using kunci::driver::Submitting;

#include <kunci/adapters/hiredis/connection.hpp>
#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/distributed_lock.hpp>
#include <kunci/distributed_mutex.hpp>
#include <kunci/driver/submitting.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>
#include <kunci/fenced_store.hpp>
#include <kunci/fencing_gate.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/observer.hpp>
#include <kunci/redlock.hpp>
#include <kunci/testing.hpp>
#include <kunci/testing/command_table.hpp>
#include <kunci/testing/data_commands.hpp>
#include <kunci/testing/fault_plan.hpp>
#include <kunci/testing/faulty_connection.hpp>
#include <kunci/testing/fencing_script_twins.hpp>
#include <kunci/testing/immediate_calls.hpp>
#include <kunci/testing/in_memory_server.hpp>
#include <kunci/testing/keyspace.hpp>
#include <kunci/testing/manual_clock.hpp>
#include <kunci/testing/model_redis.hpp>
#include <kunci/testing/script_commands.hpp>
#include <kunci/testing/script_twins.hpp>
#include <kunci/testing/script_world.hpp>
#include <kunci/testing/simulation.hpp>
#include <kunci/time.hpp>
#include <kunci/version.hpp>

#include <cassert>

int main() {
    const kunci::RedisUrl url = kunci::parse_redis_url("rediss://db.example.com:6380/2");
    assert(url.tls && url.address() == "db.example.com:6380/2");
    return 0;
}
