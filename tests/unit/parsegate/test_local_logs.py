"""The home directory's log of the files that stay local."""

import errno
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from domain.errors import StoreUnavailable
from parsegate.cli.local_memory.files import File
from parsegate.cli.local_memory.home import DATABASE, HomeLog
from parsegate.cli.local_memory.log import Fact, Place
from parsegate.cli.local_memory.places import Places

CONTENT = "a" * 64


@pytest.fixture(autouse=True)
def database(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    return tmp_path / "parsegate" / DATABASE


def test_an_older_fact_replaces_no_later_one():
    log = HomeLog()
    later = Place("/hr", "/hr", is_folder=False, is_on=True, time_ns=2)
    log.save_facts({CONTENT: Fact(True, 2)})
    log.save_places([later])

    log.save_facts({CONTENT: Fact(False, 1)})
    log.save_places([Place("/hr", "/hr", is_folder=False, is_on=False, time_ns=1)])

    assert (log.facts([CONTENT]), log.all_places()) == ({CONTENT: Fact(True, 2)}, [later])


def test_only_what_every_run_excluded_is_no_part_of_a_place(tmp_path):
    for patterns in (["a.pdf", "both.pdf"], ["b.pdf", "both.pdf"]):
        Places(HomeLog()).make([str(tmp_path)], [], patterns)
    files = [File(name, (str(tmp_path / name),)) for name in ("a.pdf", "b.pdf", "both.pdf")]

    assert [file.content for file in Places(HomeLog()).find(files)] == ["a.pdf", "b.pdf"]


@pytest.mark.parametrize("number", [errno.ESTALE, errno.EIO])
def test_a_drive_that_fails_is_not_taken_for_an_empty_log(monkeypatch, number):
    def fail(*_, **__):
        raise OSError(number, "The drive has failed")

    HomeLog().save_facts({CONTENT: Fact(True, 1)})

    with monkeypatch.context() as patch, pytest.raises(StoreUnavailable):
        patch.setattr(Path, "stat", fail)
        HomeLog().folder_places()


def test_a_drive_without_locks_keeps_no_empty_log(database, monkeypatch):
    def fail(*_, **__):
        raise sqlite3.OperationalError("disk I/O error")

    monkeypatch.setattr(sqlite3, "connect", fail)
    log = HomeLog()
    log.save_facts({CONTENT: Fact(True, 1)})
    assert log.has_failed_to_write
    assert not database.exists()

    database.touch()
    assert HomeLog().chosen_contents() == set()


def test_a_log_without_the_newer_tables_is_read(database, tmp_path):
    Places(HomeLog()).make([str(tmp_path)], [])
    with closing(sqlite3.connect(database)) as connection:
        connection.executescript("DROP TABLE place_inodes; DROP TABLE place_contents")
    file = File(CONTENT, (str(tmp_path / "a.pdf"),))

    assert file in Places(HomeLog(), dry_run=True).find([file])
