"""A leading ``~`` or ``$HOME`` in the settings that say where the data is."""

import os
import shlex
from pathlib import Path
from types import SimpleNamespace

import pytest

from domain.config.trial_locations import sqlite_path
from domain.errors import BadSetting
from domain.settings import read_settings
from models.db.locations import configured_store_url, database_url
from models.storage.store import Store
from tests.support.system.processes import environment_without_settings

DATA = "PARSEGATE_DATA_DIR"
RESULTS = "PARSEGATE_RESULTS_URL"
DATABASE = "PARSEGATE_DATABASE_URL"
SPELLINGS = ["~", "$HOME", "${HOME}"]
FORMS = [
    (DATA, ""),
    *((RESULTS, scheme) for scheme in ("", "file://", "file:///")),
    *((DATABASE, scheme) for scheme in ("sqlite://", "sqlite:///", "sqlite:////")),
]
EARLIER_DATA = [
    (DATA, "~", "~/parsegate.db", "~"),
    (DATA, "~/x", "~/x/parsegate.db", "~/x"),
    (DATA, "$HOME/x", "$HOME/x/parsegate.db", "$HOME/x"),
    (DATA, "~/x", "~/x/parsegate.trial.db", "~/x"),
    (DATA, "~/x", "~/x/parsegate.db-moved", "~/x"),
    (DATA, "~/x", "~/x/secret-key", "~/x"),
    (DATA, "~/x", "~/x/store/files/result", "~/x"),
    (RESULTS, "$HOME/x", "$HOME/x/files/result", "$HOME/x"),
    (RESULTS, "file://$HOME/x", "$HOME/x/trial/files/result", "$HOME/x"),
    (DATABASE, "sqlite:///~/x.db", "~/x.db", "~/x.db"),
    (DATABASE, "sqlite:///$HOME/x.db", "$HOME/x.trial.db", "$HOME/x.db"),
    (DATABASE, "sqlite://~/x.db", "x.db", "x.db"),
]


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    """Both the home and the working directory have characters that need quoting."""
    for name in os.environ.keys() - environment_without_settings().keys():
        monkeypatch.delenv(name)
    folder = tmp_path / "Ann's work"
    folder.mkdir()
    monkeypatch.chdir(folder)
    home = tmp_path / "home #1 %41"
    monkeypatch.setenv("HOME", str(home))
    return home


def create(path):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).touch()


def from_file(line):
    Path(".env").write_text(line)
    return read_settings()


def path_of(name, settings):
    if name == RESULTS:
        return Store(configured_store_url(settings)).folder
    if name == DATABASE:
        return sqlite_path(database_url(settings)).absolute()
    return settings.data_dir.absolute()


def advised_assignment(name, settings, place):
    [warning] = [warning for warning in settings.location_warnings if f"set {name}" in warning]
    return name + warning.splitlines()[0].rpartition(f"set {name}")[2].removesuffix(f" in {place}")


@pytest.mark.parametrize("spelling", SPELLINGS)
@pytest.mark.parametrize(("name", "scheme"), FORMS)
def test_the_environment_can_name_the_home_directory(home, monkeypatch, name, scheme, spelling):
    monkeypatch.setenv(name, f"{scheme}{spelling}/x")
    settings = read_settings()
    assert path_of(name, settings) == home / "x"
    assert home / "x" in settings.private_paths


@pytest.mark.parametrize("quote", ["", "'", '"'])
@pytest.mark.parametrize("rest", ["", "/", "/x"])
@pytest.mark.parametrize("spelling", SPELLINGS)
def test_the_file_can_name_the_home_directory(home, spelling, rest, quote):
    assert from_file(f"{DATA}={quote}{spelling}{rest}{quote}").data_dir == Path(f"{home}{rest}")


@pytest.mark.parametrize("value", ["~ann/x", "~x", "$HOMEWORK/x", "./~/x", "a/$HOME", "/srv/~/x", "x"])
def test_other_paths_are_unchanged(value):
    assert from_file(f"{DATA}={value}").data_dir == Path(value)
    assert from_file(f"{RESULTS}={value}").results_url == value
    assert database_url(from_file(f"{DATABASE}=sqlite:///{value}")) == f"sqlite:///{value}"


