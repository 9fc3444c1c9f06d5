"""The sandboxed child process that parses, counts and renders documents.

``python -m parsegate_local.child DESCRIPTOR MEMORY_BYTES MAX_RESIDENT_BYTES SANDBOX FOLDER``

`parsegate_local.process.child_handle` starts it and describes the protocol.
"""

import base64
import gc
import io
import json
import os
import resource
import select
import selectors
import shutil
import signal
import socket
import sys
import tempfile
import threading
from collections.abc import Sequence
from dataclasses import astuple
from pathlib import Path
from typing import Any, BinaryIO, Final

from domain.errors import BadSetting, DocumentRefused, RequestRejected, StoreUnavailable
from domain.job.documents import ParsedPage
from domain.job.page_classes import ClassifiedPages
from domain.system import MemoryGauge, limit_address_space
from parsegate_local.estimates.long_sheets import detect_long_sheet
from parsegate_local.estimates.page_count import count_pages
from parsegate_local.file_types.file_extension import detect_extension
from parsegate_local.file_types.file_kind import file_kind
from parsegate_local.pdf.named_file import discard_copies
from parsegate_local.process.child_handle import (
    LENGTH_PREFIX,
    STOP_SIGNALS,
    Sandbox,
    resource_limit_error,
    send_message,
    send_page,
)
from parsegate_local.process.installation import is_own_module
from parsegate_local.process.steps import HelperFinished, Steps
from parsegate_local.sandbox.confine import confine
from parsegate_local.sandbox.imports import store_bytecode

# Most children only count, and the Office and HTML readers take five times as long to load as everything else.
lazy from parsegate_local.classifier.files.verdict import classify_file
lazy from parsegate_local.classifier.pages import classify_pdf
lazy from parsegate_local.parser import parse_locally
lazy from parsegate_local.previews.page_image import draw_page
lazy from parsegate_local.previews.safe_html import render_markdown
lazy from parsegate_local.text.unstated_encoding import detect_unstated_encoding

NICENESS: Final = 10
"""Lower the child's priority, so that a document that takes minutes does not delay HTTP requests on the same cores."""
ALLOCATIONS_PER_COLLECTION: Final = 50_000
"""A page has an object for each glyph. At the default of 700, looking for cycles takes a fifth of the time."""
MEMORY_CHECK_INTERVAL_S: Final = 0.05
"""Where the system enforces no limit. A decoder can fill about 100 MB in this time."""
KEEP_COPY_S: Final = 0.5
"""How long a copy of a document waits for another task on it."""
_CHUNK_BYTES: Final = 1024 * 1024


def main(arguments: list[str]) -> None:
    """Serve tasks until the parent closes the socket."""
    descriptor, memory_bytes, max_resident_bytes = map(int, arguments[:3])
    sandbox = Sandbox(*json.loads(arguments[3]))
    folder = Path(arguments[4])
    tempfile.tempdir = os.environ["TMPDIR"] = str(folder)
    parent = socket.socket(fileno=descriptor)
    # The parent has blocked these for the start. Ignoring one also discards it if it is pending.
    for ignored in STOP_SIGNALS:
        signal.signal(ignored, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    if sandbox.is_on:
        store_bytecode()
    os.nice(NICENESS)
    gc.set_threshold(ALLOCATIONS_PER_COLLECTION)
    memory = MemoryGauge()
    try:
        missing = confine(folder, list(map(Path, sandbox.private_paths))) if sandbox.is_on else []
        check_interval_s = None if limit_address_space(memory_bytes) else MEMORY_CHECK_INTERVAL_S
        threading.Thread(target=_guard, args=(folder, memory, memory_bytes, check_interval_s), daemon=True).start()
    except BadSetting as error:
        send_message(parent, {"failed": str(error)})
        return
    except Exception as error:  # noqa: BLE001 - the parent raises it
        send_message(parent, {"failed": f"{type(error).__name__}: {error}"})
        return
    # From here on, errors travel over the socket. Tesseract's remarks would only corrupt the parent's log.
    with open(os.devnull, "wb") as nowhere:
        os.dup2(nowhere.fileno(), sys.stderr.fileno())
    send_message(parent, {"missing": missing})
    tasks = selectors.DefaultSelector()
    tasks.register(parent, selectors.EVENT_READ)
    while True:
        if not tasks.select(KEEP_COPY_S):
            discard_copies()
        header, descriptors, *_ = socket.recv_fds(parent, LENGTH_PREFIX.size, 1)
        if len(header) < LENGTH_PREFIX.size:
            _end(folder)
        discard_copies(unless_of=descriptors[0])
        with io.BufferedReader(_DescriptorReader(descriptors[0])) as content:
            body = parent.recv(LENGTH_PREFIX.unpack(header)[0], socket.MSG_WAITALL)
            response = _handle_task(parent, json.loads(body), content)
        send_message(parent, {**response, "retires": memory.resident_bytes() > max_resident_bytes})


def _guard(folder: Path, memory: MemoryGauge, memory_bytes: int, check_interval_s: float | None) -> None:
    """End this process and its programs once the parent is gone, or it has too much memory.

    This works during a parse, because the readers release the GIL.
    """
    while memory.resident_bytes() <= memory_bytes:
        has_parent_ended, _, _ = select.select([sys.stdin], [], [], check_interval_s)
        if has_parent_ended:
            break
    _end(folder)


def _end(folder: Path) -> None:
    """End this process and its programs. A confined child can empty its folder, but not remove it."""
    try:
        shutil.rmtree(folder, ignore_errors=True)
    finally:
        os.killpg(os.getpid(), signal.SIGKILL)


def _handle_task(parent: socket.socket, task: dict[str, Any], content: BinaryIO) -> dict[str, Any]:
    def begin(numbers: Sequence[int]) -> None:
        signal.setitimer(signal.ITIMER_PROF, task["limit_s"])
        send_message(parent, {"step": list(numbers)})

    def ask(*question: Any) -> Any:
        send_message(parent, {"question": question})
        (length,) = LENGTH_PREFIX.unpack(parent.recv(LENGTH_PREFIX.size, socket.MSG_WAITALL))
        return json.loads(parent.recv(length, socket.MSG_WAITALL).decode("utf-8", "surrogatepass"))

    def report(description: str) -> None:
        send_message(parent, {"page_error": description})

    steps = Steps(begin, task.get("suspects", ()), task.get("skipped", ()), ask, task.get("is_helper", False), report)
    # This timer counts the CPU time of all threads. Its signal, SIGPROF, ends the process.
    signal.setitimer(signal.ITIMER_PROF, task["limit_s"])
    try:
        return _run_task(parent, task, content, steps)
    except HelperFinished:
        return {}
    except MemoryError:
        error = resource_limit_error(is_mailbox=task.get("is_mailbox", False))
        return {"refused": [type(error).__name__, str(error), error.reason]}
    except (DocumentRefused, RequestRejected) as error:
        if isinstance(error.__cause__, LookupError | StopIteration | ValueError):  # damage, or a reader's bug
            steps.report_error("the document", error.__cause__)
        return {"refused": [type(error).__name__, str(error), error.reason]}
    except StoreUnavailable as error:
        return {"failed": str(error)}
    except Exception as error:  # noqa: BLE001 - the parent raises it
        return _describe_unexpected(error)
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)


