"""The parent's side of one child process: starts it, sends it tasks and watches it.

Over a Unix socket, the parent sends the document's file descriptor and a JSON task, and the child replies with JSON.
Each message has a four-byte length prefix. Before its reply, a parsing child announces each step with the numbers of
its pages, and sends each parsed page and page error. Its standard input is a pipe that closes however the parent ends.
The child then exits, with any program that it has started.
A child that shares a long PDF also asks questions, each of which the parent answers; see `sharing`.
"""

import json
import math
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, Final, NamedTuple

from domain.errors import DocumentRefused, ParserUnavailable
from domain.system import group_usage
from parsegate_local.file_types.file_kind import HEAD_BYTES, MAX_TEXT_BYTES, SPLIT_ADVICE, may_be_text
from parsegate_local.file_types.size_limit import LARGE_MAILBOX_ADVICE
from parsegate_local.process import installation
from parsegate_local.process.steps import log_page_error

LENGTH_PREFIX: Final = struct.Struct(">I")
START_TIMEOUT_S: Final = 60.0
STOP_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM)
"""Only the parent handles these, even if they go to every process of a service. A child exits when its parent does."""
MAX_RESPONSE_BYTES: Final = 16 * 1024 * 1024
"""Enough for thousands of pages. Storing and serving a result keeps several copies of it in memory."""
RESPONSE_BYTES_PER_PAGE: Final = 48 * 1024
"""What each page of a PDF or an image adds to that limit, up to `MAX_PAGED_RESPONSE_BYTES`."""
MAX_PAGED_RESPONSE_BYTES: Final = 256 * 1024 * 1024
RESPONSE_BYTES_PER_TEXT_BYTE: Final = 7
"""What each byte of a text file adds. A Thai letter takes one in the file, and three each in the text and Markdown."""

_POLL_S: Final = 1.0
_UNCAUGHT_EXCEPTION: Final = 1
"""Python's exit status."""
_CHUNK_BYTES: Final = 1024 * 1024
_PIECE_CHARACTERS: Final = 1024 * 1024
_INHERITED_VARIABLES: Final = (
    "PATH",
    "HOME",
    "LANG",
    "LC_ALL",
    "LC_CTYPE",
    "LD_LIBRARY_PATH",
    "PYTHONPATH",
    "TESSDATA_PREFIX",
)
"""A child reads untrusted files, so it must not inherit keys or passwords."""
_SINGLE_THREADED: Final = {"TOKIO_WORKER_THREADS": "1", "OMP_THREAD_LIMIT": "1", "MALLOC_ARENA_MAX": "1"}
"""With a thread and a heap for each core, liteparse would exhaust a child's address space on a large machine."""
_SMALL_RESERVE: Final = {"MIMALLOC_ARENA_RESERVE": "64MiB"}
"""Otherwise liteparse keeps a gigabyte of a child's address space, and a large picture no longer fits beside it."""
_REUSED_MEMORY: Final = {
    "MALLOC_MMAP_THRESHOLD_": str(16 * 1024 * 1024),
    "MALLOC_TRIM_THRESHOLD_": str(32 * 1024 * 1024),
}
"""Otherwise glibc returns the pictures of each page to the system, and the next page takes a thousand page faults."""


class Sandbox(NamedTuple):
    """Whether a child confines itself, and the paths that it must then not read, wherever they are."""

    is_on: bool
    private_paths: Sequence[str]


class ChildDied(Exception):
    """A child exited without responding, or was stuck.

    Args:
        pages: those of the step that it had begun.
        timed_out: it exceeded its time limit, so another child would too.
    """

    def __init__(self, pages: Sequence[int] = (), *, timed_out: bool = False) -> None:
        self.pages, self.timed_out = set(pages), timed_out