def test_remote_locations_are_unchanged():
    assert from_file(f"{RESULTS}=s3://bucket/~/x").results_url == "s3://bucket/~/x"
    assert database_url(from_file(f"{DATABASE}=postgresql://u:$HOME@db/x")) == "postgresql://u:$HOME@db/x"


@pytest.mark.parametrize("is_empty", [False, True], ids=["unset", "empty"])
@pytest.mark.parametrize("spelling", SPELLINGS)
@pytest.mark.parametrize(("name", "scheme"), FORMS)
def test_without_the_variable_the_account_gives_the_home_directory(home, monkeypatch, name, scheme, spelling, is_empty):
    monkeypatch.setattr("pwd.getpwuid", lambda _: SimpleNamespace(pw_dir=str(home)))
    monkeypatch.delenv("HOME")
    if is_empty:
        monkeypatch.setenv("HOME", "")
    assert path_of(name, from_file(f"{name}={scheme}{spelling}/no-such-data")) == home / "no-such-data"


def test_data_that_was_stored_without_the_variable_stays_in_use(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", "")
    create(tmp_path / "x/parsegate.db")
    create(tmp_path / "x/files/result")
    assert path_of(DATA, from_file(f"{DATA}=${{HOME}}{tmp_path}/x")) == tmp_path / "x"
    assert path_of(RESULTS, from_file(f"{RESULTS}=~{tmp_path}/x")) == tmp_path / "x"


def test_an_unknown_home_directory_is_an_error_unless_there_is_earlier_data(monkeypatch):
    monkeypatch.delenv("HOME")
    monkeypatch.setattr("pwd.getpwuid", {}.__getitem__)
    with pytest.raises(BadSetting, match=DATA):
        from_file(f"{DATA}=~/x")
    create("~/x/parsegate.db")
    assert path_of(DATA, read_settings()) == Path.cwd() / "~/x"


@pytest.mark.parametrize("place", [".env", "the environment"])
@pytest.mark.parametrize(("name", "value", "file", "kept"), EARLIER_DATA)
def test_earlier_data_stays_in_use_and_the_advice_reaches_it_from_anywhere(
    tmp_path, monkeypatch, name, value, file, kept, place
):
    create(file)
    expected = Path.cwd() / kept
    if place != ".env":
        monkeypatch.setenv(name, value)
    settings = from_file(f"{name}={value}")
    assert path_of(name, settings) == expected

    monkeypatch.chdir(tmp_path)
    assignment = advised_assignment(name, settings, place)
    if place == ".env":
        Path(".env").write_text(assignment)
    else:
        monkeypatch.setenv(*shlex.split(assignment)[0].split("=", 1))
    advised = read_settings()
    assert (path_of(name, advised), advised.location_warnings) == (expected, ())


def test_the_advice_for_a_database_also_reaches_its_store(tmp_path, monkeypatch):
    create("~/x.db")
    settings = from_file(f"{DATABASE}=sqlite:///~/x.db")
    store = path_of(RESULTS, settings)

    monkeypatch.chdir(tmp_path)
    advised = from_file("\n".join(advised_assignment(name, settings, ".env") for name in (DATABASE, DATA)))
    assert path_of(RESULTS, advised) == store


def test_earlier_data_wins_over_data_in_the_home_directory(home):
    create("~/x/parsegate.db")
    [alone] = from_file(f"{DATA}=~/x").location_warnings
    create(home / "x/parsegate.db")
    settings = read_settings()
    assert settings.data_dir == Path.cwd() / "~/x"
    assert "other data" in settings.location_warnings[0]
    assert "other data" not in alone


@pytest.mark.parametrize("file", ["$HOME/x/lock", "$HOME/x/notes.txt", "$HOME/other/parsegate.db", "$HOME"])
@pytest.mark.parametrize(("name", "scheme"), FORMS)
def test_a_literal_folder_without_data_is_ignored(home, name, scheme, file):
    create(file)
    settings = from_file(f"{name}={scheme}$HOME/x")
    assert (path_of(name, settings), settings.location_warnings) == (home / "x", ())


def test_a_tilde_in_the_store_url_never_names_a_literal_folder(home):
    create("~/x/files/result")
    assert path_of(RESULTS, from_file(f"{RESULTS}=~/x")) == home / "x"


def test_a_link_to_the_home_directory_needs_no_warning(home):
    create(home / "x/parsegate.db")
    Path("~").symlink_to(home)
    assert from_file(f"{DATA}=~/x").location_warnings == ()
