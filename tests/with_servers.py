"""Run a command with a private RabbitMQ and PostgreSQL, and stop them afterwards. Standard library only.

    python -m tests.with_servers [--debug] COMMAND...           exit with the command's status
    python -m tests.with_servers --missing [--full] [--soak]    print the Debian packages that these tiers lack

The command finds the servers in ``PARSEGATE_TEST_AMQP_URL``, ``PARSEGATE_TEST_MANAGEMENT_URL`` and
``PARSEGATE_TEST_DATABASE_URL``. A server whose variable is already set is not started. The command's temporary files
go beside the servers' files. With ``--debug`` the servers' logs are shown at the end and that folder is kept.
"""

import argparse
import ctypes
import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from types import FrameType

from tests.support.system.private_run import begin_run, end_run, listen, start_together
from tests.support.system.servers import Postgres, RabbitMQ, Server, StartFailed, chromium_binary, tail

TEARDOWN_S = 60.0
BROWSER = "chromium"
OCR_FILES = {
    "tesseract-ocr": "bin/tesseract",
    "tesseract-ocr-eng": "share/tess*/**/eng.traineddata",
    "tesseract-ocr-deu": "share/tess*/**/deu.traineddata",
    "tesseract-ocr-rus": "share/tess*/**/rus.traineddata",
    "tesseract-ocr-chi-sim": "share/tess*/**/chi_sim.traineddata",
}
"""Each package, with one of its files in /usr."""
FONTS = {
    "fonts-dejavu-core": "DejaVuSerif.ttf",
    "fonts-liberation2": "LiberationSans-Regular.ttf",
    "fonts-wqy-microhei": "wqy-microhei.ttc",
}
"""For the typeset sample and the pictures of text: each package, with one of its files."""
TOOLS = {"default": ["curl"], "full": ["nginx", "npm", "pgbouncer", "prometheus", "sqlite3"], "soak": ["wrk"]}
"""By tier: curl runs the reference's example, npm installs amqplib and axe, wrk sends the benchmark's webhooks."""
DRIVERS_LIBRARY, DRIVERS_PACKAGE = "libatomic.so.1", "libatomic1"
"""Playwright's bundled Node.js links to this library, which minimal systems lack."""
KINDS: dict[str, type[Server]] = {"PARSEGATE_TEST_AMQP_URL": RabbitMQ, "PARSEGATE_TEST_DATABASE_URL": Postgres}


def wanted() -> list[type[Server]]:
    """The kinds of server that the environment does not provide."""
    return [kind for variable, kind in KINDS.items() if not os.environ.get(variable)]


def missing(tiers: list[str]) -> list[str]:
    """The Debian packages that these test tiers need and that are not installed."""
    needed = [kind.package for kind in wanted() if not kind.installed()]
    if chromium_binary() is None:
        needed.append(BROWSER)
    if not _has_library(DRIVERS_LIBRARY):
        needed.append(DRIVERS_PACKAGE)
    needed += [package for package, file in OCR_FILES.items() if not any(Path("/usr").glob(file))]
    needed += [package for package, name in FONTS.items() if not any(Path("/usr/share/fonts").rglob(name))]
    path = f"{os.environ.get('PATH', os.defpath)}:/usr/sbin"  # Debian puts servers there, outside a user's PATH.
    return needed + [tool for tier in tiers for tool in TOOLS[tier] if shutil.which(tool, path=path) is None]


def _has_library(name: str) -> bool:
    try:
        ctypes.CDLL(name)
    except OSError:
        return False
    return True


def temporary_files(folder: Path) -> dict[str, str]:
    """The environment that puts temporary files in `folder`, unless it forbids running the scripts that tests write."""
    if os.statvfs(folder).f_flag & getattr(os, "ST_NOEXEC", 0):
        return {}
    return {"TMPDIR": str(folder)}


def say(text: str) -> None:
    """Print progress to stderr, leaving stdout to the command."""
    print(f"scripts/test: {text}", file=sys.stderr, flush=True)


def start(servers: list[Server]) -> None:
    """Start all servers, and say how long it took."""
    begun = time.monotonic()
    say(f"starting {' and '.join(server.name for server in servers)} (about 15 s)")
    start_together(servers)
    say(f"servers ready after {time.monotonic() - begun:.0f} s")


def addresses(servers: list[Server]) -> dict[str, str]:
    """The environment variables that give the command the servers' URLs."""
    environment: dict[str, str] = {}
    for server in servers:
        if isinstance(server, RabbitMQ):
            environment |= {
                "PARSEGATE_TEST_AMQP_URL": server.url,
                "PARSEGATE_TEST_MANAGEMENT_URL": server.management_url,
            }
        else:
            environment |= {"PARSEGATE_TEST_DATABASE_URL": server.url}
    return environment


def run(command: list[str], environment: dict[str, str]) -> int:
    """The command's status. A signal is passed on, and the command has a minute to end what it started."""
    received_signals: list[int] = []
    started: list[subprocess.Popen[bytes]] = []

    def forward(signum: int, frame: FrameType | None) -> None:
        received_signals.append(signum)
        if signum == signal.SIGINT and sys.stdin.isatty():
            return  # Ctrl-C went to every process at the terminal, the command included
        for process in started:
            process.send_signal(signal.SIGTERM)

    # Before the command runs: it may be asked to end at once, or ask for that itself.
    listen(forward)
    process = subprocess.Popen(command, env=os.environ | environment)
    started.append(process)
    if received_signals:
        process.send_signal(signal.SIGTERM)
    patience_s = TEARDOWN_S
    while process.poll() is None and patience_s > 0:
        with suppress(subprocess.TimeoutExpired):
            process.wait(timeout=1)
        patience_s -= 1 if received_signals else 0
    process.kill()
    status = process.wait()
    if received_signals:
        return 128 + received_signals[0]
    return status if status >= 0 else 128 - status


def main(arguments: list[str]) -> int:
    """The command's status, or 1 when a server did not start."""
    parser = argparse.ArgumentParser(prog="tests.with_servers", description="Run a command with private servers.")
    parser.add_argument("--missing", action="store_true", help="print the Debian packages that are needed")
    for tier in ("full", "soak"):
        parser.add_argument(f"--{tier}", dest="tiers", action="append_const", const=tier, help="with --missing")
    parser.add_argument("--debug", action="store_true", help="show the servers' logs, keep their folder")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args(arguments)
    if options.missing:
        print(*missing(["default", *(options.tiers or [])]))
        return 0
    folder = begin_run("parsegate-test-")
    servers = [kind(folder / kind.name.lower()) for kind in wanted()]
    keep = options.debug
    try:
        if servers:
            start(servers)
        return run(options.command, addresses(servers) | temporary_files(folder))
    except (StartFailed, OSError) as failure:
        keep = True
        say(str(failure))
        return 1
    finally:
        end_run(servers)
        if options.debug:
            show_logs(servers)
        if keep:
            say(f"logs are in {folder}")
        else:
            shutil.rmtree(folder, ignore_errors=True)


def show_logs(servers: list[Server]) -> None:
    """Print the end of each server's logs."""
    for server in servers:
        for log in server.logs:
            say(f"--- {log}\n{tail(log, 200)}")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
