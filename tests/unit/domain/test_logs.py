"""Log format, correlation ids, and keeping secrets out of logs."""

import io
import json
import logging
import re
import sys
import threading
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest
import structlog

from domain.telemetry.logs import RECORDS, configure_logs


class Screen(io.StringIO):
    """Standard error: a terminal, or not."""

    def __init__(self, *, terminal: bool) -> None:
        super().__init__()
        self._terminal = terminal

    def isatty(self) -> bool:
        return self._terminal


@pytest.fixture(params=[True, False], ids=["terminal", "file"])
def screen(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Screen]:
    """Configure logging as a real process does, and restore it afterwards."""
    root, made = logging.getLogger(), Screen(terminal=request.param)
    handlers, level = list(root.handlers), root.level
    monkeypatch.setattr(sys, "stderr", made)
    monkeypatch.setattr(threading, "excepthook", threading.excepthook)
    root.handlers = []
    structlog.contextvars.clear_contextvars()
    try:
        configure_logs()
        yield made
    finally:
        structlog.reset_defaults()
        root.handlers, root.level = handlers, level


def fail() -> None:
    """Fail with a secret in a variable, which the line of code does not show."""
    token = "_".join(["pg", "secret"])
    raise ValueError(f"something of {len(token)} characters")


def test_records_logged_together_get_one_line_each(screen: Screen) -> None:
    ids = ["6f1ed002-ab5e-4f3a-9d2c-1f0f0a0b0c0d", "7f1ed002-ab5e-4f3a-9d2c-1f0f0a0b0c0d"]
    structlog.get_logger("test").info("request", status=204, **{RECORDS: [{"correlation_id": one} for one in ids]})
    if screen.isatty():
        assert all(one in screen.getvalue() for one in ids)
    else:
        lines = [json.loads(line) for line in screen.getvalue().splitlines()]
        assert [line.pop("correlation_id") for line in lines] == ids
        assert lines[0] == lines[1]
        assert lines[0]["status"] == 204


def test_traceback_omits_local_variables(screen: Screen) -> None:
    try:
        fail()
    except ValueError as error:
        structlog.get_logger("test").error("unexpected error", exc_info=error)
    output = screen.getvalue()
    assert "ValueError" in output
    assert "in fail" in output
    assert "pg_secret" not in output


def test_every_line_has_a_correlation_id(screen: Screen) -> None:
    """Lines outside any submission or request use the process's correlation id."""
    structlog.get_logger("test").info("structlog's own")
    logging.getLogger("test").warning("the standard library's")
    with structlog.contextvars.bound_contextvars(correlation_id="of-an-order"):
        structlog.get_logger("test").info("about an order")
    *own, submission_line = re.sub(r"\x1b\[\d+m", "", screen.getvalue()).splitlines()
    ids = [found for line in own for found in re.findall(r"correlation_id\W+([0-9a-f-]{36})", line)]
    assert (len(own), len(ids), len(set(ids))) == (2, 2, 1)
    assert "of-an-order" in submission_line


def test_log_write_failure_does_not_raise(screen: Screen, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(text: str) -> int:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(screen, "write", full)
    configure_logs()  # a logger keeps the file's `write`
    structlog.get_logger("test").warning("waiting, nothing is lost")


def test_unserializable_values_are_still_logged(screen: Screen) -> None:
    endless: list[object] = []
    endless.append(endless)
    for value in ("half a pair: \ud83d", b"\xff", endless, object()):
        structlog.get_logger("test").warning("odd", said=value)
    assert screen.getvalue().count("odd") == 4


@pytest.mark.parametrize("screen", [False], indirect=True)
def test_a_line_in_a_file_is_json(screen: Screen) -> None:
    with structlog.contextvars.bound_contextvars(correlation_id="c-1", tenant="acme"):
        structlog.get_logger("test").warn("odd", count=1)
        structlog.get_logger("test").debug("too little to tell")
        logging.getLogger("httpx").info("too little to tell")
        logging.getLogger("somebody").error("%s failed", "it")
    own, foreign = (json.loads(line) for line in screen.getvalue().splitlines())
    age = datetime.now(UTC) - datetime.fromisoformat(own.pop("timestamp"))
    assert timedelta(seconds=-0.001) <= age < timedelta(minutes=1)
    assert own == {"event": "odd", "count": 1, "correlation_id": "c-1", "tenant": "acme", "level": "warning"}
    assert re.fullmatch(r"[0-9-]{10}T[0-9:]{8}\.[0-9]{6}Z", foreign.pop("timestamp"))
    assert foreign == {"event": "it failed", "correlation_id": "c-1", "tenant": "acme", "level": "error"}


@pytest.mark.parametrize("screen", [False], indirect=True)
def test_uncaught_thread_exception_is_logged(screen: Screen) -> None:
    thread = threading.Thread(target=fail, name="helper")
    thread.start()
    thread.join()
    record = json.loads(screen.getvalue())
    assert record["level"] == "error"
    assert "helper" in record["event"]
    assert "ValueError: something of 9 characters" in record["exception"]
    wanted = threading.Thread(target=sys.exit)
    wanted.start()
    wanted.join()
    assert screen.getvalue().count("\n") == 1, "who ends on purpose is no line"
