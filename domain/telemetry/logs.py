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

_QUIET: Final = {
    "httpx": logging.WARNING,
    "httpcore": logging.WARNING,
    "uvicorn": logging.WARNING,
    # Its failures are raised too, and said once by who catches them.
    "pika": logging.CRITICAL,
}
_PROCESS: Final = str(uuid4())
"""The correlation id of what a process does by itself, for no order and no request."""
_LEVELS: Final = {"warn": "warning", "exception": "error"}
"""Methods that are called otherwise than their level."""


class Several(tuple[str, ...]):
    """The correlation ids of as many lines, which are alike in everything else and are written at once."""


def _complete(logger: object, method: str, said: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    """One step instead of structlog's three: every request writes a line."""
    said = structlog.contextvars.merge_contextvars(logger, method, said)
    said.setdefault("correlation_id", _PROCESS)
    said["level"] = _LEVELS.get(method, method)
    said["timestamp"] = datetime.now(UTC).isoformat(timespec="microseconds")[:-6] + "Z"
    return said


def _to_json(said: dict[str, Any], **_: object) -> str:
    try:
        ids = said.get("correlation_id")
        if isinstance(ids, Several):
            line = write_json({**said, "correlation_id": _PROCESS}).decode()
            return "\n".join([line.replace(_PROCESS, each) for each in ids])
        return write_json(said).decode()
    except (ValueError, RecursionError):
        return write_json({"event": "log record not serializable", "said": repr(said)[:1000]}).decode()


class _Lines:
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
    terminal, lines = sys.stderr.isatty(), _Lines(sys.stderr)
    # Rich's tracebacks, which are the default beside rich, show what variables hold: tokens and documents among it.
    console = structlog.dev.ConsoleRenderer(exception_formatter=structlog.dev.plain_traceback)
    form: list[Any] = (
        [console] if terminal else [structlog.processors.format_exc_info, structlog.processors.JSONRenderer(_to_json)]
    )
    structlog.configure(
        processors=[_complete, *form],
        logger_factory=lambda *_: lines,
        wrapper_class=structlog.make_filtering_bound_logger(level),
        cache_logger_on_first_use=False,
    )
    foreign = [structlog.stdlib.ProcessorFormatter.remove_processors_meta, *form]
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(structlog.stdlib.ProcessorFormatter(foreign_pre_chain=[_complete], processors=foreign))
    logging.basicConfig(handlers=[handler], level=level, force=True)
    threading.excepthook = _log_ended_thread
    for name, least in _QUIET.items():
        logging.getLogger(name).setLevel(least)


def _log_ended_thread(ended: threading.ExceptHookArgs) -> None:
    """A thread must not end unseen: Python's own words on standard error are no log line."""
    if isinstance(ended.exc_value, Exception):
        name = ended.thread.name if ended.thread is not None else "a thread"
        logging.getLogger(__name__).error("%s ended unexpectedly", name, exc_info=ended.exc_value)
