"""Runs `scripts/demo --distributed` for a test, and finds what it started."""

import sys
from contextlib import suppress
from pathlib import Path

from tests.support.system.processes import Program
from tests.support.system.servers import ROOT
from tests.support.waiting import until

TIMEOUT_S = 240.0


def start_demo(folder: Path, *options: str, **environment: str) -> Program:
    """Start the script. `PYTHON` keeps it from replacing the .venv that the tests run in."""
    environment["PYTHON"] = sys.executable
    script = str(ROOT / "scripts" / "demo")
    return Program("--distributed", *options, folder=folder, environment=environment, executable=script)


def folder_of(demo: Program) -> Path:
    """Wait for the demo's first process, and return the folder that has all its data."""

    def find() -> Path | None:
        for process, working_folder in _working_folders().items():
            if working_folder.name == "logs" and _parent_of(process) == demo.process.pid:
                return working_folder.parent
        return None

    return until(find, TIMEOUT_S, what="the demo started a process")


def processes_in(folder: Path) -> dict[int, list[str]]:
    """Return the command of each process that works in a folder, even if the folder was deleted."""
    commands = {}
    for process, working_folder in _working_folders().items():
        if str(working_folder).startswith(str(folder)):
            with suppress(OSError):
                commands[process] = Path(f"/proc/{process}/cmdline").read_text().split("\0")
    return commands


def listening_addresses(folder: Path) -> set[str]:
    """Return the addresses on which the processes in a folder listen, in the hexadecimal form of /proc/net/tcp."""
    sockets = set()
    for process in processes_in(folder):
        for descriptor in Path(f"/proc/{process}").glob("fd/*"):
            with suppress(OSError):
                sockets.add(str(descriptor.readlink()))
    addresses = set()
    for table in Path("/proc/net").glob("tcp*"):
        for row in table.read_text().splitlines()[1:]:
            _, local, _, state, _, _, _, _, _, inode, *_ = row.split()
            if state == "0A" and f"socket:[{inode}]" in sockets:
                addresses.add(local.partition(":")[0])
    return addresses


def _working_folders() -> dict[int, Path]:
    folders = {}
    for link in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            folders[int(link.name)] = (link / "cwd").readlink()
    return folders


def _parent_of(process: int) -> int | None:
    with suppress(OSError):
        return int(Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[1])
    return None
