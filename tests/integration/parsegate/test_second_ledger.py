"""One API key in several working directories, and what keeps a data directory's secrets."""

import re
import shlex
import shutil
import subprocess
from pathlib import Path

import httpx
import pytest

from tests.support.commands.parse import at_noon, jobs_created, pdf, real, run
from tests.support.commands.parse_fixtures import simulator  # noqa: F401
from tests.support.provider.simulator_control import API_KEY
from tests.support.system.processes import Program

pytestmark = [pytest.mark.slow, pytest.mark.tier("full")]
in_default_tier = pytest.mark.tier("default")


class Folders:
    """Runs commands in working directories that share a home directory and a provider."""

    def __init__(self, root, provider, monkeypatch):
        self.root, self.provider, self._monkeypatch = root, provider, monkeypatch
        home = {"HOME": str(root / "home"), "XDG_STATE_HOME": "", "PARSEGATE_REUSE_SECONDS": ""}
        self.settings = real(provider) | at_noon() | home
        pdf(root / "letter.pdf")

    def enter(self, name):
        (self.root / name).mkdir(exist_ok=True)
        self._monkeypatch.chdir(self.root / name)

    def parse(self, name, *options, status=0, **settings):
        self.enter(name)
        done = run(self.settings | settings, "parse", "../letter.pdf", "--routing", "provider", *options)
        assert done.returncode == status, done.stderr
        return done.stderr

    def up(self, name, **settings):
        self.enter(name)
        return Program("up", "--port", "0", folder=self.root / name, environment=self.settings | settings)

    @property
    def paid(self):
        return jobs_created(self.provider)


@pytest.fixture
def folders(simulator, tmp_path, monkeypatch):  # noqa: F811
    return Folders(tmp_path, simulator, monkeypatch)


def advised_directories(error):
    """Paste each advised command into a shell, and return what a program started there gets."""
    lines = re.findall(r"(?:export )?PARSEGATE_DATA_DIR=.*", error)
    scripts = [f"unset PARSEGATE_DATA_DIR\n{line}\nprintenv PARSEGATE_DATA_DIR" for line in lines]
    return [subprocess.check_output(["sh", "-c", script], text=True).rstrip("\n") for script in scripts]


@in_default_tier
def test_a_second_directory_stops_before_it_pays_and_can_share_the_first(folders, tmp_path):
    folders.parse("a")

    shared, own = advised_directories(folders.parse("b c", status=1))
    folders.parse("b c", PARSEGATE_DATA_DIR=shared)

    assert (shared, own, folders.paid) == (f"{tmp_path}/a/parsegate-data", f"{tmp_path}/b c/parsegate-data", 1)
    [note] = [path for path in (tmp_path / "home").rglob("*") if path.is_file()]
    assert API_KEY not in note.read_text()


def test_the_stop_lasts_until_the_directory_is_named_once_and_then_survives_a_move(folders, tmp_path):
    folders.parse("a")
    folders.parse("b", status=1)
    with folders.up("b") as server:
        assert server.wait() == 1

    folders.parse("b", PARSEGATE_DATA_DIR=advised_directories(server.output)[1])
    (tmp_path / "b").rename(tmp_path / "c")
    folders.parse("c")

    assert folders.paid == 2


def test_runs_that_use_no_key_neither_stop_nor_count(folders):
    folders.parse("a", "--dry-run")
    folders.parse("a", "--simulator")
    folders.parse("a", PARSEGATE_MODE="local")
    folders.parse("b", "--upload-local")

    folders.parse("a", "--simulator")
    folders.parse("a", "--mode", "local")
    folders.parse("a", PARSEGATE_MODE="local")

    folders.parse("a", "--mode", "real", status=1, PARSEGATE_MODE="local")
    assert folders.paid == 1


