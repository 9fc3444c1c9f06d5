"""Runs a gateway in its own process, to measure its memory: ``python -m tests.support.gateway_process FOLDER``.

It prints its URL and a token, and exits when standard input closes.
"""

import sys
from pathlib import Path

import structlog

from tests.support.database import state_of
from tests.support.gateway_harness import running_gateway


def main() -> None:
    """Serve until standard input ends."""
    folder = Path(sys.argv[1])
    # Nobody reads its standard output to the end.
    structlog.configure(logger_factory=structlog.PrintLoggerFactory(sys.stderr))
    with state_of("sqlite", folder), running_gateway(folder / "store") as gateway:
        print(gateway.url, gateway.token(), flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
