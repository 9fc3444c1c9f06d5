"""Logs: JSON lines, or readable ones on a terminal; on standard error, with what is bound to the context."""

from __future__ import annotations

import logging
import sys
import threading
from collections.abc import MutableMapping
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final, TextIO
from uuid import uuid4

import structlog

from domain.wire.strict_json import write_json

_LIBRARY_LEVELS: Final = {
    "httpx": logging.WARNING,
    "httpcore": logging.WARNING,
    "uvicorn": logging.WARNING,
    # Its failures are raised too, and said once by who catches them.
    "pika": logging.CRITICAL,
}
_PROCESS_CORRELATION_ID: Final = str(uuid4())
"""The correlation id of what a process does by itself, for no order and no request."""
_LEVELS: Final = {"warn": "warning", "exception": "error"}
"""Methods that are called otherwise than their level."""


class CorrelationIds(tuple[str, ...]):
    """The correlation ids of as many lines, which are alike in everything else and are written at once."""


def _add_context(logger: object, method: str, record: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    """One step instead of structlog's three: every request writes a line."""
    record = structlog.contextvars.merge_contextvars(logger, method, record)
    record.setdefault("correlation_id", _PROCESS_CORRELATION_ID)
    record["level"] = _LEVELS.get(method, method)
    record["timestamp"] = datetime.now(UTC).isoformat(timespec="microseconds")[:-6] + "Z"
    return record


def _to_json(record: dict[str, Any], **_: object) -> str:
    try:
        ids = record.get("correlation_id")
        if isinstance(ids, CorrelationIds):
            line = write_json({**record, "correlation_id": _PROCESS_CORRELATION_ID}).decode()
            return "\n".join([line.replace(_PROCESS_CORRELATION_ID, correlation_id) for correlation_id in ids])
        return write_json(record).decode()
    except (ValueError, RecursionError):
        return write_json({"event": "log record not serializable", "said": repr(record)[:1000]}).decode()


class _LineWriter:
    """Writes lines. One that can't be written, since its disk is full, stops nobody's work."""

    def __init__(self, file: TextIO) -> None:
        self._write, self._lock = file.write, threading.Lock()

    def msg(self, line: str) -> None:
        with suppress(OSError, ValueError), self._lock:
            # At once, and as a whole: standard error is flushed after each line.
            self._write(line + "\n")

    debug = info = warning = error = critical = msg


def configure_logs(level: int = logging.INFO) -> None:
    """Send every log line to standard error in one form, our own by the shortest way: each request writes one."""
    is_terminal, writer = sys.stderr.isatty(), _LineWriter(sys.stderr)
    # Rich's tracebacks, which are the default beside rich, show what variables hold: tokens and documents among it.
    console = structlog.dev.ConsoleRenderer(exception_formatter=structlog.dev.plain_traceback)
    renderers: list[Any] = (
        [console]
        if is_terminal
        else [structlog.processors.format_exc_info, structlog.processors.JSONRenderer(_to_json)]
    )
    structlog.configure(
        processors=[_add_context, *renderers],
        logger_factory=lambda *_: writer,
        wrapper_class=structlog.make_filtering_bound_logger(level),
        cache_logger_on_first_use=False,
    )
    stdlib_processors = [structlog.stdlib.ProcessorFormatter.remove_processors_meta, *renderers]
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(
        structlog.stdlib.ProcessorFormatter(foreign_pre_chain=[_add_context], processors=stdlib_processors)
    )
    logging.basicConfig(handlers=[handler], level=level, force=True)
    threading.excepthook = _log_thread_exception
    for name, min_level in _LIBRARY_LEVELS.items():
        logging.getLogger(name).setLevel(min_level)


def _log_thread_exception(args: threading.ExceptHookArgs) -> None:
    """A thread must not end unseen: Python's own words on standard error are no log line."""
    if isinstance(args.exc_value, Exception):
        name = args.thread.name if args.thread is not None else "a thread"
        logging.getLogger(__name__).error("%s ended unexpectedly", name, exc_info=args.exc_value)
