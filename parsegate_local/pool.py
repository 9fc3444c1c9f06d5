"""A pool of child processes that parse, count and render documents in a sandbox, under memory and time limits.

PDFium and the other readers are not safe against hostile files: 2 KB can demand gigabytes or hours. A child process
contains the damage. Children are reused, so a small document does not pay for a process start.

Time limits count CPU time, so a busy machine fails no document, and apply to each step, so neither does its length.
A mailbox is one step, whose limit grows with its size.
"""

import base64
import io
import json
import logging
import math
import os
import shutil
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from tempfile import TemporaryDirectory, TemporaryFile
from typing import IO, Any, BinaryIO, Final

from domain.errors import BadSetting, DocumentRefused, ParsegateError, RequestRejected, StoreUnavailable, Waiting
from domain.job.documents import PageCount, ParsedDocument, ParsedPage
from domain.job.page_classes import ClassifiedPages, PageClass, PageReason
from domain.settings import SandboxMode, Settings, validate_settings
from parsegate_local.estimates.upper_bounds import estimate_unreadable
from parsegate_local.file_types.text_kind import TEXT_HEAD_BYTES, is_mailbox
from parsegate_local.process.child_handle import Child, ChildDied, Sandbox, resource_limit_error
from parsegate_local.process.sharing import Abandoned, Cores, SharedDocument

logger = logging.getLogger(__name__)

MAX_CHILDREN: Final = 2
MAX_CORES: Final = 2
"""A long PDF gets a second child while fewer children than this are parsing."""
MAX_RENDERERS: Final = 4
"""The size of the dashboard's separate pool."""
MEMORY_BYTES: Final = 1536 * 1024 * 1024
"""The address space limit of each child."""
MAX_RESIDENT_BYTES: Final = 400 * 1024 * 1024
"""A child that grows beyond this is replaced, so that one document's memory is not retained forever."""
PARSE_TIMEOUT_S: Final = 45.0
MAILBOX_S_PER_MB: Final = 7.0
"""What a mailbox gets on top of that: twice as much as HTML mail takes."""
MAX_MAILBOX_S: Final = 15 * 60.0
COUNT_TIMEOUT_S: Final = 20.0
RENDER_TIMEOUT_S: Final = 10.0
STALL_TIMEOUT_S: Final = 120.0
"""A child that uses no CPU at all for this long is stuck."""
MAX_PARSE_TRIES: Final = 7
"""Finding a page that exceeds a limit takes up to two tries, so a document may have three such pages."""
ACQUIRE_TIMEOUT_S: Final = 5.0
"""How long a thread waits for a free child."""
MAX_TRIES: Final = 2
"""A child can die for reasons unrelated to its document, such as the OOM killer, so a second child retries."""

_CHUNK_BYTES: Final = 1024 * 1024
_REFUSALS: Final = {kind.__name__: kind for kind in (DocumentRefused, RequestRejected)}


class ParserInternalError(Exception):
    """The local parser raised an unexpected exception."""


