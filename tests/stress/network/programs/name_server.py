"""A name server. The file NAME in the working directory has the addresses of NAME. Usage: name_server.py ADDRESS"""

import ipaddress
import socket
import struct
import sys
from pathlib import Path

HEADER = struct.Struct(">6H")  # the query's number, flags, and the sizes of the four sections
QUESTION_END = struct.Struct(">HH")  # type and class
RECORD = struct.Struct(">HHHIH")  # name, type, class, time to live, and the size of the address
TYPE_OF_VERSION = {4: 1, 6: 28}  # A and AAAA
NAME_OF_QUESTION = 0xC000 + HEADER.size
FOUND, NO_SUCH_NAME = 0x8580, 0x8583


def read_name(query: bytes) -> tuple[str, int]:
    """Returns the name in the question, and the position behind it."""
    labels = []
    at = HEADER.size
    while size := query[at]:
        labels.append(query[at + 1:at + 1 + size].decode())
        at += 1 + size
    return ".".join(labels), at + 1


def answer(query: bytes) -> bytes:
    name, behind_name = read_name(query)
    wanted_type, wanted_class = QUESTION_END.unpack_from(query, behind_name)
    is_known = Path(name) in Path().glob("*.test")
    addresses = map(ipaddress.ip_address, Path(name).read_text().split() if is_known else [])
    records = [
        RECORD.pack(NAME_OF_QUESTION, wanted_type, wanted_class, 0, len(each.packed)) + each.packed
        for each in addresses
        if TYPE_OF_VERSION[each.version] == wanted_type
    ]
    header = HEADER.pack(HEADER.unpack_from(query)[0], FOUND if is_known else NO_SUCH_NAME, 1, len(records), 0, 0)
    return header + query[HEADER.size:behind_name + QUESTION_END.size] + b"".join(records)


def serve(address: str) -> None:
    server = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((address, 53))
    print("ready", flush=True)
    while True:
        query, sender = server.recvfrom(512)
        server.sendto(answer(query), sender)


serve(sys.argv[1])
