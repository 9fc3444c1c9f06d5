"""Bad settings, arguments and files produce a one-line error and no traceback."""

import os
import re
import socket
import sqlite3
import time
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from uuid import UUID

import pytest

from tests.support.system.processes import Program

Start = Callable[..., Program]
SECRET_KEY = "0123456789abcdef" * 4
DISTRIBUTED = {
    "PARSEGATE_AMQP_URL": "amqp://nobody:hush@127.0.0.1:9/v",
    "PARSEGATE_DATABASE_URL": "postgresql://nobody:hush@127.0.0.1:9/none",
    "PARSEGATE_SECRET_KEY": SECRET_KEY,
    "PARSEGATE_START_WAIT_SECONDS": "2",
    "PARSEGATE_MODE": "mock",
}

PROCESSES = [("gateway", "--port", "0"), ("worker",), ("clock",), ("up", "--port", "0")]


def refused(program: Program, status: int = 1) -> str:
    """The last line of a program that ended as it should have."""
    assert program.process.wait(timeout=60) == status, program.output
    assert "Traceback" not in program.output
    assert "hush" not in program.output
    return program.output.strip().splitlines()[-1]


@pytest.mark.parametrize(
    ("environment", "words"),
    [
        ({"PARSEGATE_MODE": "real"}, "LLAMA_CLOUD_API_KEY"),
        ({"LLAMA_CLOUD_API_KEY": "llx-x"}, "PARSEGATE_DAILY_BUDGET_USD"),
        ({"PARSEGATE_PARSE_LIMIT": "many"}, "PARSEGATE_PARSE_LIMIT.*COUNT/SECONDS"),
        ({"PARSEGATE_DATABASE_URL": "mysql://x/y"}, "PARSEGATE_DATABASE_URL.*postgresql://"),
        ({"PARSEGATE_RESULTS_URL": "nonsense://x"}, "PARSEGATE_RESULTS_URL"),
        ({"PARSEGATE_SECRET_KEY": "short"}, "PARSEGATE_SECRET_KEY.*64"),
    ],
)
def test_invalid_setting_fails_startup(start_program: Start, environment: dict[str, str], words: str) -> None:
    assert re.search(words, refused(start_program("up", "--port", "0", environment=environment)))


def test_a_port_in_use(start_program: Start) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        for command in (["up"], ["simulator"]):
            line = refused(start_program(*command, "--port", str(port)))
            assert re.search(rf"{port}.*127\.0\.0\.1.*--port", line)


def test_second_instance_reports_address_of_the_first(start_program: Start) -> None:
    """Another port would not help: the data folder is in use too."""
    url = start_program("up", "--port", "0").ready_url()
    for port in (url.rpartition(":")[2], "0"):
        line = refused(start_program("up", "--port", port))
        assert re.search(f"parsegate-data.*{re.escape(url)}.*PARSEGATE_DATA_DIR", line)


@pytest.mark.parametrize("command", PROCESSES)
def test_startup_times_out_on_unreachable_database(start_program: Start, command: tuple[str, ...]) -> None:
    program = start_program(*command, environment=DISTRIBUTED)
    line = refused(program)
    assert re.search(r"(?i)waiting.* 127\.0\.0\.1:9/none", program.output)
    assert re.search(r"127\.0\.0\.1:9/none.* 2 s", line)


@pytest.mark.parametrize("command", PROCESSES)
def test_startup_times_out_on_unreachable_broker(
    start_program: Start, command: tuple[str, ...], postgres_url: str
) -> None:
    settings = DISTRIBUTED | {"PARSEGATE_DATABASE_URL": postgres_url}
    migrated = start_program("db", "migrate", environment=settings)
    assert migrated.process.wait(timeout=60) == 0
    program = start_program(*command, environment=settings)
    assert program.process.wait(timeout=60) != 0
    assert re.search(r"(?i)waiting.* 127\.0\.0\.1:9/v", program.output)
    assert re.search(r"127\.0\.0\.1:9/v.* 2 s", program.output)
    assert "ready" not in program.output
    assert "hush" not in program.output
    assert "Traceback" not in program.output


@pytest.mark.parametrize("command", [("gateway", "--port", "0"), ("worker",), ("clock",)])
def test_old_schema_fails_startup(start_program: Start, command: tuple[str, ...], postgres_url: str) -> None:
    line = refused(start_program(*command, environment=DISTRIBUTED | {"PARSEGATE_DATABASE_URL": postgres_url}))
    assert "parsegate db migrate" in line