class ParserPool:
    """Parses and counts in child processes that start on demand. Thread-safe.

    Create the pool after any fork, and close it after use.

    Args:
        max_children: how many may parse at once. As many again may do other work, so parsing never delays pricing.
        max_cores: 1 keeps every document in one child.
        memory_bytes: the address space limit of each child.
        max_resident_bytes: the memory that a child may retain between documents.
        parse_s, count_s: the CPU time limit of each step.
        stall_s: how long a child may use no CPU.
        wait_s: how long to wait for a free child.
        settings: they choose the sandbox. By default, this process's.

    Raises:
        BadSetting: there is no temporary folder, or the sandbox is required and this system lacks a part of it.
    """

    def __init__(
        self,
        *,
        max_children: int = MAX_CHILDREN,
        max_cores: int = MAX_CORES,
        memory_bytes: int = MEMORY_BYTES,
        max_resident_bytes: int = MAX_RESIDENT_BYTES,
        parse_s: float = PARSE_TIMEOUT_S,
        count_s: float = COUNT_TIMEOUT_S,
        stall_s: float = STALL_TIMEOUT_S,
        wait_s: float = ACQUIRE_TIMEOUT_S,
        settings: Settings | None = None,
    ) -> None:
        settings = settings or validate_settings()[0]
        self._sandbox = Sandbox(settings.sandbox is not SandboxMode.OFF, list(map(str, settings.private_paths)))
        self._is_sandbox_required = settings.sandbox is SandboxMode.REQUIRED
        self._memory_bytes, self._max_resident_bytes = memory_bytes, max_resident_bytes
        self._parse_s, self._count_s, self._stall_s, self._wait_s = parse_s, count_s, stall_s, wait_s
        self._max_children, self._permits = max_children, threading.BoundedSemaphore(max_children)
        self._parse_permits, self._last_parse_at = threading.BoundedSemaphore(max_children), time.monotonic()
        self._cores = Cores(min(max_cores, max_children, os.process_cpu_count() or 1))
        self._lock = threading.Lock()
        self._idle: list[Child] = []
        self._children: set[Child] = set()
        self._is_closed = self._is_warm = False
        weakref.finalize(self, _close_all, self._children)
        _check_temporary_folder()
        if self._is_sandbox_required:
            self.missing_confinement()

    def missing_confinement(self) -> list[str]:
        """Start a child if none is idle, and return the parts of the sandbox that this system lacks, in words.

        Raises:
            BadSetting: there are some, and the sandbox is required.
            StoreUnavailable: no child could be started.
        """
        with self._borrow_child(to_parse=False) as child:
            return child.missing

    def parse(
        self,
        content: BinaryIO,
        filename: str,
        *,
        max_pages: int | None = None,
        target_pages: str | None = None,
        languages: Sequence[str] = (),
        charset: str | None = None,
        encoding: str | None = None,
        verify: bool = True,
        require_text: bool = True,
        on_wait: Callable[[], None] = lambda: None,
    ) -> ParsedDocument:
        """Run `parse_locally` in a child. A page that exceeds the memory or time limit becomes a failed page.

        Args:
            on_wait: called about every second while the child works. An exception from it stops the child.

        Raises:
            DocumentRefused: also DOCUMENT_TOO_LARGE if the document exceeds the memory or time limit.
            RequestRejected: `target_pages` is malformed.
            Waiting: every child is busy, or the process needs a restart.
            StoreUnavailable: the document cannot be read, or no child could be started.
            ParserInternalError: the parser raised an unexpected exception.
        """
        options = {"max_pages": max_pages, "target_pages": target_pages, "languages": languages, "verify": verify}
        options["charset"] = charset
        options["encoding"] = encoding
        options["require_text"] = require_text
        task = {"do": "parse", "filename": filename, "options": options, "limit_s": self._parse_s}
        with _as_file(content) as descriptor, self._parse_permit():
            if size := _mailbox_size(descriptor, filename):
                task["is_mailbox"] = True
                task["limit_s"] = min(self._parse_s + MAILBOX_S_PER_MB * size / 10**6, MAX_MAILBOX_S)
            response = self._parse_around_bad_pages(task, descriptor, on_wait)
        pages = tuple(ParsedPage(*page) for page in response["pages"])
        return ParsedDocument(pages, warnings=tuple(response["warnings"]))

    def classify(
        self,
        content: BinaryIO,
        filename: str = "",
        *,
        pages: Sequence[int] | None = None,
        with_text: bool = True,
        is_later_sample: bool = False,
        is_known_intact: bool = False,
        charset: str | None = None,
        encoding: str | None = None,
        on_wait: Callable[[], None] = lambda: None,
    ) -> ClassifiedPages:
        """Run `classify_pdf` or `classify_file` in a child. A document that they cannot read has no classes.

        Args:
            filename: its suffix tells text, Markdown, CSV and HTML apart.
            pages: the numbers of a PDF's pages to classify, or None for all.
            with_text: also return the easy pages, parsed.
            is_later_sample, is_known_intact: see `classify_pdf`.
            charset, encoding: see `parse_locally`.

        Raises:
            Waiting, StoreUnavailable: as for `parse`.
        """
        options = {
            "pages": None if pages is None else list(pages),
            "with_text": with_text,
            "is_later_sample": is_later_sample,
            "is_known_intact": is_known_intact,
        }
        task = {
            "do": "classify",
            "filename": filename,
            "charset": charset,
            "encoding": encoding,
            "options": options,
            "limit_s": self._parse_s,
        }
        try:
            with _as_file(content) as descriptor, self._parse_permit():
                response = self._parse_around_bad_pages(task, descriptor, on_wait)
        except DocumentRefused:
            return ClassifiedPages()
        except ParserInternalError:
            logger.exception("The page classifier failed, so no page is parsed locally")
            return ClassifiedPages()
        classes = tuple(PageClass(number, PageReason(reason)) for number, reason in response["classes"])
        file_reason = PageReason(response["file_reason"]) if response["file_reason"] else None
        parsed = tuple(ParsedPage(*page) for page in response["pages"])
        return ClassifiedPages(classes, parsed, file_reason, tuple(response["warnings"]))

    def count(self, content: BinaryIO, filename: str, *, limit_s: float | None = None) -> PageCount:
        """Run `count_pages` in a child. A document that exceeds the limits is estimated from its size.

        Args:
            limit_s: a limit on elapsed time, which includes starting a child.

        Raises:
            Waiting, StoreUnavailable, ParserInternalError: as for `parse`.
        """
        deadline = math.inf if limit_s is None else time.monotonic() + limit_s
        try:
            response = self._run({"do": "count", "filename": filename}, content, self._count_s, deadline)
        except DocumentRefused:
            return estimate_unreadable(content, filename)
        return PageCount(*response["count"])

    def has_long_sheet(self, content: BinaryIO, filename: str, *, limit_s: float = math.inf) -> bool:
        """Run `detect_long_sheet` in a child. False if the local parser cannot read the file, or not within `limit_s`.

        Raises:
            Waiting, StoreUnavailable: as for `parse`.
        """
        task = {"do": "measure", "filename": filename}
        try:
            return bool(self._run(task, content, self._parse_s, time.monotonic() + limit_s)["has_long_sheet"])
        except DocumentRefused:
            return False
        except ParserInternalError:
            logger.exception("The local parser failed, so a spreadsheet is priced for the provider")
            return False

    def has_unstated_encoding(self, content: BinaryIO, filename: str) -> bool:
        """Run `detect_unstated_encoding` in a child. False for a refused file. Otherwise raises as `count` does."""
        try:
            return bool(self._run({"do": "decode", "filename": filename}, content, self._parse_s)["is_unstated"])
        except DocumentRefused, RequestRejected:
            return False

    def detect_extension(self, content: BinaryIO) -> str | None:
        """Run `file_extension.detect_extension` in a child. Raises the same errors as `count`."""
        try:
            extension: str | None = self._run({"do": "detect"}, content, self._count_s)["extension"]
        except DocumentRefused:
            return None
        return extension

    def draw_page(self, content: BinaryIO, page_number: int) -> bytes:
        """Run `page_image.draw_page` in a child. Raises the same errors as `parse`."""
        return base64.b64decode(self._render({"do": "draw", "page": page_number}, content)["jpeg"])

    def render_markdown(self, pages: Sequence[tuple[str, bool]], images: Mapping[str, str]) -> list[tuple[str, bool]]:
        """Run `safe_html.render_markdown` in a child, on each page's Markdown and `is_literal`.

        Raises the same errors as `parse`.
        """
        content = io.BytesIO(json.dumps([pages, images]).encode())
        response = self._render({"do": "render"}, content)
        return [(html, is_shortened) for html, is_shortened in response["pages"]]

    def warm_up(self) -> None:
        """Start the children and load their readers in the background, which takes a second. Later calls do nothing."""
        with self._lock:
            was_warm, self._is_warm = self._is_warm, True
        if not was_warm:
            with suppress(RuntimeError):  # no thread available; the first parse starts a child instead
                for _ in range(min(self._max_children, MAX_CHILDREN)):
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

    def _render(self, task: dict[str, Any], content: BinaryIO) -> dict[str, Any]:
        """Run a task that renders a page. A browser is waiting for it, so elapsed time is limited too."""
        return self._run(task, content, RENDER_TIMEOUT_S, time.monotonic() + self._wait_s + RENDER_TIMEOUT_S)

    def _run(
        self, task: dict[str, Any], content: BinaryIO, limit_s: float, deadline: float = math.inf
    ) -> dict[str, Any]:
        with _as_file(content) as descriptor, _holding(self._permits, self._wait_s):
            for _ in range(MAX_TRIES):
                try:
                    with self._borrow_child(to_parse=False) as child:
                        remaining_s = max(min(limit_s, deadline - time.monotonic()), 0.001)
                        return _raise_for_error(child.request({**task, "limit_s": remaining_s}, descriptor, deadline))
                except ChildDied as death:
                    if death.timed_out:
                        break
        raise resource_limit_error()

    def _parse_around_bad_pages(
        self, task: dict[str, Any], descriptor: int, on_wait: Callable[[], None]
    ) -> dict[str, Any]:
        """After a child's death, start again with the pages of its last step one by one, or without the culprit."""
        suspects: set[int] = set()
        skipped: set[int] = set()
        other_deaths = 0
        for _ in range(MAX_PARSE_TRIES):
            task = {**task, "suspects": sorted(suspects), "skipped": sorted(skipped)}
            try:
                response = self._parse_shared(task, descriptor, on_wait)
            except ChildDied as death:
                if len(death.pages) == 1 and (death.timed_out or death.pages <= suspects):
                    skipped |= death.pages
                suspects |= death.pages
                other_deaths += not death.pages
                if not death.pages and (death.timed_out or other_deaths == MAX_TRIES):
                    break
            else:
                if skipped and "refused" in response:
                    break
                return _raise_for_error(response)
        raise resource_limit_error(is_mailbox=task.get("is_mailbox", False))

    def _parse_shared(self, task: dict[str, Any], descriptor: int, on_wait: Callable[[], None]) -> dict[str, Any]:
        """Run a task in a lead child, which may get a helper. The failure of either ends both."""
        shared = SharedDocument(self._cores, descriptor, partial(self._help, task))
        try:
            with self._borrow_child(to_parse=True) as child:
                answer = partial(shared.answer_lead, on_wait=on_wait)
                return child.request(task, descriptor, on_wait=on_wait, answer=answer)
        except Abandoned:
            assert shared.helper_error is not None
            raise shared.helper_error from None
        finally:
            shared.close()

    def _help(self, task: dict[str, Any], shared: SharedDocument, descriptor: int) -> None:
        with self._borrow_child(to_parse=True) as child:
            response = child.request(
                {**task, "is_helper": True},
                descriptor,
                on_wait=shared.check_helper_is_needed,
                answer=shared.answer_helper,
            )
        _raise_for_error(response)

    @contextmanager
    def _parse_permit(self) -> Iterator[None]:
        # If no parse has begun lately, all running ones are long, and waiting would only block the caller's thread.
        with _holding(self._parse_permits, max(self._last_parse_at + self._wait_s - time.monotonic(), 0)):
            self._last_parse_at = time.monotonic()
            self._cores.take()
            try:
                yield
            finally:
                self._cores.release()

    @contextmanager
    def _borrow_child(self, *, to_parse: bool) -> Iterator[Child]:
        child = self._acquire(to_parse=to_parse)
        child.has_parsed |= to_parse
        try:
            yield child
        finally:
            self._release(child)

    def _acquire(self, *, to_parse: bool) -> Child:
        while True:
            with self._lock:
                if self._is_closed:
                    raise Waiting("the process is shutting down")
                child = self._take_idle(to_parse=to_parse)
            if child is None:
                break
            if child.is_alive:
                return child
            self._discard(child)
        child = self._start_child()
        with self._lock:
            self._children.add(child)
        return child

    def _start_child(self) -> Child:
        child = Child(self._memory_bytes, self._max_resident_bytes, self._stall_s, self._sandbox)
        if child.missing and self._is_sandbox_required:
            child.close()
            raise BadSetting(
                f"PARSEGATE_SANDBOX is required, but on this system {', and '.join(child.missing)}. "
                "Use Linux 5.13 or newer with Landlock enabled, or set PARSEGATE_SANDBOX=auto."
            )
        return child

    def _take_idle(self, *, to_parse: bool) -> Child | None:
        """Prefer a child that does the same work, so that those that count need not load the readers too."""
        if not self._idle:
            return None
        suited = [child for child in self._idle if child.has_parsed == to_parse]
        child = (suited or self._idle)[-1]
        self._idle.remove(child)
        return child

    def _release(self, child: Child) -> None:
        with self._lock:
            if child.is_usable and not self._is_closed:
                self._idle.append(child)
                return
        self._discard(child)

    def _discard(self, child: Child) -> None:
        with self._lock:
            self._children.discard(child)
        child.close()


