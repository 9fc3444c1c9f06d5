"""A pool of child processes that parse, count and render documents under memory and time limits.

PDFium and the other readers are not safe against hostile files: 2 KB can demand gigabytes or hours. A child process
contains the damage. Children are reused, so a small document does not pay for a process start.

Over a Unix socket, the parent sends the document's file descriptor and a JSON task, and the child replies with JSON.
Each message has a four-byte length prefix. A child exits as soon as the socket closes, however its parent ended.
"""

from __future__ import annotations

import base64
import io
import json
import math
import os
import shutil
import socket
import struct
import subprocess
import sys
import threading
import time
import weakref
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from tempfile import TemporaryFile
from typing import IO, Any, BinaryIO, Final

from domain.errors import DocumentRefused, OrderRefused, ParsegateError, StoreUnavailable, Waiting
from domain.job.documents import PageCount, ParsedDocument, ParsedPage
from llamaparse.estimates.upper_bounds import estimate_unreadable

LENGTH_PREFIX: Final = struct.Struct(">I")
MAX_CHILDREN: Final = 2
MAX_RENDERERS: Final = 4
"""The size of the dashboard's separate pool."""
MEMORY_BYTES: Final = 1536 * 1024 * 1024
"""The address space limit of each child."""
MAX_RESIDENT_BYTES: Final = 400 * 1024 * 1024
"""A child that grows beyond this is replaced, so that one document's memory is not retained forever."""
PARSE_TIMEOUT_S: Final = 45.0
COUNT_TIMEOUT_S: Final = 20.0
RENDER_TIMEOUT_S: Final = 10.0
ACQUIRE_TIMEOUT_S: Final = 5.0
"""How long a thread waits for a free child."""
START_TIMEOUT_S: Final = 60.0
MAX_TRIES: Final = 2
"""A child can die for reasons unrelated to its document, such as the OOM killer, so a second child retries."""
MAX_RESPONSE_BYTES: Final = 16 * 1024 * 1024
"""Enough for thousands of pages. Storing and serving a result keeps several copies of it in memory."""

_CHUNK_BYTES: Final = 1024 * 1024
_INHERITED_VARIABLES: Final = ("PATH", "HOME", "LANG", "LC_ALL", "LC_CTYPE", "TMPDIR", "LD_LIBRARY_PATH", "PYTHONPATH")
"""A child reads untrusted files, so it must not inherit keys or passwords."""
_REFUSALS: Final = {"DocumentRefused": DocumentRefused, "OrderRefused": OrderRefused}


class ParserInternalError(Exception):
    """The local parser raised an unexpected exception."""


class _ChildDied(Exception):
    """A child exited without responding."""


