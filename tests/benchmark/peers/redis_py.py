"""redis-py's Lock, for kunci_benchmark_lone --beside: takes it and gives it back as often as each line says."""

import statistics
import sys
import time

import redis

lock = redis.Redis.from_url(sys.argv[1]).lock("lock:redis-py", timeout=30)


def cycle() -> float:
    begun = time.perf_counter()
    assert lock.acquire(blocking=False)
    lock.release()
    return (time.perf_counter() - begun) * 1e6


for line in sys.stdin:
    print(statistics.median(cycle() for _ in range(int(line))), flush=True)
