"""Which database a data directory uses if none is configured."""

import os
import shlex
import sqlite3
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from domain.config.servers import display_address
from domain.config.trial_locations import sqlite_path, trial_file, trial_sqlite_url
from domain.ids import token_digest
from domain.settings import read_settings
from models.db.default_database import decide_database, describe_earlier_database
from models.db.locations import database_url
from parsegate.cli.output import print_location_warnings
from parsegate.runtime.data_folder import is_internal

EARLIER_PLACES = {
    "Case #1": "Case ",
    "What now?": "What now",
    "My%20Docs": "My Docs/data/parsegate.db",
    'Ann\'s $HOME `id` "x" \\ ! #1': 'Ann\'s $HOME `id` "x" \\ ! ',
    "Ann's #1": "Ann's ",
}


def settings_of(folder, **more):
    return read_settings({"PARSEGATE_DATA_DIR": str(folder), **more}, dotenv=None)


def database_of(folder):
    return sqlite_path(database_url(settings_of(folder)))


def create(path):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch()
    return path


def fill(path):
    create(path).write_text("Not empty.")


@pytest.mark.parametrize("name", [*EARLIER_PLACES, "Invoices [2026]", "100%", "a\tb", os.fsdecode(b"caf\xe9 #1")])
def test_the_database_is_in_the_data_directory(tmp_path, name):
    own = tmp_path / name / "parsegate.db"
    url = database_url(settings_of(own.parent))

    assert sqlite_path(url) == own
    assert sqlite_path(trial_sqlite_url(url)) == trial_file(own)
    assert display_address(url) == str(own)


def test_an_explicit_url_keeps_its_meaning(tmp_path, capsys):
    create(tmp_path / "Case ")
    create(tmp_path / "Case #1/url")
    settings = settings_of(tmp_path / "Case #1", PARSEGATE_DATABASE_URL="sqlite:///My%20Docs/a.db?mode=rw")

    print_location_warnings(settings)

    assert (sqlite_path(database_url(settings)), capsys.readouterr().err) == (Path("My Docs/a.db"), "")


@pytest.mark.parametrize(("name", "place"), EARLIER_PLACES.items())
def test_a_folder_that_was_served_keeps_the_earlier_database(tmp_path, name, place):
    earlier = create(tmp_path / place)
    folder = create(tmp_path / name / "data/url").parent

    assert database_of(folder) == earlier
    assert describe_earlier_database(folder) is not None


@pytest.mark.parametrize(
    "files",
    [
        pytest.param(["Case "], id="a new folder"),
        pytest.param(["Case #1/url"], id="no earlier database"),
        pytest.param(["Case /notes.txt", "Case #1/url"], id="a folder at the earlier path"),
        pytest.param(["Case ", "Case #1/url", "Case #1/parsegate.db"], id="its own database"),
        pytest.param(["Case ", "Case #1/url", "Case #1/parsegate.db-moved"], id="imported"),
    ],
)
def test_every_other_folder_uses_its_own_database_without_a_warning(tmp_path, files):
    for name in files:
        fill(tmp_path / name)

    assert database_of(tmp_path / "Case #1") == tmp_path / "Case #1/parsegate.db"
    assert describe_earlier_database(tmp_path / "Case #1") is None


def test_the_empty_file_of_a_failed_copy_is_no_database(tmp_path):
    earlier = create(tmp_path / "Case ")
    create(tmp_path / "Case #1/url")
    create(tmp_path / "Case #1/parsegate.db")

    assert database_of(tmp_path / "Case #1") == earlier


def test_a_process_keeps_its_database_when_its_start_marks_the_folder_as_served(tmp_path):
    create(tmp_path / "Case ")
    first = database_of(tmp_path / "Case #1")

    create(tmp_path / "Case #1/url")

    assert database_of(tmp_path / "Case #1") == first == tmp_path / "Case #1/parsegate.db"
    assert describe_earlier_database(tmp_path / "Case #1") is None


def test_the_secrets_of_a_folder_with_an_earlier_database_are_no_documents(tmp_path):
    create(tmp_path / "Case ")
    create(tmp_path / "Case #1/url")

    assert is_internal(tmp_path / "Case #1/admin-token", tmp_path / "data")
    assert not is_internal(tmp_path / "Case #2/store", tmp_path / "data")


def with_token(database, token):
    with closing(sqlite3.connect(create(database))) as connection, connection:
        connection.execute("CREATE TABLE token AS SELECT ? AS token_sha256", (token_digest(token),))
    return database


@pytest.mark.parametrize(
    ("own_token", "earlier_token", "expected"),
    [
        pytest.param("older", "current", "Case ", id="served since it was renamed"),
        pytest.param("current", "current", "Case #1/parsegate.db", id="copied"),
        pytest.param("current", "other", "Case #1/parsegate.db", id="a neighbour's"),
        pytest.param("older", "other", "Case #1/parsegate.db", id="restored"),
    ],
)
def test_of_two_databases_the_one_that_was_used_last_stays_in_use(tmp_path, own_token, earlier_token, expected):
    with_token(tmp_path / "Case ", earlier_token)
    folder = with_token(tmp_path / "Case #1/parsegate.db", own_token).parent
    create(folder / "url")
    (folder / "admin-token").write_text("current\n")

    assert database_of(folder) == tmp_path / expected


@pytest.mark.tier("full")
def test_the_advised_commands_keep_a_superseded_database(tmp_path):
    with_token(tmp_path / "Case ", "current")
    own = with_token(tmp_path / "Case #1/parsegate.db", "older")
    older = own.read_bytes()
    create(own.with_name("url"))
    own.with_name("admin-token").write_text("current")

    subprocess.run(["bash", "-ec", "\n".join(advised_commands(own.parent))], check=True)
    decide_database.cache_clear()  # as in the next process

    assert (database_of(own.parent), own.with_name("parsegate.db.older").read_bytes()) == (own, older)


def advised_commands(folder):
    return [line.strip() for line in describe_earlier_database(folder).splitlines()[1:]]


def test_the_trial_is_copied_too_if_there_is_one(tmp_path):
    earlier = create(tmp_path / "Case ")
    folder = create(tmp_path / "Case #1/url").parent
    assert len(advised_commands(folder)) == 1

    create(trial_file(earlier))

    assert [shlex.split(command)[-2:] for command in advised_commands(folder)] == [
        [str(earlier), f"VACUUM INTO '{folder}/parsegate.db'"],
        [str(trial_file(earlier)), f"VACUUM INTO '{folder}/parsegate.trial.db'"],
    ]


@pytest.mark.tier("full")
@pytest.mark.parametrize(("name", "place"), EARLIER_PLACES.items())
def test_the_advised_command_copies_the_database_with_its_log(tmp_path, name, place):
    folder = create(tmp_path / name / "data/url").parent
    create(folder / "parsegate.db")  # as a failed copy leaves it
    with closing(sqlite3.connect(create(tmp_path / place))) as earlier:
        earlier.executescript("PRAGMA journal_mode = wal; CREATE TABLE paid (page); INSERT INTO paid VALUES (7);")
        [command] = advised_commands(folder)
        subprocess.run(["bash", "-c", command], check=True)
    decide_database.cache_clear()  # as in the next process

    assert (database_of(folder), describe_earlier_database(folder)) == (folder / "parsegate.db", None)
    with closing(sqlite3.connect(database_of(folder))) as own:
        assert own.execute("SELECT page FROM paid").fetchall() == [(7,)]
