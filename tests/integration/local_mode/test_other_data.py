"""A tag or a choice holds for the live data, also if the command uses another data directory, or a trial's data."""

import sqlite3
from contextlib import chdir, closing, nullcontext
from pathlib import Path

import pytest

from tests.support.commands.parse import at_noon, job_states, jobs_created, pdf, real, run
from tests.support.commands.parse_fixtures import in_tmp_path, simulator  # noqa: F401
from tests.support.system.processes import Program
from tests.support.system.servers import free_port
from tests.support.waiting import until

pytestmark = pytest.mark.slow

PARSE = ("parse", "in", "-o", "out", "--tier", "cost_effective")
ONE_PAGE_USD = "0.005"
COMMANDS = {
    "add": ("local", "add", "../in/hr"),
    "tag": ("parse", "../in/hr", "-o", "out", "--tag", "local-only"),
    "choice": ("parse", "../in/hr/wages.pdf", "--mode", "local"),
}


@pytest.fixture
def home(tmp_path):
    return {"XDG_STATE_HOME": str(tmp_path / "state")}


@pytest.fixture
def live(simulator, home):  # noqa: F811
    """The settings of the current folder's installation, in which a private and a public file wait for budget."""
    settings = real(simulator, ONE_PAGE_USD) | at_noon() | home
    pdf("in/first.pdf")
    assert run(settings, *PARSE).returncode == 0
    pdf("in/hr/wages.pdf")
    pdf("in/public.pdf")
    assert "2 deferred" in run(settings, *PARSE).stdout
    return settings


def run_elsewhere(home, command):
    Path("elsewhere").mkdir(exist_ok=True)
    with chdir("elsewhere"):
        done = run(home, *COMMANDS[command])
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


def up(settings):
    return Program("up", "--port", str(free_port()), folder=Path.cwd(), environment=settings)


@pytest.mark.parametrize(("command", "is_running"), [("add", False), ("tag", True), ("choice", False)])
def test_only_the_public_file_is_bought_once_there_is_budget(live, home, simulator, command, is_running):  # noqa: F811
    with up(live) if is_running else nullcontext() as server:
        if is_running:
            server.ready_url()
        run_elsewhere(home, command)

    with up(live) as server:
        server.ready_url()
        assert run(live, "budget", "set", "10").returncode == 0
        until(lambda: set(job_states()) <= {"completed", "cancelled"}, 120)

    assert jobs_created(simulator) == 2


def test_a_data_directory_that_cannot_be_told_is_named_instead_of_a_promise(live, home):
    with closing(sqlite3.connect("parsegate-data/parsegate.db")) as database:
        database.execute("DROP TABLE schema_migration")

    output = run_elsewhere(home, "tag")

    assert f"PARSEGATE_DATA_DIR={Path('parsegate-data').resolve()}" in output
    assert "Protected" not in output


def test_a_simulated_result_ends_no_choice(home, simulator):  # noqa: F811
    pdf("in/wages.pdf")
    for flags in (["--simulator"], ["--mode", "local", "-o", "private"], ["--simulator"]):
        assert run(home, *PARSE, *flags).returncode == 0

    pdf("in/wages.pdf")
    assert run(real(simulator) | home, *PARSE).returncode == 0

    assert jobs_created(simulator) == 0