def _describe_unexpected(error: Exception) -> dict[str, Any]:
    if isinstance(error, ImportError) and is_own_module(error.name):
        return {"lacks_module": True}
    return {"mistake": f"{type(error).__name__}: {error}"}


def _run_task(parent: socket.socket, task: dict[str, Any], content: BinaryIO, steps: Steps) -> dict[str, Any]:
    if task["do"] == "count":
        return {"count": astuple(count_pages(content, task["filename"]))}
    if task["do"] == "measure":
        return {"has_long_sheet": detect_long_sheet(content, task["filename"])}
    if task["do"] == "detect":
        return {"extension": detect_extension(content)}
    if task["do"] == "decode":
        return {"is_unstated": detect_unstated_encoding(content, task["filename"])}
    if task["do"] == "draw":
        return {"jpeg": base64.b64encode(draw_page(content, task["page"])).decode()}
    if task["do"] == "render":
        pages, images = json.load(content)
        return {"pages": [render_markdown(text, images, is_literal=is_literal) for text, is_literal in pages]}
    if task["do"] == "classify":
        classified = _classify(task, content, steps)
        _send_pages(parent, classified.pages)
        classes = [astuple(page) for page in classified.classes]
        return {"classes": classes, "file_reason": classified.file_reason, "warnings": classified.warnings}
    parsed = parse_locally(content, task["filename"], steps=steps, **task["options"])
    _send_pages(parent, parsed.pages)
    return {"warnings": parsed.warnings}


def _classify(task: dict[str, Any], content: BinaryIO, steps: Steps) -> ClassifiedPages:
    if file_kind(content, task["filename"]) == "pdf":
        return classify_pdf(content, steps=steps, **task["options"])
    with_text = task["options"]["with_text"]
    return classify_file(
        content, task["filename"], with_text=with_text, charset=task["charset"], encoding=task["encoding"]
    )


def _send_pages(parent: socket.socket, pages: Sequence[ParsedPage]) -> None:
    for page in pages:  # one message for all would take several times their size in both processes
        send_page(parent, astuple(page))


class _DescriptorReader(io.RawIOBase):
    """Read a descriptor without moving its file position, which the parent shares."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor, self._position = descriptor, 0

    def fileno(self) -> int:
        return self._descriptor

    def readable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET, /) -> int:
        start = {os.SEEK_SET: 0, os.SEEK_CUR: self._position, os.SEEK_END: os.fstat(self._descriptor).st_size}[whence]
        self._position = start + offset
        return self._position

    def readinto(self, buffer: Any, /) -> int:
        chunk = os.pread(self._descriptor, min(len(buffer), _CHUNK_BYTES), self._position)
        buffer[: len(chunk)] = chunk
        self._position += len(chunk)
        return len(chunk)

    def close(self) -> None:
        if not self.closed:
            os.close(self._descriptor)
        super().close()


if __name__ == "__main__":
    main(sys.argv[1:])
