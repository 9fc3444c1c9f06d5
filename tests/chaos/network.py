"""Test hosts on one Linux machine, and silent faults between them. Needs root, iproute2 and nftables.

Each host is a network namespace, and they share the file system. Nothing has a link or a route to the machine's own
network. The kernel removes the hosts when their last process ends.
"""

import ctypes
import os
import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Final

from tests.support.system.servers import StartFailed

CLONE_NEWNS: Final = 0x0002_0000
CLONE_NEWNET: Final = 0x4000_0000
SUBNET: Final = "10.77.0"
DRIVER: Final = "driver"
"""The host of this process."""
SWITCH: Final = "switch"
"""The namespace of the bridge and its rules. A rule on the sending host would give the sender an error."""
NAMES: Final = Path("/run/hosts")
"""Mounted over /etc/hosts."""
RULES: Final = """
add table bridge faults
add chain bridge faults cuts { type filter hook forward priority 0; }
"""


class Network:
    """Hosts on one bridge, which find each other by name.

    Creating it moves the calling thread to the host `DRIVER` for good, with the threads and processes that it starts.

    Raises:
        StartFailed: this process may not create namespaces.
    """

    def __init__(self) -> None:
        self.addresses: dict[str, str] = {}
        self._names = {"localhost": "127.0.0.1", os.uname().nodename: "127.0.0.1"}
        self._counts = Counter[str]()
        _leave_the_machine()
        _run("ip", "netns", "add", SWITCH)
        _ip(SWITCH, "link add br0 type bridge", "link set br0 up")
        self._nft(RULES)
        _run("ip", "netns", "attach", DRIVER, str(os.getpid()))
        self._plug_in(DRIVER)

    def add(self, role: str) -> str:
        """Add a host, and return its name, such as `worker-2`."""
        self._counts[role] += 1
        host = f"{role}-{self._counts[role]}"
        _run("ip", "netns", "add", host)
        self._plug_in(host)
        return host

    def point(self, name: str, host: str) -> None:
        """Make a name lead to a host, as a change in DNS does. Open connections stay where they are."""
        self._names[name] = self.addresses[host]
        lines = [f"{address:15} {each}\n" for each, address in self._names.items()]
        # In place and never shorter, so that no reader finds the file empty.
        with NAMES.open("r+") as file:
            file.write("".join(lines))

    @contextmanager
    def on(self, host: str) -> Iterator[None]:
        """Run a block on a host. The processes and connections that it starts stay there."""
        with Path("/proc/thread-self/ns/net").open("rb") as before, Path("/run/netns", host).open("rb") as wanted:
            _enter(wanted)
            try:
                yield
            finally:
                _enter(before)

    def cut(self, host: str, other: str | None = None) -> None:
        """Drop the IP packets between a host and another one, or all others. ARP still answers, as in a cloud."""
        self._nft(f"add counter bridge faults {host}")
        for near, far in (("iifname", "oifname"), ("oifname", "iifname")):
            ends = f'{near} "to-{host}"'
            if other is not None:
                ends += f' {far} "to-{other}"'
            self._nft(f"add rule bridge faults cuts {ends} ether type ip counter name {host} drop")

    def dropped(self, host: str) -> int:
        """How many packets the cut of this host has dropped."""
        counter = self._nft(f"list counter bridge faults {host}")
        return int(re.findall(r"packets (\d+)", counter)[0])

    def _plug_in(self, host: str) -> None:
        address = f"{SUBNET}.{len(self.addresses) + 1}"
        self.addresses[host] = address
        _ip(SWITCH, f"link add to-{host} type veth peer name eth0 netns {host}", f"link set to-{host} master br0 up")
        _ip(host, "link set lo up", f"address add {address}/24 dev eth0", "link set eth0 up")
        self.point(host, host)

    def _nft(self, commands: str) -> str:
        with self.on(SWITCH):
            return _run("nft", "-f", "-", text=commands)


def _leave_the_machine() -> None:
    """Give this thread an empty network, and its own /run and /etc/hosts."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET | CLONE_NEWNS) != 0:
        reason = os.strerror(ctypes.get_errno())
        raise StartFailed(f"cannot create test hosts ({reason}); run as root, in a container with --privileged")
    # This comes first, or the machine would see the mounts below.
    _run("mount", "--make-rprivate", "/")
    _run("mount", "-t", "tmpfs", "-o", "mode=755", "none", "/run")
    NAMES.touch()
    NAMES.chmod(0o644)
    _run("mount", "--bind", str(NAMES), "/etc/hosts")
    os.environ["no_proxy"] = os.environ["NO_PROXY"] = "*"  # the machine's proxy is out of reach


def _enter(namespace: IO[bytes]) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), f"cannot enter {namespace.name}")


def _ip(host: str, *commands: str) -> None:
    _run("ip", "-netns", host, "-batch", "-", text="\n".join(commands))


def _run(*command: str, text: str = "") -> str:
    """Run a command with this input, and return its output. Its errors go to the terminal."""
    return subprocess.run(command, input=f"{text}\n", stdout=subprocess.PIPE, text=True, timeout=60, check=True).stdout
