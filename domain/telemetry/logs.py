"""Logging to standard error: JSON lines, or readable lines on a terminal."""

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
    # pika also raises its errors, and the code that catches them logs them once.
    "pika": logging.CRITICAL,
}
_PROCESS_CORRELATION_ID: Final = str(uuid4())
"""The correlation id of log lines that belong to no job or request."""
_LEVELS: Final = {"warn": "warning", "exception": "error"}
"""Logger methods whose name differs from their level."""


class CorrelationIds(tuple[str, ...]):
    """Several correlation ids. The record is written once per id, in a single write."""


def _add_context(logger: object, method: str, record: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    """Add context variables, level and timestamp. One processor is faster than structlog's three."""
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
    """A logger that ignores write errors, so that a full disk does not stop any work."""

    def __init__(self, file: TextIO) -> None:
        self._write, self._lock = file.write, threading.Lock()

    def msg(self, line: str) -> None:
        with suppress(OSError, ValueError), self._lock:
            # One write keeps the line whole, because standard error is flushed after each line.
            self._write(line + "\n")

    debug = info = warning = error = critical = msg


def configure_logs(level: int = logging.INFO) -> None:
    """Send all logs to standard error in one format. Parsegate's own bypass `logging`, for speed."""
    is_terminal, writer = sys.stderr.isatty(), _LineWriter(sys.stderr)
    # The default Rich tracebacks show local variables, which include tokens and documents.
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
    """Log a thread's uncaught exception, which Python would otherwise print as plain text."""
    if isinstance(args.exc_value, Exception):
        name = args.thread.name if args.thread is not None else "a thread"
        logging.getLogger(__name__).error("%s ended unexpectedly", name, exc_info=args.exc_value)