def _mailbox_size(descriptor: int, filename: str) -> int | None:
    """Return a mailbox's size in bytes, or None for any other file. The file's position does not move."""
    head = io.BytesIO(os.pread(descriptor, TEXT_HEAD_BYTES, 0))
    return os.fstat(descriptor).st_size if is_mailbox(head, filename) else None


def _check_temporary_folder() -> None:
    """Fail at the start, because otherwise every job would wait for a child."""
    try:
        TemporaryDirectory(prefix="parsegate-").cleanup()
    except OSError as error:
        raise BadSetting(f"The local parser needs a temporary folder. Set TMPDIR to a writable one. {error}") from error


@contextmanager
def _holding(permits: threading.BoundedSemaphore, wait_s: float) -> Iterator[None]:
    if not permits.acquire(timeout=wait_s):
        raise Waiting("all local parsers are busy")
    try:
        yield
    finally:
        permits.release()


def _close_all(children: set[Child]) -> None:
    for child in tuple(children):
        child.close()
    children.clear()


def _raise_for_error(response: dict[str, Any]) -> dict[str, Any]:
    if "refused" in response:
        name, message, reason = response["refused"]
        raise _REFUSALS[name](message, reason=reason)
    if "failed" in response:
        raise StoreUnavailable(response["failed"])
    if "mistake" in response:
        raise ParserInternalError(response["mistake"])
    return response


@contextmanager
def _as_file(content: BinaryIO) -> Iterator[int]:
    """Yield the file descriptor of `content`, or of a temporary copy if it has none."""
    try:
        descriptor = content.fileno()
    except OSError, AttributeError:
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
