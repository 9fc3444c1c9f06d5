"""The data directories of earlier releases, on which an upgrade must pay, upload and refuse nothing."""

import os
from pathlib import Path

import httpx
import pytest

from tests.support.commands.parse import at_noon, pdf, real, run
from tests.support.commands.parse_fixtures import simulator  # noqa: F401
from tests.support.releases import extract_release

pytestmark = [pytest.mark.slow, pytest.mark.tier("full")]
PARSE = ("parse", "letter.pdf", "--routing", "provider")


def on_release(commit, tmp_path_factory):
    release = extract_release(commit, tmp_path_factory.mktemp("release"))
    return {"PYTHONPATH": f"{release}{os.pathsep}{os.environ['PYTHONPATH']}"}


@pytest.fixture(scope="module")
def on_0_13_3(tmp_path_factory):
    return on_release("3524443d", tmp_path_factory)


@pytest.fixture
def parse_in(simulator, tmp_path, monkeypatch):  # noqa: F811
    """Parse a folder's own letter, and return how many files and jobs the provider has then."""
    home = {"HOME": str(tmp_path / "home"), "XDG_STATE_HOME": "", "PARSEGATE_REUSE_SECONDS": ""}

    def parse_in(name, *, status=0, **settings):
        letter = tmp_path / name / "letter.pdf"
        word = None if letter.exists() else pdf(letter)
        monkeypatch.chdir(letter.parent)
        done = run(real(simulator) | at_noon() | home | settings, *PARSE)
        assert done.returncode == status, done.stderr
        assert status or (word or "on page 0") in done.stdout
        stats = httpx.get(f"{simulator.base_url}/_sim/stats").json()
        return stats["files"], stats["jobs_created"]

    return parse_in


def test_two_folders_with_one_key_go_on_and_a_new_third_stops(parse_in, on_0_13_3):
    parse_in("a", **on_0_13_3)
    before = parse_in("b", **on_0_13_3)
    assert not Path("parsegate-data/.gitignore").exists()

    assert [parse_in("a"), parse_in("b"), parse_in("a")] == [before] * 3
    assert Path("parsegate-data/.gitignore").exists()
    assert parse_in("c", status=1) == before


def test_postgresql_goes_on_beside_an_old_sqlite_file(parse_in, on_0_13_3, postgres_url):
    parse_in("a", **on_0_13_3)
    before = parse_in("a", PARSEGATE_DATABASE_URL=postgres_url, **on_0_13_3)

    assert parse_in("a", PARSEGATE_DATABASE_URL=postgres_url) == before


def test_a_database_outside_its_folder_stays_in_use(parse_in, tmp_path, tmp_path_factory, postgres_url):
    on_0_13_2 = on_release("501c3b44", tmp_path_factory)
    parse_in("Case #1", **on_0_13_2)
    before = parse_in("Case #2", **on_0_13_2)
    assert (tmp_path / "Case ").is_file()

    assert [parse_in("Case #1"), parse_in("Case #2"), parse_in("Case #1")] == [before] * 3
    assert not Path("parsegate-data/parsegate.db").exists()
    assert parse_in("Case #1", status=1, PARSEGATE_DATABASE_URL=postgres_url) == before


def test_results_outside_a_folder_with_two_colons_still_open(parse_in, on_0_13_3, tmp_path):
    before = parse_in("a::b", **on_0_13_3)
    earlier_files = set((tmp_path / "a/files").rglob("*"))
    assert earlier_files

    assert parse_in("a::b") == before
    assert set((tmp_path / "a/files").rglob("*")) == earlier_files
