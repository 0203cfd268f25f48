"""Tries redis-py's Lock as a worker tries kunci's. Usage: redis_py_lock.py URL KEY [SOCKET_TIMEOUT]"""

import sys
import time

from redis import Redis, RedisError
from redis.lock import Lock

TTL = 30
PAUSE = 0.2


def now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def record(kind: str, asked: float, detail: object = "") -> None:
    print(f"{now():.4f} {kind} {now() - asked:.4f} {detail}", flush=True)


def take_turn(lock: Lock) -> None:
    asked = now()
    try:
        if lock.acquire(blocking=False):
            record("grant", asked, 0)
            lock.release()
        else:
            record("busy", asked)
    except RedisError as error:
        record("error", asked, error)


url, key, *timeout = sys.argv[1:]
server = Redis.from_url(url, socket_timeout=float(timeout[0]) if timeout else None)
while True:
    take_turn(Lock(server, key, timeout=TTL))
    time.sleep(PAUSE)