def test_newer_schema_fails_startup(start_program: Start, tmp_path: Path) -> None:
    assert start_program("db", "migrate").process.wait(timeout=60) == 0
    with sqlite3.connect(tmp_path / "parsegate-data" / "parsegate.db") as connection:
        connection.execute("INSERT INTO schema_migration SELECT 9999, name, applied_at FROM schema_migration LIMIT 1")
    connection.close()
    assert "9999" in refused(start_program("up", "--port", "0"))


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (("submit", "nowhere.pdf"), "'nowhere.pdf'"),
        (("submit", "."), "'.'"),
        (("submit",), "FILES"),
        (("submit", "a.txt", "--tier", "premium"), "'premium'"),
        (("jobs", "show", "17"), "'17'"),
        (("mode", "set", "quick"), "'quick'"),
        (("nonsense",), "'nonsense'"),
        (("submit", "empty.txt"), "'empty.txt'"),
        (("submit", "fifo"), "'fifo'"),
        (("quote", "fifo"), "'fifo'"),
        (("up", "--port", "abc"), "'abc'"),
        (("gateway", "--port", "65536"), "'65536'"),
        (("token", "create", "--name", "x"), "submit, read, admin"),
        (("token", "create", "--name", " ", "--scope", "read"), "200"),
        (("simulator", "--fault", "no-such=1"), "no-such"),
        (("simulator", "--fault", "webhook-lost"), "NAME=RATE"),
    ],
)
def test_usage_error_prints_one_line_and_exits_2(
    start_program: Start, tmp_path: Path, arguments: tuple[str, ...], words: str
) -> None:
    (tmp_path / "a.txt").write_text("text")
    (tmp_path / "empty.txt").touch()
    os.mkfifo(tmp_path / "fifo")
    program = start_program(*arguments)
    assert words in refused(program, status=2)
    assert len(program.output.splitlines()) == 1


def test_a_client_without_a_server_says_what_to_check(start_program: Start, tmp_path: Path) -> None:
    (tmp_path / "a.txt").write_text("text")
    assert "PARSEGATE_TOKEN" in refused(start_program("submit", "a.txt"))
    settings = {"PARSEGATE_TOKEN": "pg_x", "PARSEGATE_URL": "http://127.0.0.1:9"}
    assert "Check PARSEGATE_URL" in refused(start_program("submit", "a.txt", environment=settings))


def test_submit_stops_at_an_oversized_file(start_program: Start, tmp_path: Path) -> None:
    with (tmp_path / "large.pdf").open("wb") as large:
        large.truncate(1_000_001)
    start_program("up", "--port", "0", environment={"PARSEGATE_MAX_FILE_MB": "1"}).wait_for("ready on")
    (tmp_path / "fine.txt").write_text("Some text.")
    mixed = start_program("submit", "fine.txt", "large.pdf", "fine.txt", "--wait")
    assert re.match(r"parsegate: large\.pdf.* 1 MB.*PARSEGATE_MAX_FILE_MB", refused(mixed))
    assert len(re.findall(r"^[0-9a-f-]{36}  received  fine.txt$", mixed.output, re.MULTILINE)) == 1
    fine = start_program("submit", "fine.txt", "--wait", "--json")
    assert fine.process.wait(timeout=60) == 0, fine.output
    assert '"provenance": "mock"' in fine.output


@pytest.mark.parametrize("content", [b"", b"not hex digits", b"\xff\xfe\x00"])
def test_corrupt_secret_key_is_reported(start_program: Start, tmp_path: Path, content: bytes) -> None:
    (tmp_path / "parsegate-data").mkdir()
    (tmp_path / "parsegate-data" / "secret-key").write_bytes(content)
    for command in (("up", "--port", "0"), ("secrets", "webhook", "0b9f6c1e-4f3d-4b6e-9d0e-2f7a54d5c001")):
        line = refused(start_program(*command))
        assert re.search("secret-key.* 64 ", line)


@pytest.mark.parametrize(
    "command",
    [("token", "list"), ("token", "revoke", "--name", "x"), ("doctor",), ("secrets", "webhook", str(UUID(int=1)))],
    ids=" ".join,
)
def test_commands_in_the_wrong_directory_create_no_files(
    start_program: Start, tmp_path: Path, command: tuple[str, ...]
) -> None:
    program = start_program(*command, environment={"PARSEGATE_SECRET_KEY": SECRET_KEY})
    program.wait()
    assert re.search(r"parsegate\.db.*parsegate db migrate", program.output)
    assert not (tmp_path / "parsegate-data").exists()


def test_client_fails_fast_on_foreign_or_unresponsive_server(start_program: Start, tmp_path: Path) -> None:
    (tmp_path / "a.txt").write_text("text")
    heard: list[str | None] = []

    class ForeignHandler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            heard.append(self.headers["Authorization"])
            self.send_error(404)

    def client(url: str) -> str:
        return refused(start_program("submit", "a.txt", environment={"PARSEGATE_TOKEN": "pg_x", "PARSEGATE_URL": url}))

    with ThreadingHTTPServer(("127.0.0.1", 0), ForeignHandler) as foreign:
        Thread(target=foreign.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{foreign.server_port}"
        assert re.search(f"{re.escape(url)}.*404.*PARSEGATE_URL", client(url))
        foreign.shutdown()
    assert heard == [None]
    with socket.create_server(("127.0.0.1", 0)) as mute:
        began = time.monotonic()
        assert "timed out" in client(f"http://127.0.0.1:{mute.getsockname()[1]}")
        assert time.monotonic() - began < 20
