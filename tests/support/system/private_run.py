"""What `scripts/test` and `scripts/demo --distributed` share: a run with private servers that leaves nothing behind.

Standard library only.
"""

import shutil
import signal
import stat
import tempfile
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import FrameType

from tests.support.system.orphan_processes import adopt_orphans, end_children
from tests.support.system.servers import Server, StartFailed

MEMORY, ENOUGH_BYTES = Path("/dev/shm"), 4 * 1024**3
"""A run's files go in shared memory when this much is free, so that fsync touches no disk."""


class Interrupted(SystemExit):
    """A signal came; the exit status is the usual 128 and its number."""


def listen(handler: Callable[[int, FrameType | None], None] | signal.Handlers) -> None:
    """Handle every signal that asks for an end in the same way."""
    for signum in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(signum, handler)


def begin_run(prefix: str) -> Path:
    """Return a new folder for the run, which the caller removes. From now on, a signal raises `Interrupted`."""
    listen(_interrupt)
    adopt_orphans()
    folder = Path(tempfile.mkdtemp(prefix=prefix, dir=_parent_folder()))
    folder.chmod(0o711)  # PostgreSQL's own user passes through
    return folder


def start_together(servers: Sequence[Server]) -> None:
    """Start all servers at the same time.

    Raises:
        StartFailed: one did not start.
    """
    with ThreadPoolExecutor() as pool:
        try:
            for future in [pool.submit(server.start) for server in servers]:
                future.result()
        except StartFailed, Interrupted, OSError:
            for server in servers:
                server.stop()
            raise


def end_run(servers: Sequence[Server]) -> None:
    """Stop the servers and kill every other descendant of this process. Signals are ignored from now on."""
    listen(signal.SIG_IGN)
    for server in servers:
        server.stop()
    end_children()


def _interrupt(signum: int, frame: FrameType | None) -> None:
    """Exit, running every `finally` block. A second Ctrl-C does not cut those short."""
    listen(signal.SIG_IGN)
    raise Interrupted(128 + signum)


def _parent_folder() -> Path:
    """Return a place for temporary files that PostgreSQL's own user can reach."""
    if MEMORY.is_dir() and shutil.disk_usage(MEMORY).free > ENOUGH_BYTES:
        return MEMORY
    usual = Path(tempfile.gettempdir()).resolve()
    if all(folder.stat().st_mode & stat.S_IXOTH for folder in (usual, *usual.parents)):
        return usual
    return Path("/tmp")
