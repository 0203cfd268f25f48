"""redis-py's Lock as a peer: see peers_test.cpp. Usage: redis_py.py KEY URL"""

import sys

from redis import Redis
from redis.exceptions import LockNotOwnedError
from redis.lock import Lock

key, url = sys.argv[1:]
server = Redis.from_url(url)
lock = Lock(server, key)


def obey(verb: str, ttl: float) -> bool:
    global lock
    if verb in ("try", "wait"):
        lock = Lock(server, key, timeout=ttl, sleep=0.05)
        return lock.acquire(blocking=verb == "wait")
    try:
        if verb == "refresh":
            lock.extend(ttl, replace_ttl=True)
        else:
            lock.release()
    except LockNotOwnedError:
        return False
    return True


for line in sys.stdin:
    verb, ttl_ms = line.split()
    print("yes" if obey(verb, int(ttl_ms) / 1000) else "no", flush=True)
