"""Startup when RabbitMQ or PostgreSQL refuses or ignores connections, and exit when a background component crashes."""

import re
import socket
from collections.abc import Callable
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
import pytest

from tests.support.system.processes import Program

Start = Callable[..., Program]
GATEWAY, WORKER, CLOCK, UP = ("gateway", "--port", "0"), ("worker",), ("clock",), ("up", "--port", "0")


def settings(database_url: str, amqp_url: str = "amqp://nobody:hush@127.0.0.1:9/v") -> dict[str, str]:
    """Of processes that would wait for ten minutes."""
    return {
        "PARSEGATE_AMQP_URL": amqp_url,
        "PARSEGATE_DATABASE_URL": database_url,
        "PARSEGATE_SECRET_KEY": "0123456789abcdef" * 4,
        "PARSEGATE_START_WAIT_SECONDS": "600",
        "PARSEGATE_MODE": "mock",
    }


def with_wrong(url: str, wrong: str) -> str:
    """A server's URL with a wrong password, or with a database or vhost that it does not have."""
    parts = urlsplit(url)
    if wrong == "password":
        return parts._replace(netloc=parts.netloc.replace(f":{parts.password}@", ":hush@")).geturl()
    return parts._replace(path="/nowhere").geturl()


def ended(program: Program) -> str:
    """The output of a process that ended with one clear sentence."""
    assert program.wait() != 0
    for never in ("Traceback", "hush"):
        assert never not in program.output
    return program.output


def migrated(start: Start, environment: dict[str, str]) -> None:
    assert start("db", "migrate", environment=environment).wait() == 0


@pytest.mark.parametrize(
    ("command", "wrong"), [(GATEWAY, "password"), (WORKER, "name"), (CLOCK, "password"), (UP, "name")]
)
def test_startup_fails_fast_when_database_rejects_login(
    start_program: Start, command: tuple[str, ...], wrong: str, postgres_url: str
) -> None:
    output = ended(start_program(*command, environment=settings(with_wrong(postgres_url, wrong))))
    assert "PARSEGATE_DATABASE_URL" in output
    assert "waiting" not in output.lower()


@pytest.mark.parametrize(
    ("command", "wrong"), [(GATEWAY, "password"), (WORKER, "vhost"), (CLOCK, "password"), (UP, "vhost")]
)
def test_startup_fails_fast_when_broker_rejects_login(
    start_program: Start, command: tuple[str, ...], wrong: str, postgres_url: str, amqp_url: str
) -> None:
    environment = settings(postgres_url, with_wrong(amqp_url, wrong))
    migrated(start_program, environment)
    output = ended(start_program(*command, environment=environment))
    assert "PARSEGATE_AMQP_URL" in output
    assert "waiting" not in output.lower()


@pytest.mark.parametrize("command", [GATEWAY, WORKER])
def test_startup_times_out_on_unresponsive_broker(
    start_program: Start, command: tuple[str, ...], postgres_url: str
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        where = f"127.0.0.1:{silent.getsockname()[1]}/v"
        environment = settings(postgres_url, f"amqp://nobody:hush@{where}?stack_timeout=0.5")
        migrated(start_program, environment)
        output = ended(start_program(*command, environment=environment | {"PARSEGATE_START_WAIT_SECONDS": "2"}))
    assert re.search(f"(?i)waiting.* {re.escape(where)}", output)
    assert re.search(f"{re.escape(where)}.* 2 s", output)
    assert "ready" not in output


def test_startup_fails_fast_on_invalid_sqlite_file(start_program: Start, tmp_path: Path) -> None:
    (tmp_path / "parsegate-data").mkdir()
    (tmp_path / "parsegate-data" / "parsegate.db").write_text("Dear Sir or Madam," * 1000)
    output = ended(start_program("up", "--port", "0"))
    assert re.search(r"parsegate\.db.*SQLite", output)
    assert "waiting" not in output.lower()


@pytest.mark.parametrize("command", [CLOCK, UP])
def test_scheduler_crash_exits_the_process(
    start_program: Start, command: tuple[str, ...], postgres_url: str, amqp_url: str
) -> None:
    environment = settings(postgres_url, amqp_url)
    migrated(start_program, environment)
    program = start_program(*command, environment=environment)
    program.wait_for("^ready")
    with psycopg.connect(postgres_url, autocommit=True) as connection:
        connection.execute("ALTER TABLE delivery RENAME TO elsewhere")
    assert program.wait() == 1
    assert re.search(r'"level": ?"(error|critical)"', program.output)
    last = program.output.splitlines()[-1]
    assert re.match("parsegate: .*scheduler", last)