@in_default_tier
def test_a_local_run_in_another_directory_keeps_its_file_local_until_it_is_bought(folders):
    folders.parse("hr", "--mode", "local")

    folders.parse("parent", "-o", "out")
    assert folders.paid == 0

    folders.parse("parent", "-o", "out", "--upload-local")
    assert folders.paid == 1


def test_submit_to_a_local_server_keeps_its_file_local_in_other_directories_too(folders):
    with folders.up("b", PARSEGATE_MODE="local", LLAMA_CLOUD_API_KEY="") as server:
        server.ready_url()
        run(folders.settings, "submit", "../letter.pdf").check_returncode()

    folders.parse("a")

    assert folders.paid == 0


def test_doctor_predicts_the_stop_and_records_nothing(folders, tmp_path):
    folders.enter("b")
    run(folders.settings, "db", "migrate").check_returncode()
    assert run(folders.settings, "doctor").returncode == 0
    assert not (tmp_path / "home/.local/state/parsegate").exists()
    folders.parse("a")
    folders.enter("b")

    done = run(folders.settings, "doctor")

    assert done.returncode == 1
    for advised in advised_directories(done.stdout.partition("\n\n")[0]):  # The settings follow.
        assert Path(advised).is_dir()
        assert run(folders.settings | {"PARSEGATE_DATA_DIR": advised}, "doctor").returncode == 0
    assert run(folders.settings | {"PARSEGATE_MODE": "local"}, "doctor").returncode == 0
    folders.parse("b", status=1)


def test_a_local_server_starts_but_cannot_be_switched_to_the_key(folders):
    folders.parse("a")

    with folders.up("b", PARSEGATE_MODE="local") as server:
        server.ready_url()
        switch = run(folders.settings, "mode", "set", "real")

    assert switch.returncode == 1


def test_another_key_or_a_deleted_directory_stops_nothing(folders, tmp_path):
    folders.parse("a")
    folders.parse("b", LLAMA_CLOUD_API_KEY="llx-other")

    shutil.rmtree(tmp_path / "a/parsegate-data")

    folders.parse("b")


def test_a_home_directory_that_cannot_be_written_stops_nothing(folders, tmp_path):
    (tmp_path / "home").write_text("Not a folder.")

    folders.parse("a")
    folders.parse("b")


def test_of_two_servers_that_start_at_once_one_stops(folders):
    with folders.up("a") as first, folders.up("b") as second:
        lines = [server.wait_for(r"^ready on|PARSEGATE_DATA_DIR=")[0] for server in (first, second)]

    assert sorted(lines) == ["PARSEGATE_DATA_DIR=", "ready on"]


def test_a_directory_that_a_migration_made_is_stopped_too(folders):
    folders.parse("a")
    folders.enter("b")
    assert run(folders.settings, "db", "migrate").returncode == 0

    folders.parse("b", status=1)


@pytest.mark.parametrize("data_dir", ["", "."])
def test_git_takes_the_users_files_but_none_of_parsegates(folders, data_dir):
    folders.parse("a", PARSEGATE_DATA_DIR=data_dir)
    Path("notes.txt").write_text("Mine.")

    subprocess.run(["git", "init", "--quiet"], check=True)

    assert subprocess.check_output(["git", "ls-files", "--others", "--exclude-standard"]) == b"notes.txt\n"


def test_a_projects_own_gitignore_gets_the_missing_lines_once(folders):
    folders.enter("a")
    Path(".gitignore").write_bytes(b"# caf\xe9\r\n*.log")
    Path("mine.log").write_text("Ignored before.")
    folders.parse("a", PARSEGATE_DATA_DIR=".")
    once = Path(".gitignore").read_bytes()
    folders.parse("a", PARSEGATE_DATA_DIR=".")

    subprocess.run(["git", "init", "--quiet"], check=True)

    assert subprocess.check_output(["git", "ls-files", "--others", "--exclude-standard"]) == b".gitignore\n"
    assert Path(".gitignore").read_bytes() == once


