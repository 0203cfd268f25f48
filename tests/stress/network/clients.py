"""The processes that take locks: workers, and `kunci run` with a job."""

import math
import signal
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from clock import wait_until
from history import History, Kind, Record, Tenure
from hosts import Host, python_program
from servers import CERTIFICATE

BOTH_CLIENTS = ("blocking", "asio")
FOR_EVER = 3600.0


@dataclass(frozen=True)
class Settings:
    """What a worker does. Times are in seconds, and None leaves an option of kunci at its default."""

    hold: float = 0
    pause: float = 0.2  # between two calls
    on_demand: bool = False  # one call at the start, and one for each `call_again`

    ttl: float | None = None
    wait_timeout: float = 0
    fencing: bool = False
    shared: bool = False
    limit: int | None = None
    operation_timeout: float | None = None
    min_uptime: float = 0
    acknowledged_by: int = 0

    @property
    def most_holders(self) -> float:
        return self.limit or (math.inf if self.shared else 1)


TRIER = Settings()
WAITER = Settings(wait_timeout=FOR_EVER, fencing=True)
HOLDER = replace(WAITER, hold=FOR_EVER, ttl=3)
RIVAL = Settings(hold=0.15, pause=0.1, ttl=3, wait_timeout=10, fencing=True)


class Client:
    """A process that prints a history."""

    def __init__(self, host: Host, name: str, key: str, words: Sequence[str], most_holders: float = 1) -> None:
        self.name = f"{host.name}-{name}"
        self.key = key
        self.is_killed = False
        self.is_on_event_loop = "client=asio" in words
        self._most_holders = most_holders
        log = Path(f"{self.name}.log")
        log.touch(exist_ok=False)
        self.history = History(log)
        self._process = host.start(log, *words)

    @property
    def exit_code(self) -> int | None:
        return self._process.poll()

    def tenures(self) -> list[Tenure]:
        return self.history.tenures(self.name, self.key, self._most_holders)

    def call_again(self) -> None:
        self._process.send_signal(signal.SIGUSR1)

    def stop(self) -> None:
        self._process.terminate()

    def kill(self) -> None:
        self.is_killed = True
        self._process.kill()

    def count_in_proc(self, folder: str) -> int:
        """Counts the threads ("task") or the descriptors ("fd"). A process that has ended has none."""
        return 0 if self.exit_code is not None else len(list(Path(f"/proc/{self._process.pid}", folder).iterdir()))


class Clients:
    """Starts the clients of a scenario, and remembers them for the checker."""

    def __init__(self, worker: Path, command: Path) -> None:
        self.workers: list[Client] = []
        self.commands: list[Client] = []
        self._worker = worker
        self._command = command

    def worker(self, host: Host, url: str, key: str, client: str, settings: Settings) -> Client:
        values = {"url": url, "key": key, "client": client, "tls_ca_file": _authority_for(url), **asdict(settings)}
        words = [str(self._worker), *(f"{name}={value}" for name, value in values.items() if value is not None)]
        self.workers.append(Client(host, f"worker{len(self.workers)}-{key}", key, words, settings.most_holders))
        return self.workers[-1]

    def pair(self, host: Host, url: str, name: str, settings: Settings) -> list[Client]:
        """Starts a worker of each client. Each has a lock of its own."""
        return [self.worker(host, url, f"{name}-{client}", client, settings) for client in BOTH_CLIENTS]

    def rivals(self, hosts: Iterable[Host], url: str, key: str, settings: Settings = RIVAL) -> list[Client]:
        """Starts a worker of each client on each host. All want the same lock."""
        return [self.worker(host, url, key, client, settings) for host in hosts for client in BOTH_CLIENTS]

    def probes(self, host: Host, url: str, name: str = "probe", acknowledged_by: int = 0,
               ttl: float | None = None) -> list[Client]:
        """Starts workers that show when a free lock can be had: a pair that tries, and a pair that waits."""
        triers = self.pair(host, url, f"{name}-try", replace(TRIER, acknowledged_by=acknowledged_by, ttl=ttl))
        return triers + self.pair(host, url, f"{name}-wait", replace(WAITER, acknowledged_by=acknowledged_by, ttl=ttl))

    def kunci_run(self, host: Host, url: str, key: str, *options: str, seconds: float = 0) -> Client:
        """Starts `kunci run` with a job that takes so many seconds."""
        authority = ["--tls-ca-file", CERTIFICATE] if _authority_for(url) else []
        job = [*python_program("job.py"), str(seconds)]
        words = [str(self._command), "run", key, "--redis", url, *authority, *options, "--", *job]
        self.commands.append(Client(host, f"run{len(self.commands)}-{key}", key, words))
        return self.commands[-1]

    def holders(self, host: Host, url: str, name: str = "held", settings: Settings = HOLDER) -> list[Client]:
        """Starts a pair and `kunci run --restart`. Each keeps a lock of its own for as long as it can."""
        options = ["--restart", f"--ttl={settings.ttl}s", f"--acknowledged-by={settings.acknowledged_by}"]
        leader = self.kunci_run(host, url, f"{name}-run", *options, seconds=FOR_EVER)
        return [*self.pair(host, url, name, settings), leader]


def _authority_for(url: str) -> str:
    return CERTIFICATE if url.startswith("rediss") else ""


def records_of(clients: Iterable[Client], *kinds: Kind, since: float = 0, until: float = math.inf) -> list[Record]:
    return [record for each in clients for record in each.history.records(*kinds, since=since, until=until)]


def tenures_of(clients: Iterable[Client]) -> list[Tenure]:
    return [tenure for each in clients for tenure in each.tenures()]


def await_each(clients: Iterable[Client], *kinds: Kind, since: float = 0) -> None:
    """Waits until each client has a record of one of these kinds."""
    wanted = " or ".join(each.value for each in kinds)
    for client in clients:
        wait_until(f"{client.name} records {wanted}", lambda: client.history.records(*kinds, since=since))


def await_exits(clients: Iterable[Client]) -> None:
    for client in clients:
        wait_until(f"{client.name} ends", lambda: client.exit_code is not None)