class ParserPool:
    """Parses and counts in child processes that start on demand. Thread-safe.

    Create the pool after any fork, and close it after use.

    Args:
        memory_bytes: the address space limit of each child.
        max_resident_bytes: the memory that a child may retain between documents.
        parse_s, count_s: the time limit per document, from when it gets a child.
        wait_s: how long to wait for a free child.
    """

    def __init__(
        self,
        *,
        max_children: int = MAX_CHILDREN,
        memory_bytes: int = MEMORY_BYTES,
        max_resident_bytes: int = MAX_RESIDENT_BYTES,
        parse_s: float = PARSE_TIMEOUT_S,
        count_s: float = COUNT_TIMEOUT_S,
        wait_s: float = ACQUIRE_TIMEOUT_S,
    ) -> None:
        self._memory_bytes, self._max_resident_bytes = memory_bytes, max_resident_bytes
        self._parse_s, self._count_s, self._wait_s = parse_s, count_s, wait_s
        self._max_children, self._permits = max_children, threading.BoundedSemaphore(max_children)
        self._lock = threading.Lock()
        self._idle: list[_Child] = []
        self._children: set[_Child] = set()
        self._is_closed = self._is_warm = False
        weakref.finalize(self, _close_all, self._children)

    def parse(
        self, content: BinaryIO, filename: str, *, max_pages: int | None = None, target_pages: str | None = None
    ) -> ParsedDocument:
        """Run `parse_locally` in a child.

        Raises:
            DocumentRefused: also DOCUMENT_TOO_LARGE if the document exceeds the memory or time limit.
            OrderRefused: `target_pages` is malformed.
            Waiting: every child is busy.
            StoreUnavailable: the document cannot be read, or no child could be started.
            ParserInternalError: the parser raised an unexpected exception.
        """
        task = {"do": "parse", "filename": filename, "max_pages": max_pages, "target_pages": target_pages}
        response = self._run(task, content, self._parse_s)
        return ParsedDocument(tuple(ParsedPage(*page) for page in response["pages"]))

    def count(self, content: BinaryIO, filename: str, *, limit_s: float | None = None) -> PageCount:
        """Run `count_pages` in a child. A document that exceeds the limits is estimated from its size.

        Args:
            limit_s: a shorter time limit than usual, which includes starting a child.

        Raises:
            Waiting, StoreUnavailable, ParserInternalError: as for `parse`.
        """
        deadline = math.inf if limit_s is None else time.monotonic() + limit_s
        try:
            response = self._run({"do": "count", "filename": filename}, content, self._count_s, deadline)
        except DocumentRefused:
            return estimate_unreadable(content, filename)
        return PageCount(*response["count"])

    def draw_page(self, content: BinaryIO, page_number: int) -> bytes:
        """Run `page_image.draw_page` in a child. Raises the same errors as `parse`."""
        return base64.b64decode(self._run({"do": "draw", "page": page_number}, content, RENDER_TIMEOUT_S)["jpeg"])

    def render_markdown(self, pages: Sequence[str], images: Mapping[str, str]) -> list[tuple[str, bool]]:
        """Run `safe_html.render_markdown` on each page in a child. Raises the same errors as `parse`."""
        content = io.BytesIO(json.dumps([pages, images]).encode())
        response = self._run({"do": "render"}, content, RENDER_TIMEOUT_S)
        return [(html, is_shortened) for html, is_shortened in response["pages"]]

    def warm_up(self) -> None:
        """Start the children and load their readers in the background, which takes a second. Later calls do nothing."""
        with self._lock:
            was_warm, self._is_warm = self._is_warm, True
        if not was_warm:
            with suppress(RuntimeError):  # no thread available; the first parse starts a child instead
                for _ in range(self._max_children):
                    threading.Thread(target=self._warm_up_child, name="local parser gets ready", daemon=True).start()

    def _warm_up_child(self) -> None:
        with suppress(ParsegateError):  # a real parse will report the error
            self.parse(io.BytesIO(b"ready"), "ready.txt")

    def close(self) -> None:
        """Stop every child, including busy ones."""
        with self._lock:
            self._is_closed = True
            idle, self._idle = self._idle, []
            busy = self._children.difference(idle)
        for child in idle:
            self._discard(child)
        for child in busy:  # the thread using a busy child closes its socket
            child.kill()

    def _run(
        self, task: dict[str, Any], content: BinaryIO, limit_s: float, deadline: float = math.inf
    ) -> dict[str, Any]:
        with _as_file(content) as descriptor:
            for _ in range(MAX_TRIES):
                with self._borrow_child() as child, suppress(_ChildDied):
                    # All tries share one deadline, so a document that kills children takes no longer than any other.
                    deadline = min(deadline, time.monotonic() + limit_s)
                    return _raise_for_error(child.request(task, descriptor, deadline))
        raise resource_limit_error()

    @contextmanager
    def _borrow_child(self) -> Iterator[_Child]:
        if not self._permits.acquire(timeout=self._wait_s):
            raise Waiting("all local parsers are busy")
        try:
            child = self._acquire()
            try:
                yield child
            finally:
                self._release(child)
        finally:
            self._permits.release()

    def _acquire(self) -> _Child:
        while True:
            with self._lock:
                if self._is_closed:
                    raise Waiting("the process is shutting down")
                child = self._idle.pop() if self._idle else None
            if child is None:
                break
            if child.is_alive:
                return child
            self._discard(child)
        child = _Child(self._memory_bytes, self._max_resident_bytes)
        with self._lock:
            self._children.add(child)
        return child

    def _release(self, child: _Child) -> None:
        with self._lock:
            if child.is_usable and not self._is_closed:
                self._idle.append(child)
                return
        self._discard(child)

    def _discard(self, child: _Child) -> None:
        with self._lock:
            self._children.discard(child)
        child.close()


