"""Hosts are network namespaces on one bridge. None has a link or a route to anything outside the scenario."""

import os
import subprocess
import sys
from dataclasses import dataclass, field, replace
from pathlib import Path

from clock import PATIENCE, BrokenOff, wait_until
from isolation import RESOLV_CONF

PROGRAMS = Path(__file__).resolve().parent / "programs"
DOMAIN = "rig.test"
HOST_NUMBERS = range(1, 32)
FIRST_AUTOMATIC_NUMBER = 8  # the lower ones are for scenarios that choose an address

Process = subprocess.Popen[bytes]


def execute(*words: str, stdin: str = "") -> str:
    result = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=PATIENCE)
    if result.returncode != 0:
        raise BrokenOff(f"`{' '.join(words)}` has failed: {result.stderr.strip()}")
    return result.stdout


def start(log: Path, *words: str) -> Process:
    with log.open("ab") as output:
        return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=output, stderr=output)


def python_program(name: str) -> list[str]:
    """Returns the words that start a file of programs/."""
    return [sys.executable, "-I", str(PROGRAMS / name)]


def _await_ready(log: Path) -> None:
    wait_until(f"{log} says ready", lambda: "ready" in log.read_text().splitlines())


def _configure_hub(*lines: str) -> None:
    execute("ip", "-batch", "-", stdin="\n".join(lines))


def _hardware_address(number: int) -> str:
    return f"02:00:00:00:00:{number:02x}"


@dataclass(frozen=True)
class Family:
    """A version of IP, with a network that is reserved for documentation."""

    protocol: str  # as nftables calls it
    prefix: str
    address_options: str

    def address(self, number: int) -> str:
        return f"{self.prefix}{number}"


IPV4 = Family("ip", "192.0.2.", "/24")
IPV6 = Family("ip6", "2001:db8::", "/64 nodad")


@dataclass(frozen=True)
class Delay:
    """Each frame takes half of `round_trip`, and up to `jitter` more. So frames can overtake each other."""

    round_trip: float
    jitter: float


@dataclass(frozen=True)
class Socket:
    state: str
    unacknowledged_bytes: int
    port: int


@dataclass(eq=False)
class Host:
    name: str
    family: Family
    number: int
    processes: list[Process] = field(default_factory=list)

    @property
    def address(self) -> str:
        return self.family.address(self.number)

    @property
    def domain_name(self) -> str:
        return f"{self.name}.{DOMAIN}"

    def execute(self, *words: str, stdin: str = "") -> str:
        return execute("ip", "netns", "exec", self.name, *words, stdin=stdin)

    def start(self, log: Path, *words: str) -> Process:
        self.processes.append(start(log, "ip", "netns", "exec", self.name, *words))
        return self.processes[-1]

    def configure(self, *lines: str) -> None:
        """Runs commands of `ip`."""
        self.execute("ip", "-batch", "-", stdin="\n".join(lines))

    def set_sysctl(self, name: str, value: int) -> None:
        """Ignores a name that this kernel does not have."""
        self.execute("sysctl", "--ignore", "--write", f"{name}={value}")

    def take_address(self, number: int) -> None:
        """The host knows its neighbours for good. So, as behind a router, no failed ARP tells it of a fault."""
        self.number = number
        self.configure(
            "address flush dev eth",
            f"link set eth address {_hardware_address(number)} up",
            f"address add {self.address}{self.family.address_options} dev eth",
            *(
                f"neighbour replace {self.family.address(each)} lladdr {_hardware_address(each)} dev eth"
                for each in HOST_NUMBERS
            ),
        )

    def add_family(self, family: Family) -> "Host":
        """Gives the host an address of a second family. Returns the host as seen by that."""
        self.configure(f"address add {family.address(self.number)}{family.address_options} dev eth")
        return replace(self, family=family)

    def sockets(self) -> list[Socket]:
        """Returns the TCP sockets, also those that the kernel keeps after their process has closed them."""
        rows = (line.split() for line in self.execute("ss", "--no-header", "-tan").splitlines())
        return [Socket(state, int(unsent), int(local.rpartition(":")[2])) for state, _, unsent, local, *_ in rows]

    def connected_ports(self) -> list[int]:
        return [each.port for each in self.sockets() if each.state == "ESTAB"]

    def accepted_connections(self) -> int:
        lines = self.execute("cat", "/proc/net/snmp").splitlines()
        names, values = (line.split() for line in lines if line.startswith("Tcp:"))
        return int(values[names.index("PassiveOpens")])


