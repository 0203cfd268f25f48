"""One redis-server. The rig asks it over a Unix socket, which no fault reaches."""

import signal
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from clock import PATIENCE, BrokenOff, wait_until
from hosts import DOMAIN, HOST_NUMBERS, IPV6, Family, Host, execute

PORT = 6379
SENTINEL_PORT = 26379
CERTIFICATE = "tls.crt"
PRIVATE_KEY = "tls.key"


def make_certificate(family: Family) -> None:
    """One certificate serves all hosts, and is its own authority."""
    names = [f"DNS:*.{DOMAIN}", *(f"IP:{family.address(each)}" for each in HOST_NUMBERS)]
    execute(
        *"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=rig".split(),
        *("-addext", "subjectAltName=" + ",".join(names), "-keyout", PRIVATE_KEY, "-out", CERTIFICATE),
    )


def _read_reply(stream: BinaryIO) -> list[str]:
    """Returns the values of a reply in their order, without its nesting. An error is its text."""
    line = stream.readline().decode().rstrip()
    kind, rest = line[:1], line[1:]
    if not kind:
        raise ConnectionResetError
    if kind == "*":
        return [value for _ in range(int(rest)) for value in _read_reply(stream)]
    if kind == "$":
        return [] if rest == "-1" else [stream.read(int(rest) + 2)[:-2].decode("latin-1")]
    return [rest]


class Server:
    def __init__(self, program: Path, host: Host, tls: bool, settings: list[str], is_sentinel: bool) -> None:
        self.host = host
        self.port = SENTINEL_PORT if is_sentinel else PORT
        self.name = f"{'sentinel' if is_sentinel else 'server'}-{host.name}"
        self._socket_path = f"/run/{self.name}"

        lines = ["protected-mode no", f"unixsocket {self._socket_path}", *self._port_settings(tls), *settings]
        if not is_sentinel:
            lines += ['save ""', f"dbfilename {self.name}.rdb", "repl-diskless-sync-delay 0"]
        file = Path(f"{self.name}.conf").resolve()
        file.write_text("\n".join(lines) + "\n")
        mode = ["--sentinel"] if is_sentinel else []
        self._process = host.start(Path(f"{self.name}.log"), str(program), str(file), *mode)
        wait_until(f"{self.name} starts", self._is_up)

    def authority(self, by_name: bool = False) -> str:
        """Returns its host and port as a URL has them."""
        if by_name:
            return f"{self.host.domain_name}:{self.port}"
        return f"[{self.host.address}]:{self.port}" if self.host.family is IPV6 else f"{self.host.address}:{self.port}"

    def ask(self, *words: object) -> list[str]:
        command = f"*{len(words)}\r\n" + "".join(f"${len(str(each))}\r\n{each}\r\n" for each in words)
        with socket.socket(socket.AF_UNIX) as link:
            link.settimeout(PATIENCE)
            link.connect(self._socket_path)
            link.sendall(command.encode())
            with link.makefile("rb") as stream:
                return _read_reply(stream)

    def text(self, *words: object) -> str:
        return " ".join(self.ask(*words))

    def is_master(self) -> bool:
        return self.ask("ROLE")[0] == "master"

    def replicas_online(self) -> int:
        return self.text("INFO", "replication").count("state=online")

    def close_connections(self) -> None:
        for kind in ("normal", "pubsub"):
            self.ask("CLIENT", "KILL", "TYPE", kind)

    def hang(self) -> None:
        self._process.send_signal(signal.SIGSTOP)

    @contextmanager
    def slowed_down(self, runs: float, stands: float) -> Iterator[None]:
        """The server runs and stands still in turn, for so many seconds. Its kernel still acknowledges packets.

        What a busy machine takes from one run is added to the next. So the server is no slower there."""
        over = threading.Event()

        def interrupt() -> None:
            owed, lost = 0.0, self._time_without_processor()
            while not over.wait(runs + owed):
                self._process.send_signal(signal.SIGSTOP)
                time.sleep(stands - owed)
                before, lost = lost, self._time_without_processor()
                owed = min(lost - before, stands)
                self._process.send_signal(signal.SIGCONT)

        thread = threading.Thread(target=interrupt)
        thread.start()
        try:
            yield
        finally:
            over.set()
            thread.join()

    def _time_without_processor(self) -> float:
        """For how many seconds so far the server could have run, but other processes did."""
        statistics = Path(f"/proc/{self._process.pid}/schedstat")
        return int(statistics.read_text().split()[1]) / 1e9 if statistics.exists() else 0

    def _port_settings(self, tls: bool) -> list[str]:
        if not tls:
            return [f"port {self.port}"]
        files = [f"tls-cert-file {CERTIFICATE}", f"tls-key-file {PRIVATE_KEY}", f"tls-ca-cert-file {CERTIFICATE}"]
        uses = ["tls-auth-clients no", "tls-replication yes", "tls-cluster yes"]
        return ["port 0", f"tls-port {self.port}", *files, *uses]

    def _is_up(self) -> bool:
        if self._process.poll() is not None:
            raise BrokenOff(f"{self.name} has ended: see {self.name}.log")
        try:
            return self.ask("PING") == ["PONG"]
        except OSError:
            return False
