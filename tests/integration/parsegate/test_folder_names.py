"""The commands in a folder whose name has characters that are special in a URL or a pattern."""

import shlex
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.commands.parse import at_noon, job_states, jobs_created, parse, pdf, real, run
from tests.support.system.processes import Program

pytestmark = pytest.mark.slow

PARSE = ("in", "-o", "out")


@pytest.fixture
def settings(simulator):
    return real(simulator) | at_noon() | {"PARSEGATE_REUSE_SECONDS": ""}


def enter(folder, monkeypatch):
    folder.mkdir(parents=True, exist_ok=True)
    monkeypatch.chdir(folder)


def test_nothing_is_written_outside_the_folder_and_only_the_first_run_is_billed(
    simulator, settings, tmp_path, monkeypatch
):
    name = "My%20Docs [2026], case #1, what now?"
    above = tmp_path / "above"
    enter(above / name, monkeypatch)
    word = pdf("in/a.pdf")

    parse(*PARSE, environment=settings)
    assert "1 unchanged" in parse(*PARSE, environment=settings)
    Path("in/a.pdf").rename("in/b.pdf")
    parse("in", "-o", "renamed", environment=settings)
    assert [path.name for path in above.iterdir()] == [name]

    monkeypatch.chdir((above / name).rename(above / "Closed"))
    parse("in", "-o", "moved", environment=settings)

    assert word in Path("moved/b.md").read_text()
    assert jobs_created(simulator) == 1


def test_an_earlier_database_stays_in_use_until_it_is_copied_in(simulator, settings, tmp_path, monkeypatch):
    enter(tmp_path / "Case #1", monkeypatch)
    pdf("in/a.pdf")
    parse(*PARSE, environment=settings | {"PARSEGATE_DATABASE_URL": f"sqlite:///{tmp_path}/Case%20"})

    repeated = run(settings, "parse", "in", "-o", "again")
    doctor = run(settings, "doctor")
    imported = run({"PARSEGATE_DATABASE_URL": "postgresql://127.0.0.1:1/new"}, "db", "import", "parsegate-data")
    with Program("up", "--port", "0", folder=Path.cwd(), environment=settings) as up:
        command = up.wait_for(r"^  (sqlite3 .*)$")[1]
        up.ready_url()
    assert all(command in done.stderr for done in (repeated, doctor, imported))
    assert (repeated.returncode, imported.returncode) == (0, 1)

    *_, source, statement = shlex.split(command)
    with closing(sqlite3.connect(source)) as earlier:
        earlier.execute(statement)

    assert "sqlite3" not in parse("in", "-o", "copied", environment=settings)
    assert (set(job_states()), jobs_created(simulator)) == ({"completed"}, 1)
