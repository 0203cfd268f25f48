"""The ways to run Redis. Each server has a host of its own."""

from pathlib import Path

from clock import wait_until
from hosts import Host, Network
from servers import PORT, Server

FAILOVER_AFTER_MS = 3000
OFTEN_PINGED = "repl-ping-replica-period 1"


class Deployment:
    def __init__(self, network: Network, program: Path, tls: bool) -> None:
        self.tls = tls
        self.servers: list[Server] = []  # those that have data
        self._network = network
        self._program = program
        self._start()

    @property
    def hosts(self) -> list[Host]:
        return [each.host for each in self.servers]

    @property
    def all_servers(self) -> list[Server]:
        """Also those that have no data."""
        return self.servers

    def tolerate_slow_servers(self) -> None:
        """Gives the servers Redis's own patience with each other."""

    def url(self, by_name: bool = False) -> str:
        return ",".join(f"{self.scheme}://{each.authority(by_name)}" for each in self.servers)

    def add_server(self, host: Host, *settings: str) -> Server:
        self.servers.append(Server(self._program, host, self.tls, list(settings), is_sentinel=False))
        return self.servers[-1]

    @property
    def scheme(self) -> str:
        return "rediss" if self.tls else "redis"

    def _start(self) -> None:
        raise NotImplementedError


class Single(Deployment):
    def _start(self) -> None:
        self.add_server(self._network.add_host("redis"))


class Redlock(Deployment):
    SIZE = 3

    def _start(self) -> None:
        for number in range(self.SIZE):
            self.add_server(self._network.add_host(f"redis{number}"))


class RedlockOfFive(Redlock):
    SIZE = 5


class Replicated(Deployment):
    """A deployment that replaces its first server, a master, if that fails."""

    def key_on_first_master(self, name: str) -> str:
        return name

    def has_failed_over(self) -> bool:
        raise NotImplementedError


class Sentinel(Replicated):
    """A master and two replicas. Each of their hosts also has a sentinel."""

    SIZE = 3
    GROUP = "main"

    @property
    def all_servers(self) -> list[Server]:
        return self.servers + self.sentinels

    def tolerate_slow_servers(self) -> None:
        for each in self.sentinels:
            each.ask("SENTINEL", "SET", self.GROUP, "down-after-milliseconds", 30_000)

    def url(self, by_name: bool = False) -> str:
        seeds = ",".join(each.authority(by_name) for each in self.sentinels)
        return f"{self.scheme}+sentinel://{seeds}/{self.GROUP}"

    def has_failed_over(self) -> bool:
        named = (each.ask("SENTINEL", "get-master-addr-by-name", self.GROUP)[0] for each in self.sentinels[1:])
        return any(each != self.hosts[0].address for each in named)

    def _start(self) -> None:
        master = self.add_server(self._network.add_host("redis0"), OFTEN_PINGED)
        for number in range(1, self.SIZE):
            host = self._network.add_host(f"redis{number}")
            self.add_server(host, OFTEN_PINGED, f"replicaof {master.host.address} {PORT}")
        wait_until("the replicas follow", lambda: master.replicas_online() == self.SIZE - 1)
        settings = [
            f"sentinel monitor {self.GROUP} {master.host.address} {PORT} 2",
            f"sentinel down-after-milliseconds {self.GROUP} {FAILOVER_AFTER_MS}",
            f"sentinel failover-timeout {self.GROUP} 5000",
        ]
        self.sentinels = [Server(self._program, host, self.tls, settings, is_sentinel=True) for host in self.hosts]
        wait_until("the sentinels meet", lambda: all(self._knows_all(each) for each in self.sentinels))

    def _knows_all(self, sentinel: Server) -> bool:
        return f"slaves={self.SIZE - 1},sentinels={self.SIZE}" in sentinel.text("INFO", "sentinel")


class Cluster(Replicated):
    """Three masters, and then a replica of the first."""

    MASTERS = 3
    SLOTS = 16384

    def tolerate_slow_servers(self) -> None:
        for each in self.servers:
            each.ask("CONFIG", "SET", "cluster-node-timeout", 15_000)

    def url(self, by_name: bool = False) -> str:
        seeds = ",".join(each.authority(by_name) for each in self.servers[:self.MASTERS])
        return f"{self.scheme}+cluster://{seeds}"

    def key_on_first_master(self, name: str) -> str:
        return "{b}" + name  # the slot 3300

    def key_on_second_master(self, name: str) -> str:
        return "{c}" + name  # the slot 7365

    def has_failed_over(self) -> bool:
        return self.servers[-1].is_master()

    def _start(self) -> None:
        for number in range(self.MASTERS + 1):
            self._add_node(number)
        master, replica = self.servers[0], self.servers[-1]
        master_id = master.text("CLUSTER", "MYID")
        wait_until("the nodes meet", lambda: replica.ask("CLUSTER", "REPLICATE", master_id) == ["OK"])
        wait_until("the replica follows", master.replicas_online)
        wait_until("the nodes agree", lambda: all(self._knows_all(each) for each in self.servers))

    def _add_node(self, number: int) -> None:
        node = self.add_server(
            self._network.add_host(f"redis{number}"),
            OFTEN_PINGED,
            "cluster-enabled yes",
            f"cluster-config-file nodes{number}.conf",
            f"cluster-node-timeout {FAILOVER_AFTER_MS}",
            "cluster-require-full-coverage no",
        )
        if number < self.MASTERS:
            slots = range(number * self.SLOTS // self.MASTERS, (number + 1) * self.SLOTS // self.MASTERS)
            node.ask("CLUSTER", "ADDSLOTS", *slots)
            node.ask("CLUSTER", "SET-CONFIG-EPOCH", number + 1)
        for other in self.servers[:-1]:
            node.ask("CLUSTER", "MEET", other.host.address, PORT)

    def _knows_all(self, node: Server) -> bool:
        table = node.ask("CLUSTER", "SLOTS")
        return all(each.address in table for each in self.hosts) and "cluster_state:ok" in node.text("CLUSTER", "INFO")
