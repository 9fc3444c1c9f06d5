"""A child process that writes one response, and returns its memory to the system when it ends.

It gets the work as a pickle on standard input, and pickles an expected error to standard output. It runs only
Parsegate's own code on a stored result, so unlike the local parser's child, it is trusted.
"""

import asyncio
import pickle
import subprocess
import sys
from collections.abc import Callable, Iterable
from typing import IO

from domain.errors import ParsegateError, StoreUnavailable
from gateway.http.problems import Problem
from models.storage.errors import store_errors
from models.storage.store import Store

Pieces = Callable[[Store], Iterable[bytes]]
"""Yields a response's body. It must be picklable, and must not use the database."""


def write_pieces(pieces: Pieces, store: Store, file: IO[bytes]) -> None:
    """Write a body in this process."""
    with store_errors("written", is_local=True):
        for piece in pieces(store):
            file.write(piece)
        file.flush()


async def write_in_child(pieces: Pieces, store: Store, file: IO[bytes]) -> None:
    """Run `write_pieces` in a new process, which a cancellation ends.

    Raises:
        ParsegateError, Problem: from `pieces`.
        StoreUnavailable: the child could not be started, or was killed.
    """
    work = pickle.dumps((pieces, store))
    command = [sys.executable, "-P", "-m", __name__, str(file.fileno())]
    try:
        # In a group of its own, it does not get the terminal's Ctrl-C.
        child = subprocess.Popen(  # noqa: S603 - this program itself; starting it takes a millisecond
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, pass_fds=[file.fileno()], process_group=0
        )
    except OSError as error:
        raise StoreUnavailable(f"cannot start a process for a large result: {error.strerror or error}") from error
    try:
        # Shielded, so that the thread always runs, and collects a child that was killed.
        reply, _ = await asyncio.shield(asyncio.get_running_loop().run_in_executor(None, child.communicate, work))
    finally:
        child.kill()
    if child.returncode < 0:
        raise StoreUnavailable(
            f"The process for a large result was ended by signal {-child.returncode}. Memory may have run out."
        )
    if child.returncode:
        raise RuntimeError("The process for a large result failed. Its traceback is on standard error.")
    if reply:
        raise pickle.loads(reply)  # noqa: S301 - from our own child


def _main() -> None:
    replies = sys.stdout.buffer
    sys.stdout = sys.stderr  # Log lines must not get into the reply.
    pieces, store = pickle.load(sys.stdin.buffer)  # noqa: S301 - from our own parent
    try:
        with store_errors("written", is_local=True), open(int(sys.argv[1]), "wb") as file:
            write_pieces(pieces, store, file)
    except (ParsegateError, Problem) as error:
        pickle.dump(error, replies)
        replies.flush()


if __name__ == "__main__":
    _main()