class Network:
    """The bridge is in the scenario's own namespace, the hub."""

    def __init__(self, family: Family, seed: int) -> None:
        self.family = family
        self.hosts: list[Host] = []
        self._seed = seed
        _configure_hub("link add name bridge up type bridge")

    def add_host(self, name: str, number: int | None = None, delay: Delay | None = None) -> Host:
        host = self._new_host(name, number)
        if delay:
            self._connect_through_delay_line(host, delay)
        else:
            _configure_hub(f"link add name to-{name} up master bridge type veth peer name eth netns {name}")
        host.take_address(host.number)
        return host

    def add_host_behind_nat(self, name: str, forgets_after: int) -> Host:
        """The NAT drops the packets of a connection that has been idle for `forgets_after` seconds."""
        nat = self.add_host(f"{name}-nat")
        inside = Family("ip", "198.51.100.", "/24")
        host = self._new_host(name, 2)
        host.family = inside
        nat.configure(
            f"link add name inside address {_hardware_address(1)} up type veth peer name eth netns {name}",
            f"address add {inside.address(1)}/24 dev inside",
        )
        host.take_address(host.number)
        host.configure(f"route add default via {inside.address(1)}")
        rules = """table ip nat {
            chain leaving { type nat hook postrouting priority srcnat; oifname "eth" masquerade; }
            chain passing { type filter hook forward priority filter; ct state invalid drop; }
            chain arriving { type filter hook input priority filter; drop; }
        }"""
        nat.execute("nft", "--file", "-", stdin=rules)
        nat.set_sysctl("net.ipv4.ip_forward", 1)
        nat.set_sysctl("net.netfilter.nf_conntrack_tcp_loose", 0)
        nat.set_sysctl("net.netfilter.nf_conntrack_tcp_timeout_established", forgets_after)
        return host

    def power_off(self, host: Host) -> None:
        """The host goes without a last packet."""
        _configure_hub(f"link set to-{host.name} nomaster")
        for process in host.processes:
            process.kill()
            process.wait()

    def add_name_server(self, resolver_options: str = "") -> Host:
        """It knows the hosts that exist now. Clients that start later ask it."""
        for each in self.hosts:
            self.point_name(each.domain_name, each)
        host = self.add_host("dns")
        log = Path("name-server.log")
        host.start(log, *python_program("name_server.py"), host.address)
        _await_ready(log)
        RESOLV_CONF.write_text(f"nameserver {host.address}\noptions {resolver_options}\n")
        return host

    def point_name(self, domain_name: str, *hosts: Host) -> None:
        draft = Path("draft")  # so that the name server never reads half a file
        draft.write_text(" ".join(each.address for each in hosts))
        os.replace(draft, domain_name)

    def _new_host(self, name: str, number: int | None) -> Host:
        host = Host(name, self.family, number or FIRST_AUTOMATIC_NUMBER + len(self.hosts))
        self.hosts.append(host)
        execute("ip", "netns", "add", name)
        host.configure("link set lo up")
        return host

    def _connect_through_delay_line(self, host: Host, delay: Delay) -> None:
        far, near = f"far-{host.name}", f"near-{host.name}"
        _configure_hub(
            f"link add name {far} up type veth peer name eth netns {host.name}",
            f"link add name to-{host.name} up master bridge type veth peer name {near}",
            f"link set {near} up",
        )
        log = Path(f"delay-line-{host.name}.log")
        numbers = (delay.round_trip / 2, delay.jitter, self._seed + host.number)
        start(log, *python_program("delay_line.py"), far, near, *map(str, numbers))
        _await_ready(log)
