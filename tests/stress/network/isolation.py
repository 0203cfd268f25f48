"""Each scenario is the first process of namespaces of its own. The kernel removes all that it made when it ends."""

import os
import subprocess
import sys
import threading
from pathlib import Path

NAMESPACES = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
AS_ANY_USER = ["--user", "--map-root-user"]
RESOLV_CONF = Path("/run/resolv.conf")


class NoNamespaces(Exception):
    """This machine does not allow what the rig needs."""


def environment() -> dict[str, str]:
    """Has none of the user's variables for kunci or for the resolver, but the switch that all tests run with."""
    kept = {name: os.environ[name] for name in ("KUNCI_RESTART_GRACE", "LD_LIBRARY_PATH", "TZ") if name in os.environ}
    return {**kept, "PATH": os.environ.get("PATH", os.defpath) + ":/usr/sbin:/sbin"}


def find_launcher() -> list[str]:
    """Returns the words that start a program in new namespaces. Root can do without a user namespace."""
    probe = "ip link add name probe type bridge && nft add table bridge probe"
    for launcher in (["unshare", *AS_ANY_USER, *NAMESPACES], ["unshare", *NAMESPACES]):
        result = subprocess.run([*launcher, "sh", "-c", probe], env=environment(), capture_output=True, text=True)
        if result.returncode == 0:
            return launcher
    raise NoNamespaces(
        "these tests need the right to make network namespaces, as root or through user namespaces, "
        f"and the programs ip and nft: {result.stderr.strip()}"
    )


def settle_in() -> None:
    """Prepares the new namespaces, and makes them end with the runner."""
    if os.getpid() != 1:
        raise NoNamespaces("a scenario changes mounts and links, so it runs only in namespaces of its own")
    threading.Thread(target=_end_with_runner, daemon=True).start()
    # `ip netns` keeps its names in /run. The new mount also hides the sockets of the machine's resolvers.
    subprocess.run(["mount", "-t", "tmpfs", "rig", "/run"], check=True)
    _cover(Path("/etc/resolv.conf"), RESOLV_CONF, "")
    _cover(Path("/etc/nsswitch.conf"), Path("/run/nsswitch.conf"), "passwd: files\ngroup: files\nhosts: dns\n")


def _end_with_runner() -> None:
    """Standard input is a pipe that only the runner has open. So it ends even if the runner gets SIGKILL."""
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


def _cover(original: Path, cover: Path, text: str) -> None:
    target = original.resolve()
    if target.is_relative_to("/run"):  # the link of systemd-resolved, which now leads nowhere
        target.parent.mkdir(parents=True, exist_ok=True)
        target.touch()
    cover.write_text(text)
    if target.exists():
        subprocess.run(["mount", "--bind", cover, target], check=True)
