"""redis-py's Lock as a contender of kunci_benchmark_handoff: see ../take_turns.hpp."""

import sys
import time

import redis

key, url = sys.argv[1:]
lock = redis.Redis.from_url(url).lock(key, timeout=30)
gave = 0

for line in sys.stdin:
    hold, until = map(int, line.split())
    got = -1
    while got < until:
        with lock:
            got = time.monotonic_ns()
            print(got, gave, flush=True)
            time.sleep(hold / 1e9)
            gave = time.monotonic_ns()
