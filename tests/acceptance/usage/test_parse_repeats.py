"""A repeat starts its own server's workers only if its plan or the database has work for them."""

import sqlite3
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.commands.parse import job_states, parse, pdf, real
from tests.support.commands.parse_fixtures import in_tmp_path
from tests.support.provider.other_provider import serve_other_provider
from tests.support.system.processes import Program

__all__ = ["in_tmp_path"]

FOLDERS = ("in", "-o", "out")
STARTED = "The workers start."
COMMAND = f"""
from parsegate.cli import cli
from parsegate.runtime import stack

stack.check_parsers = lambda *_: print("{STARTED}")
cli()
"""


@pytest.fixture
def live():
    with serve_other_provider(cache_hours=0) as provider:
        settings = real(provider) | {"PARSEGATE_RETENTION_DAYS": "7"}
        pdf("in/a.pdf")
        parse(*FOLDERS, environment=settings)
        parse(*FOLDERS, environment=settings)  # This one finds the first reconciliation due.
        yield settings


def starts_workers(environment):
    arguments = ("-c", COMMAND, "parse", *FOLDERS)
    with Program(*arguments, folder=Path.cwd(), environment=environment, executable=sys.executable) as run:
        assert run.wait(120) == 0, run.output
    return STARTED in run.output


def test_only_a_repeat_with_a_new_file_starts_workers(live):
    assert not starts_workers(live)

    pdf("in/b.pdf", 2)

    assert starts_workers(live)
    assert job_states() == ["completed", "completed"]


@pytest.mark.parametrize(
    "statement",
    [
        pytest.param("UPDATE job SET finished_at = '2020' || substr(finished_at, 5)", id="retention"),
        pytest.param("UPDATE attempt SET due_at = settled_at, settled_at = NULL, billed = NULL", id="a late bill"),
        pytest.param("DELETE FROM setting WHERE name = 'round'", id="a reconciliation"),
    ],
)
def test_a_repeat_starts_workers_for_work_in_the_database(live, statement):
    with closing(sqlite3.connect("parsegate-data/parsegate.db")) as database, database:
        assert database.execute(statement).rowcount == 1

    assert starts_workers(live)