class _Child:
    """The parent's handle on a child process.

    Raises:
        StoreUnavailable: the child did not start.
    """

    def __init__(self, memory_bytes: int, max_resident_bytes: int) -> None:
        self._socket, child_socket = socket.socketpair()
        self.is_usable = False
        arguments = (child_socket.fileno(), memory_bytes, max_resident_bytes)
        command = [sys.executable, "-P", "-m", "llamaparse.local.child", *map(str, arguments)]
        environment = {name: os.environ[name] for name in _INHERITED_VARIABLES if name in os.environ}
        try:
            with child_socket:
                self._process = subprocess.Popen(  # noqa: S603 - this program itself
                    command, pass_fds=[child_socket.fileno()], stdin=subprocess.DEVNULL, env=environment
                )
        except OSError as error:
            self._socket.close()
            raise StoreUnavailable(f"cannot start a local parser: {error.strerror or error}") from error
        try:
            self._receive(time.monotonic() + START_TIMEOUT_S)
        except (OSError, _ChildDied):
            self.close()
            raise StoreUnavailable(
                f"a local parser failed to start and exited with status {self._process.returncode}"
            ) from None

    @property
    def is_alive(self) -> bool:
        return self._process.poll() is None

    def request(self, task: dict[str, Any], descriptor: int, deadline: float) -> dict[str, Any]:
        """Send a task and return the response.

        Args:
            deadline: a `time.monotonic` value.

        Raises:
            DocumentRefused: no response came before the deadline.
            _ChildDied: the child exited.
        """
        self.is_usable = False
        limit_s = max(deadline - time.monotonic(), 0.001)
        body = json.dumps({**task, "limit_s": limit_s}).encode()
        try:
            self._socket.settimeout(limit_s)
            socket.send_fds(self._socket, [LENGTH_PREFIX.pack(len(body))], [descriptor])
            self._socket.sendall(body)
            response = self._receive(deadline)
        except TimeoutError:
            raise resource_limit_error() from None
        except OSError as error:
            raise _ChildDied from error
        self.is_usable = not response.get("retires")
        return response

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def close(self) -> None:
        self.kill()
        self._socket.close()

    def _receive(self, deadline: float) -> dict[str, Any]:
        (length,) = LENGTH_PREFIX.unpack(self._read(LENGTH_PREFIX.size, deadline))
        if length > MAX_RESPONSE_BYTES:
            raise resource_limit_error()
        response: dict[str, Any] = json.loads(self._read(length, deadline).decode("utf-8", "surrogatepass"))
        return response

    def _read(self, size: int, deadline: float) -> bytearray:
        buffer = bytearray()
        while len(buffer) < size:
            self._socket.settimeout(max(deadline - time.monotonic(), 0.001))
            chunk = self._socket.recv(min(size - len(buffer), _CHUNK_BYTES))
            if not chunk:
                raise _ChildDied
            buffer += chunk
        return buffer


def resource_limit_error() -> DocumentRefused:
    """Return the error for a document that exceeded the memory or time limit."""
    return DocumentRefused(
        "Reading the document exceeded the memory or time limit. Split it into smaller files.",
        reason="DOCUMENT_TOO_LARGE",
    )


def _close_all(children: set[_Child]) -> None:
    for child in tuple(children):
        child.close()
    children.clear()


def _raise_for_error(response: dict[str, Any]) -> dict[str, Any]:
    if "refused" in response:
        name, message, reason = response["refused"]
        raise _REFUSALS[name](message, reason=reason)
    if "mistake" in response:
        raise ParserInternalError(response["mistake"])
    return response


@contextmanager
def _as_file(content: BinaryIO) -> Iterator[int]:
    """Yield the file descriptor of `content`, or of a temporary copy if it has none."""
    try:
        descriptor = content.fileno()
    except (OSError, AttributeError):
        with TemporaryFile() as copy:
            _copy(content, copy)
            yield copy.fileno()
    else:
        yield descriptor


def _copy(content: BinaryIO, copy: IO[bytes]) -> None:
    try:
        content.seek(0)
        shutil.copyfileobj(content, copy, _CHUNK_BYTES)
        copy.flush()
    except OSError as error:
        raise StoreUnavailable(f"cannot make a temporary copy of the document: {error.strerror or error}") from error
