"""Runs Dramatiq's command line for `parsegate worker`, with forked worker processes on Linux.

Python's default, a fork server, and its resource tracker are two more processes. Forking is safe here because this is a
new interpreter, and Dramatiq forks before it imports the actors or starts a thread. So import nothing of Parsegate's.
"""

import ctypes
import multiprocessing
import os
import signal
import sys
from typing import Final

from dramatiq import cli

PR_SET_PDEATHSIG: Final = 1
"""See prctl(2)."""


def main() -> int:
    """Run the workers until a signal stops them, and return the exit status."""
    arguments = cli.make_argument_parser().parse_args()  # type: ignore[no-untyped-call]
    sys.argv = sys.orig_argv  # Dramatiq executes this again after SIGHUP.
    if sys.platform == "linux":
        multiprocessing.set_start_method("fork")
        os.register_at_fork(after_in_child=_stop_with_parent)
    return int(cli.main(arguments))  # type: ignore[no-untyped-call]


def _stop_with_parent() -> None:
    """Have this process shut down if its parent is killed.

    It has inherited the reading end of its log's pipe, so it would otherwise hang with its messages once that is full.
    """
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGTERM))


if __name__ == "__main__":
    sys.exit(main())
