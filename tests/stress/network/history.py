"""What a client has seen. Its log has a line for each record: TIME KIND SECONDS DETAIL."""

import math
import re
from dataclasses import dataclass
from enum import Enum
from pathlib import Path


class Kind(Enum):
    GRANT = "grant"  # SECONDS is how long the call took, and DETAIL the fencing token or 0
    BUSY = "busy"  # a call has found the lock taken, after SECONDS
    ERROR = "error"  # a call has failed, after SECONDS
    END = "end"  # the holder has ended its tenure
    LOST = "lost"  # the tenure has ended by a loss, which was told SECONDS after the lease's end
    RELEASE = "release"  # a guard's destructor has taken SECONDS
    EXIT = "exit"  # the client has ended, SECONDS after it was told to
    EVENT = "event"  # the observer has heard of an error; only for the reader of the log


CALLS = (Kind.GRANT, Kind.BUSY, Kind.ERROR)
FAILED_CALLS = (Kind.BUSY, Kind.ERROR)
_RECORD = re.compile(r"(\d+\.\d+) ([a-z]+) (\S+) ?(.*)")


@dataclass(frozen=True)
class Record:
    at: float
    kind: Kind
    seconds: float
    detail: str


@dataclass(frozen=True)
class Tenure:
    client: str
    key: str
    limit: float  # the most holders that it allows, itself included: 1 for a writer, infinite for a reader
    begin: float
    end: float
    token: int  # 0 without fencing


class History:
    """Follows the log of a running client. Lines that are no records are the program's own messages."""

    def __init__(self, log: Path) -> None:
        self._log = log
        self._bytes_read = 0
        self._records: list[Record] = []

    def records(self, *kinds: Kind, since: float = 0, until: float = math.inf) -> list[Record]:
        self._catch_up()
        return [each for each in self._records if each.kind in kinds and since <= each.at <= until]

    def time_to_grant(self, since: float) -> float:
        """Is infinite if there has been no grant since then."""
        grants = self.records(Kind.GRANT, since=since)
        return grants[0].at - since if grants else math.inf

    def tenures(self, client: str, key: str, limit: float) -> list[Tenure]:
        """Returns those that have ended."""
        records = self.records(Kind.GRANT, Kind.END, Kind.LOST)
        return [
            Tenure(client, key, limit, grant.at, end.at, int(grant.detail))
            for grant, end in zip(records, records[1:])
            if grant.kind is Kind.GRANT and end.kind is not Kind.GRANT
        ]

    def _catch_up(self) -> None:
        with self._log.open("rb") as file:
            file.seek(self._bytes_read)
            whole_lines, newline, _ = file.read().rpartition(b"\n")
        self._bytes_read += len(whole_lines) + len(newline)
        for line in whole_lines.decode(errors="replace").splitlines():
            if match := _RECORD.fullmatch(line):
                at, kind, seconds, detail = match.groups()
                self._records.append(Record(float(at), Kind(kind), float(seconds), detail))
