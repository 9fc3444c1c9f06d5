"""Logging to standard error: JSON lines, or readable lines on a terminal."""

import logging
import sys
import threading
from collections.abc import MutableMapping
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final, TextIO
from uuid import uuid4

import structlog
from structlog.typing import Processor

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
RECORDS: Final = "_records"
"""The key of a list of field mappings. Each becomes a line with the call's other fields, in a single write."""


def _add_context(logger: object, method: str, record: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    """Add context variables, level and timestamp. One processor is faster than structlog's three."""
    record = structlog.contextvars.merge_contextvars(logger, method, record)
    record.setdefault("correlation_id", _PROCESS_CORRELATION_ID)
    record["level"] = _LEVELS.get(method, method)
    record["timestamp"] = datetime.now(UTC).isoformat(timespec="microseconds")[:-6] + "Z"
    return record


def _to_json(logger: object, method: str, record: MutableMapping[str, Any]) -> str:
    try:
        return write_json(record).decode()
    except ValueError, RecursionError:
        return write_json({"event": "log record not serializable", "said": repr(record)[:1000]}).decode()


def _render_lines(render: Processor, logger: object, method: str, record: MutableMapping[str, Any]) -> Any:
    records = record.pop(RECORDS, None)
    if records is None:
        return render(logger, method, record)
    return "\n".join([str(render(logger, method, {**record, **fields})) for fields in records])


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
        [partial(_render_lines, console)]
        if is_terminal
        else [structlog.processors.format_exc_info, partial(_render_lines, _to_json)]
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