@pytest.mark.parametrize("is_served", [False, True])
@pytest.mark.parametrize("turned_off", [{"LLAMA_CLOUD_API_KEY": ""}, {"SERVICE_MODE": "mock"}])
def test_a_command_stays_local_if_the_environment_turns_off_dotenv(folders, turned_off, is_served, request):
    folders.enter("a")
    Path(".env").write_text(f"LLAMA_CLOUD_API_KEY={folders.settings.pop('LLAMA_CLOUD_API_KEY')}\nPARSEGATE_MODE=real")
    if is_served:
        server = folders.up("a")
        request.addfinalizer(server.stop)
        server.ready_url()
        pdf("other.pdf")
        assert run(folders.settings | turned_off, "submit", "other.pdf", "--wait").returncode == 0

    folders.parse("a", **turned_off)
    folders.parse("a")
    assert httpx.get(f"{folders.provider.base_url}/_sim/stats").json()["files"] == folders.paid == 0

    folders.parse("a", "--upload-local")
    assert folders.paid == 1


@pytest.mark.parametrize("way_out", ["setting", "copy", "afresh"])
def test_leaving_out_the_usual_store_is_refused(folders, tmp_path, way_out):
    store = {"PARSEGATE_RESULTS_URL": str(tmp_path / "the store")}
    folders.parse("a", **store)

    error = folders.parse("a", status=1)
    assert "accept-store" in error
    assert run(folders.settings, "doctor").returncode == 1

    if way_out == "copy":
        subprocess.run(shlex.split(error.splitlines()[-1]), check=True)
    elif way_out == "afresh":
        assert run(folders.settings, "db", "accept-store", "--yes").returncode == 0
        pdf("../letter.pdf")
    folders.parse("a", **(store if way_out == "setting" else {}))
    assert folders.paid == (2 if way_out == "afresh" else 1)


@pytest.mark.parametrize("option", ["--dry-run", "--simulator", "--mode=local"])
def test_a_free_run_with_another_store_does_not_make_it_the_usual_one(folders, tmp_path, option):
    folders.parse("a", option, PARSEGATE_RESULTS_URL=str(tmp_path / "once"))
    pdf(tmp_path / "letter.pdf")

    folders.parse("a")


def test_one_paid_run_with_another_store_leaves_the_usual_one_working(folders, tmp_path):
    folders.parse("a")
    first = (tmp_path / "letter.pdf").read_bytes()
    pdf(tmp_path / "letter.pdf")
    folders.parse("a", PARSEGATE_RESULTS_URL=str(tmp_path / "once"))
    (tmp_path / "letter.pdf").write_bytes(first)

    folders.parse("a")

    assert folders.paid == 2


@pytest.mark.parametrize("way_out", ["import", "afresh"])
def test_only_setting_a_postgresql_url_is_refused(folders, postgres_url, way_out):
    folders.parse("a b")
    folders.settings["PARSEGATE_DATABASE_URL"] = postgres_url

    error = folders.parse("a b", status=1)
    assert run(folders.settings, "doctor").returncode == 1

    if way_out == "import":
        command = re.search(r"'parsegate (db import .*)'\. ", error)[1]
        assert run(folders.settings, *shlex.split(command), "--yes").returncode == 0
    else:
        folders.parse("a b", PARSEGATE_DATA_DIR="new", PARSEGATE_RESULTS_URL="parsegate-data/store")
    folders.parse("a b")  # Once PostgreSQL has a job, the SQLite file stops nothing.
    assert folders.paid == (1 if way_out == "import" else 2)


def test_a_trial_on_postgresql_starts_beside_sqlite_and_does_not_count_as_its_first_job(folders, postgres_url):
    folders.parse("a")
    folders.settings["PARSEGATE_DATABASE_URL"] = postgres_url

    folders.parse("a", "--simulator")

    folders.parse("a", status=1)
    assert folders.paid == 1
