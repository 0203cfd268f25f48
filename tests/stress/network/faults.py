"""Packets are dropped on the bridge. So their sender learns nothing, and its kernel goes on repeating them."""

import random
import re
from collections.abc import Iterable, Sequence

from clock import now
from hosts import Host, Network, execute

# A match is an expression of nftables that chooses packets.
SYN = "tcp flags & (syn | ack) == syn"
DNS_QUERY = "udp dport 53"
WITH_PAYLOAD = "meta length > 120"  # more than any packet that only opens, acknowledges or closes


def _set_of(items: Iterable[object]) -> str:
    return "{ " + ", ".join(map(str, items)) + " }"


def sent_by(*hosts: Host) -> str:
    return f"{hosts[0].family.protocol} saddr {_set_of(each.address for each in hosts)}"


def sent_to(*hosts: Host) -> str:
    return f"{hosts[0].family.protocol} daddr {_set_of(each.address for each in hosts)}"


def one_way(senders: Sequence[Host], receivers: Sequence[Host]) -> str:
    return f"{sent_by(*senders)} {sent_to(*receivers)}"


def both_ways(one_side: Sequence[Host], other_side: Sequence[Host]) -> list[str]:
    return [one_way(one_side, other_side), one_way(other_side, one_side)]


def connections(host: Host, ports: Sequence[int]) -> list[str]:
    """Matches both directions of the host's connections from these ports."""
    if not ports:
        return []
    return [f"{sent_by(host)} tcp sport {_set_of(ports)}", f"{sent_to(host)} tcp dport {_set_of(ports)}"]


def first(match: str) -> str:
    return f"{match} numgen inc mod {2**31} == 0"


def share_of(match: str, percent: int, dice: random.Random) -> str:
    """Chooses the packets by their numbers, because the kernel's own dice take no seed."""
    period = 1000
    chosen = sorted(dice.sample(range(period), period * percent // 100))
    return f"{match} numgen inc mod {period} {_set_of(chosen)}"


class Faults:
    """Each change replaces the faults before it in one step, and returns the time just after that.

    A client can be quicker than that time is read. So await what happens only once since an earlier time.
    """

    def __init__(self, network: Network) -> None:
        self._network = network

    def drop(self, *matches: str) -> float:
        rules = "".join(f"{each} counter drop\n" for each in matches)
        chain = f"chain passing {{\ntype filter hook forward priority 0\n{rules}}}"
        execute("nft", "--file", "-", stdin=f"flush ruleset\ntable bridge faults {{\n{chain}\n}}\n")
        changed = now()
        with open("faults.log", "a") as log:
            print(f"{changed:.4f} drop: {'; '.join(matches) or 'nothing'}", file=log)
        return changed

    def cut_off(self, *side: Host) -> float:
        """These hosts reach only each other."""
        return self.drop(*both_ways(side, [each for each in self._network.hosts if each not in side]))

    def heal(self) -> float:
        return self.drop()

    def dropped_packets(self) -> list[int]:
        """Returns a number for each match of the last change."""
        return [int(each) for each in re.findall(r"counter packets (\d+)", execute("nft", "list", "ruleset"))]
