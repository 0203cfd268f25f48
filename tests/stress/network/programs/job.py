"""A job for `kunci run` that prints its tenure as a history. Usage: job.py SECONDS"""

import os
import signal
import sys
import time


def record(kind: str, detail: str = "") -> None:
    print(f"{time.clock_gettime(time.CLOCK_BOOTTIME):.4f} {kind} 0 {detail}", flush=True)


signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
record("grant", os.environ.get("KUNCI_FENCING_TOKEN") or "0")
signal.sigtimedwait([signal.SIGTERM], float(sys.argv[1]))
record("end")
