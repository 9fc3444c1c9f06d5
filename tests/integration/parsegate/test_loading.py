"""A process that pays or serves has loaded its code before it works, because an upgrade may replace the files.

A command that does neither loads only what it uses.
"""

import os
import sys

import pytest

from parsegate_client import Client
from tests.support.database import state_of
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.system.processes import Program, run_in
from tests.support.world import KEY

pytestmark = pytest.mark.slow

RECORDER = """
import os, sys

def record(event, arguments):
    if event == "socket.connect":
        print("(connected)", file=log)
    elif event == "open" and str(arguments[0]).endswith(".pdf"):
        print("(opened)", file=log)

class Finder:
    def find_spec(name, path, target=None):
        print(name, file=log)

if "parsegate_local.child" not in sys.orig_argv:
    log = open(os.environ["MODULE_LOG"], "a", buffering=1)
    sys.addaudithook(record)
    sys.meta_path.insert(0, Finder)
"""
"""A `sitecustomize` module that logs each import, each connection, and each time that a document is opened."""
DATA_TABLES = ("rich._emoji_codes", "rich._unicode_data")
"""Modules without code, which rich loads when it needs them."""


class RecordedProgram(Program):
    def __init__(self, *arguments, folder, environment):
        self._module_log = folder / f"modules-{os.urandom(4).hex()}.txt"
        recording = {"PYTHONPATH": str(folder / "recorder"), "MODULE_LOG": str(self._module_log)}
        super().__init__(*arguments, folder=folder, environment=environment | recording)

    @property
    def events(self):
        return self._module_log.read_text().splitlines()

    def code_loaded_since(self, position):
        """Return the installed modules that it has imported since an event. Python's own are not replaced."""
        names = [name for name in self.events[position:] if not name.startswith(("(", *DATA_TABLES))]
        return sorted({name for name in names if name.partition(".")[0] not in sys.stdlib_module_names})

    def code_loaded_at_work(self):
        """A command cannot pay before it has connected to a server, and then opened a document."""
        connected = self.events.index("(connected)")
        return self.code_loaded_since(self.events.index("(opened)", connected))


@pytest.fixture
def start(tmp_path, simulator):
    """Start a recorded program that has the simulator as its provider, and a document beside it."""
    (tmp_path / "recorder").mkdir()
    (tmp_path / "recorder" / "sitecustomize.py").write_text(RECORDER)
    (tmp_path / "report.pdf").write_bytes(mixed_pdf("pTp"))
    provider = {
        "LLAMA_CLOUD_BASE_URL": simulator.base_url,
        "LLAMA_CLOUD_API_KEY": KEY,
        "PARSEGATE_DAILY_BUDGET_USD": "5",
    }
    programs = []

    def start(*arguments, environment=None):
        programs.append(RecordedProgram(*arguments, folder=tmp_path, environment=provider | (environment or {})))
        return programs[-1]

    yield start
    for program in programs:
        program.stop()


def finished(program):
    assert program.wait() == 0, program.output
    return program


@pytest.mark.parametrize("command", [("submit", "--wait"), ("parse", "-o", "out")], ids=lambda command: command[0])
def test_up_and_its_paying_command_load_nothing_during_the_first_job(start, command):
    up = start("up", "--port", "0")
    up.ready_url()
    ready = len(up.events)

    paying = finished(start(*command, "report.pdf"))

    assert paying.code_loaded_at_work() == []
    assert up.code_loaded_since(ready) == []


def test_parse_with_its_own_server_loads_nothing_during_the_first_job(start):
    assert finished(start("parse", "report.pdf", "-o", "out")).code_loaded_at_work() == []


def test_a_stalled_parse_loads_nothing_to_look_at_the_disks(tmp_path):
    program = """
import sys
from domain.settings import read_settings
from parsegate.cli.parse.server.full_disk import check_disks

settings = read_settings()
before = set(sys.modules)
check_disks(settings)
print(set(sys.modules) - before)
"""
    assert run_in(tmp_path, sys.executable, "-c", program).stdout == "set()\n"


@pytest.mark.tier("full")
def test_separate_processes_load_nothing_during_the_first_job(start, fresh_amqp_url, tmp_path):
    with state_of("postgresql", tmp_path) as database_url:
        shared = {
            "PARSEGATE_AMQP_URL": fresh_amqp_url,
            "PARSEGATE_DATABASE_URL": database_url,
            "PARSEGATE_SECRET_KEY": os.urandom(32).hex(),
        }
        commands = [("worker",), ("clock",), ("gateway", "--port", "0")]
        ready = {}
        for command in commands:
            program = start(*command, environment=shared)
            program.wait_for(r"\bready\b")
            ready[program] = len(program.events)
        creating = start("token", "create", "--name", "test", "--scope", "admin", environment=shared)
        token = finished(creating).wait_for(r"^pg_\S+")[0]

        with Client(program.ready_url(), token) as client:
            assert client.parse(tmp_path / "report.pdf").markdown

        assert [program.code_loaded_since(position) for program, position in ready.items()] == [[], [], []]
        for program in ready:
            program.stop()


def test_a_report_without_a_server_loads_only_its_own_route(start):
    finished(start("parse", "report.pdf", "-o", "out"))

    modules = finished(start("usage")).events

    assert "gateway.v1.money.usage" in modules
    assert {"gateway.v1.documents.resource", "gateway.route_table", "actors.registry"} & set(modules) == set()