class Child:
    """The parent's handle on a child process.

    Attributes:
        missing: the parts of its confinement that the system lacks, in words.

    Raises:
        ParserUnavailable: the child did not start.
        RestartNeeded: the installed files are no longer those of this process.
    """

    def __init__(self, memory_bytes: int, max_resident_bytes: int, stall_s: float, sandbox: Sandbox) -> None:
        self._memory_bytes = memory_bytes
        self._stall_s = stall_s
        self.is_usable = True
        self.has_parsed = False
        installation.check_version()
        try:
            with ExitStack() as held:
                self._start([str(memory_bytes), str(max_resident_bytes), json.dumps(sandbox)], held)
                self.missing = self._wait_until_ready()
                self._held = held.pop_all()
        except OSError as error:
            raise ParserUnavailable(f"cannot start a local parser: {error}") from error

    def _start(self, arguments: list[str], held: ExitStack) -> None:
        self._folder = tempfile.mkdtemp(prefix="parsegate-parser-")
        held.callback(shutil.rmtree, self._folder, ignore_errors=True)
        self._socket, child_socket = socket.socketpair()
        held.enter_context(self._socket)
        arguments = [str(child_socket.fileno()), *arguments, self._folder]
        command = [sys.executable, "-P", "-m", "parsegate_local.child", *arguments]
        with child_socket, _stop_signals_blocked():
            self._process = subprocess.Popen(  # noqa: S603 - this program itself
                command,
                pass_fds=[child_socket.fileno()],
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                env=_environment(),
                process_group=0,
            )
        held.enter_context(self._process)
        held.callback(self.kill)

    def _wait_until_ready(self) -> list[str]:
        deadline = time.monotonic() + START_TIMEOUT_S
        try:
            greeting = self._receive(MAX_RESPONSE_BYTES, self._watch(deadline))
        except ChildDied:
            self.kill()
            if self._process.returncode == _UNCAUGHT_EXCEPTION:
                installation.check_imports(_environment(), START_TIMEOUT_S)
            is_late = time.monotonic() >= deadline
            greeting = {"failed": "it timed out" if is_late else f"it exited with status {self._process.returncode}"}
        if "failed" in greeting:
            raise ParserUnavailable(f"cannot start a local parser: {greeting['failed']}")
        return list(greeting.get("missing", ()))

    @property
    def is_alive(self) -> bool:
        """Whether it can take a task. A cleaner of old temporary files may have removed its folder."""
        return self._process.poll() is None and os.path.isdir(self._folder)

    def request(
        self,
        task: dict[str, Any],
        descriptor: int,
        deadline: float = math.inf,
        on_wait: Callable[[], None] = lambda: None,
        answer: Callable[[list[Any]], Any] = lambda question: None,
    ) -> dict[str, Any]:
        """Send a task and return the response.

        Args:
            deadline: a `time.monotonic` value.
            answer: returns the answer to a question of the child.

        Raises:
            DocumentRefused: the response is too large.
            ChildDied: the child exited, was stuck or missed the deadline.
            RestartNeeded: the installed files are no longer those of this process.
        """
        self.is_usable = False
        installation.check_version()
        try:
            response = self._exchange(task, descriptor, self._watch(deadline, on_wait), answer)
        finally:
            installation.check_version()  # A child loads its readers when a task first needs them.
        if "lacks_module" in response:
            installation.refuse()
        self.is_usable = not response.get("retires")
        return response

    def _exchange(
        self, task: dict[str, Any], descriptor: int, watch: _Watch, answer: Callable[[list[Any]], Any]
    ) -> dict[str, Any]:
        body = json.dumps(task).encode()
        step: list[int] = []
        announced: set[int] = set()
        pages: list[list[Any]] = []
        long_texts: dict[int, str] = {}
        text_allowance = _text_allowance(descriptor) if task["do"] == "parse" else 0
        try:
            self._socket.settimeout(self._stall_s)
            socket.send_fds(self._socket, [LENGTH_PREFIX.pack(len(body))], [descriptor])
            self._socket.sendall(body)
            while True:
                max_bytes = _max_response_bytes(len(announced)) + text_allowance
                response = self._receive(max_bytes - watch.received_bytes, watch)
                if "piece" in response:
                    _append(long_texts, response["field"], response["piece"])
                elif "page" in response:
                    pages.append([long_texts.pop(index, field) for index, field in enumerate(response["page"])])
                elif "step" in response:
                    announced.update(step := response["step"])
                elif "page_error" in response:
                    log_page_error(response["page_error"])
                elif "question" in response:
                    reply = answer(response["question"])
                    self._socket.settimeout(self._stall_s)
                    send_message(self._socket, reply)
                else:
                    break
        except (OSError, ChildDied) as error:
            self.kill()
            timed_out = time.monotonic() >= watch.deadline or self._process.returncode == -signal.SIGPROF
            raise ChildDied(step, timed_out=timed_out) from error
        return {"pages": pages, **response}

    def kill(self) -> None:
        """End the child, and any program that it has started."""
        if self._process.returncode is None:  # Afterwards, another process may have its id.
            with suppress(ProcessLookupError, PermissionError):  # macOS refuses if all of them have ended.
                os.killpg(self._process.pid, signal.SIGKILL)
        self._process.wait()

    def close(self) -> None:
        self._held.close()

    def _watch(self, deadline: float, on_wait: Callable[[], None] = lambda: None) -> _Watch:
        return _Watch(self._process.pid, self._memory_bytes, self._stall_s, deadline, on_wait)

    def _receive(self, max_bytes: int, watch: _Watch) -> dict[str, Any]:
        (length,) = LENGTH_PREFIX.unpack(self._read(LENGTH_PREFIX.size, watch))
        if length > max_bytes:
            raise resource_limit_error()
        watch.received_bytes += length
        response: dict[str, Any] = json.loads(self._read(length, watch).decode("utf-8", "surrogatepass"))
        return response

    def _read(self, size: int, watch: _Watch) -> bytearray:
        buffer = bytearray()
        while len(buffer) < size:
            self._socket.settimeout(watch.check())
            with suppress(TimeoutError):
                chunk = self._socket.recv(min(size - len(buffer), _CHUNK_BYTES))
                if not chunk:
                    raise ChildDied
                buffer += chunk
        return buffer


