"""How long `parsegate parse` takes for a large mailbox, and how much memory each process needs.

The command runs with its own server, and then with `parsegate up`. Each run quotes, stores and parses the file, and
writes its result. The memory is the kernel's high-water mark (`VmHWM`), which is read until the command ends.
"""

import random
import re
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, suppress
from email.message import EmailMessage
from functools import partial
from pathlib import Path
from typing import Final

from bench.kit import Spread, Table, cpu_s, interleaved, is_full
from bench.memory import MB, status_mb, up_settings
from llamaparse.simulator import SimulatorSettings, serve
from tests.support.system.processes import Program

MAILBOX_MB: Final = 300
QUICK_MB: Final = 3
MAX_PROCESS_MB: Final = 300
SAMPLE_INTERVAL_S: Final = 0.05
LARGEST_ATTACHMENT_SHARE: Final = 25 / MAILBOX_MB
"""Gmail allows 25 MB. The parser's memory depends on the largest message."""
MESSAGES_PER_ATTACHMENT: Final = 4
MAX_ATTACHMENT_BYTES: Final = 500_000
SENTENCE: Final = "The fee for locker {} rises in March, and the keys are handed out at the gate in Köln from seven."
COLUMNS: Final = {
    "took_s": "seconds",
    "cpu_s": "CPU seconds",
    "command_mb": "command, MB",
    "server_mb": "server, MB",
    "child_mb": "largest child, MB",
}


def run(folder: Path, rounds: int, seconds: float, say: Callable[[str], None]) -> Table:
    """Measure both ways in new processes, once per round."""
    mailbox = folder / "all.mbox"
    messages = write_mailbox(mailbox, (MAILBOX_MB if is_full(seconds) else QUICK_MB) * MB)
    say(f"{messages:,} messages in {mailbox.stat().st_size / MB:.0f} MB")
    cases = {
        "its own server": partial(measure, mailbox, messages, with_up=False),
        "`parsegate up`": partial(measure, mailbox, messages, with_up=True),
    }
    found = interleaved(rounds, cases, say)
    rows = []
    peak_mb = 0.0
    for name, figures in found.items():
        rows.append((name, *(Spread.of(figures[key]).shown() if key in figures else "" for key in COLUMNS)))
        peak_mb = max(peak_mb, *figures["command_mb"], *figures["child_mb"], *figures.get("server_mb", ()))
    return Table(
        name="mailbox",
        columns=("`parse` with", *COLUMNS.values()),
        rows=rows,
        data=found,
        targets=[(f"each process stays under {MAX_PROCESS_MB} MB", peak_mb < MAX_PROCESS_MB)],
    )


def write_mailbox(path: Path, size: int) -> int:
    """Write HTML mail of at least `size` bytes, most of which are attachments. Return the number of messages."""
    lots = random.Random(0)
    largest = lots.randbytes(int(size * LARGEST_ATTACHMENT_SHARE))
    count = 0
    with path.open("wb") as mailbox:
        while mailbox.tell() + len(largest) * 4 / 3 < size:  # Base64 adds a third.
            count += 1
            attachment_bytes = 0 if count % MESSAGES_PER_ATTACHMENT else lots.randrange(MAX_ATTACHMENT_BYTES)
            mailbox.write(_message(count, lots.randbytes(attachment_bytes)))
        mailbox.write(_message(count + 1, largest))  # Last, when the text of all others is in memory.
    return count + 1


def _message(number: int, attachment: bytes) -> bytes:
    # With one emoji, Python takes four bytes for each character of the whole result.
    paragraphs = [*(SENTENCE.format(number + index) for index in range(20)), "Regards \N{KEY}"]
    rows = "".join(f'<div style="margin:4px"><span>{text}</span></div>' for text in paragraphs)
    message = EmailMessage()
    message["From"] = "depot@example.org"
    message["To"] = "office@example.org"
    message["Subject"] = f"Notice {number}"
    message.set_content("\n\n".join(paragraphs))
    message.add_alternative(f"<html><body>{rows}</body></html>", subtype="html")
    if attachment:
        message.add_attachment(attachment, maintype="application", subtype="pdf", filename=f"{number}.pdf")
    return b"From %d@xxx Mon Mar 02 08:00:00 +0000 2026\n%s\n" % (number, bytes(message))


def measure(mailbox: Path, messages: int, *, with_up: bool) -> Mapping[str, float]:
    """Parse the mailbox, and check that the result has every message."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=mailbox.parent)))
        simulator = stack.enter_context(serve(SimulatorSettings()))
        start = partial(Program, folder=folder, environment=up_settings(str(folder / "data"), simulator.base_url))
        pids = {}
        if with_up:
            up = stack.enter_context(start("up", "--port", "0"))
            up.ready_url()
            pids["server_mb"] = up.process.pid
        command = stack.enter_context(start("parse", str(mailbox), "-o", "out"))
        pids["command_mb"] = command.process.pid
        figures = _watch(command, pids)
        assert command.process.returncode == 0, command.output
        assert len(re.findall(rb"Notice \d+", (folder / "out/all.md").read_bytes())) == messages
    return figures


def _watch(command: Program, pids: Mapping[str, int]) -> dict[str, float]:
    """Return the time until the command ends, and the peak memory of each named process and of their children."""
    peaks = dict.fromkeys([*pids, "child_mb", "cpu_s"], 0.0)
    began = time.monotonic()
    while command.process.poll() is None:
        peaks["cpu_s"] = max(peaks["cpu_s"], sum(map(cpu_s, pids.values())))
        for name, pid in pids.items():
            with suppress(OSError, AssertionError):  # A process or a thread has just ended.
                peaks[name] = status_mb(pid, "VmHWM")
                for child in _children(pid):
                    peaks["child_mb"] = max(peaks["child_mb"], status_mb(child, "VmHWM"))
        time.sleep(SAMPLE_INTERVAL_S)
    return {"took_s": time.monotonic() - began, **peaks}


def _children(pid: int) -> Iterator[int]:
    for children in Path(f"/proc/{pid}/task").glob("*/children"):
        yield from map(int, children.read_text().split())
