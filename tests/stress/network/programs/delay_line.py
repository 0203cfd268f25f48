"""Carries frames between two links, each after a delay. Not every kernel has netem for that.

Usage: delay_line.py LINK LINK DELAY JITTER SEED
"""

import heapq
import random
import select
import socket
import sys
import time
from dataclasses import dataclass, field

ETH_P_ALL = 3
SOL_PACKET = 263
PACKET_VNET_HDR = 15
LARGEST_FRAME = 1 << 17


@dataclass(order=True)
class Frame:
    due: float
    content: bytes = field(compare=False)
    way_out: socket.socket = field(compare=False)


def open_link(name: str) -> socket.socket:
    link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0)
    # A veth leaves checksums and segmentation undone. This header passes that on, or the receiver would drop the frame.
    link.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    link.bind((name, ETH_P_ALL))
    return link


def carry(one: socket.socket, other: socket.socket, delay: float, jitter: float, dice: random.Random) -> None:
    under_way: list[Frame] = []
    while True:
        timeout = max(0.0, under_way[0].due - time.monotonic()) if under_way else None
        readable, _, _ = select.select([one, other], [], [], timeout)
        for link in readable:
            due = time.monotonic() + delay + dice.uniform(0, jitter)
            heapq.heappush(under_way, Frame(due, link.recv(LARGEST_FRAME), other if link is one else one))
        while under_way and under_way[0].due <= time.monotonic():
            frame = heapq.heappop(under_way)
            try:
                frame.way_out.send(frame.content)
            except OSError as error:  # the host's end of the link is not up yet
                print(f"a frame is lost: {error}", flush=True)


def main() -> None:
    one, other, delay, jitter, seed = sys.argv[1:]
    links = open_link(one), open_link(other)
    print("ready", flush=True)
    carry(*links, float(delay), float(jitter), random.Random(int(seed)))


main()