def _environment() -> dict[str, str]:
    inherited = {name: os.environ[name] for name in _INHERITED_VARIABLES if name in os.environ}
    return inherited | _SINGLE_THREADED | _SMALL_RESERVE | _REUSED_MEMORY


@contextmanager
def _stop_signals_blocked() -> Iterator[None]:
    """Block `STOP_SIGNALS` in this thread. A child inherits that, so it survives them until it can ignore them."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


class _Watch:
    """Watches a working child for what its own limits may miss: a deadline, a hang, or too much memory."""

    def __init__(
        self, pid: int, memory_bytes: int, stall_s: float, deadline: float, on_wait: Callable[[], None]
    ) -> None:
        self._pid = pid
        self._memory_bytes = memory_bytes
        self._stall_s = stall_s
        self.deadline = deadline
        self._on_wait = on_wait
        self._look_at, self._idle_s = time.monotonic() + _POLL_S, 0.0
        self._progress: list[object] = []
        self.received_bytes = 0

    def check(self) -> float:
        """Return the seconds until the next check. Raise `ChildDied` if the child should be stopped."""
        now = time.monotonic()
        if now >= self._look_at:
            usage = group_usage(self._pid)
            if any(process.resident_bytes > self._memory_bytes for process in usage):
                raise ChildDied
            # Idle time is counted in looks, so a pause of the whole machine is not held against the child.
            progress = [self.received_bytes, *(process.cpu for process in usage)]
            self._idle_s = self._idle_s + _POLL_S if progress == self._progress else 0.0
            self._progress = progress
            self._look_at = now + _POLL_S
            self._on_wait()
        if now >= self.deadline or self._idle_s >= self._stall_s:
            raise ChildDied
        return min(self._look_at, self.deadline) - now


def _append(texts: dict[int, str], index: int, piece: str) -> None:
    """CPython extends a string in place if one local name holds it. A final `join` would copy it all in one step."""
    text = texts.pop(index, "")
    text += piece
    texts[index] = text


def _max_response_bytes(pages: int) -> int:
    return min(MAX_RESPONSE_BYTES + pages * RESPONSE_BYTES_PER_PAGE, MAX_PAGED_RESPONSE_BYTES)


def _text_allowance(descriptor: int) -> int:
    """Return the bytes that a file adds to the limit on the response. A compressed format adds none."""
    if not may_be_text(os.pread(descriptor, HEAD_BYTES, 0)):
        return 0
    return min(os.fstat(descriptor).st_size, MAX_TEXT_BYTES) * RESPONSE_BYTES_PER_TEXT_BYTE


def resource_limit_error(*, is_mailbox: bool = False) -> DocumentRefused:
    """Return the error for a document that exceeded the memory or time limit."""
    advice = LARGE_MAILBOX_ADVICE if is_mailbox else SPLIT_ADVICE
    return DocumentRefused(
        f"Reading the document exceeded the memory or time limit. {advice}", reason="DOCUMENT_TOO_LARGE"
    )


def send_message(peer: socket.socket, message: Any) -> None:
    """Send a JSON value with its length."""
    body = json.dumps(message, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "surrogatepass")
    peer.sendall(LENGTH_PREFIX.pack(len(body)))
    peer.sendall(body)


def send_page(peer: socket.socket, page: Sequence[Any]) -> None:
    """Send a page's fields, each long text ahead of it in pieces.

    A text file is one page. As one message, it would take several times its size, and stall the parent's other threads.
    """
    fields = list(page)
    for index, field in enumerate(page):
        if isinstance(field, str) and len(field) > _PIECE_CHARACTERS:
            for start in range(0, len(field), _PIECE_CHARACTERS):
                send_message(peer, {"piece": field[start : start + _PIECE_CHARACTERS], "field": index})
            fields[index] = ""
    send_message(peer, {"page": fields})
