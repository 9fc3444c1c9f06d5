"""An output folder that an earlier release wrote with its own server is continued without paying again."""

import os
from pathlib import Path

import httpx
import pytest

from parsegate_client import Client
from tests.support.commands.parse import at_noon, real, run
from tests.support.commands.parse_fixtures import in_tmp_path, simulator  # noqa: F401
from tests.support.database import KINDS
from tests.support.releases import WITH_PARSE, extract_release
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.system.processes import Program
from tests.support.system.servers import free_port

pytestmark = [pytest.mark.slow, pytest.mark.tier("full")]

PARSE = ("parse", "in", "-o", "out", "--tier", "cost_effective")
PAGE_CREDITS = 3
ONE_DOCUMENT_USD = "0.01"
"""Enough for one document but not two, at every release's price."""


class Installation:
    """One data directory and output folder. Each command starts its own server there."""

    def __init__(self, provider, release, settings):
        self._provider = provider
        self._settings = real(provider) | at_noon() | {"PARSEGATE_REUSE_SECONDS": ""} | settings
        self._on_release = {"PYTHONPATH": f"{release}{os.pathsep}{os.environ['PYTHONPATH']}"}

    def run(self, *arguments, status=0, **settings):
        done = run(self._settings | settings, *arguments)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    def run_release(self, *arguments, **settings):
        return self.run(*arguments, **self._on_release, **settings)

    def delete_documents(self):
        with Program("up", "--port", str(free_port()), folder=Path.cwd(), environment=self._settings) as up:
            url = up.ready_url()
            with Client(url, Path("parsegate-data/admin-token").read_text()) as client:
                for job in list(client.jobs()):
                    client.request("DELETE", f"/v1/documents/{job.job_id}")

    def billed_pages(self):
        return httpx.get(f"{self._provider.base_url}/_sim/stats").json()["credits_billed"] / PAGE_CREDITS


def write(*names):
    """Write documents with an easy page and a hard one."""
    Path("in").mkdir(exist_ok=True)
    for name in names:
        Path(f"in/{name}.pdf").write_bytes(mixed_pdf("pT", name))


@pytest.fixture(scope="module", params=WITH_PARSE)
def release(request, tmp_path_factory):
    return extract_release(request.param, tmp_path_factory.mktemp("release"))


@pytest.fixture(params=KINDS)
def installation(request, release, simulator, tmp_path):  # noqa: F811
    settings = {"HOME": str(tmp_path / "home"), "XDG_STATE_HOME": ""}
    if request.param != "sqlite":
        settings["PARSEGATE_DATABASE_URL"] = request.getfixturevalue("postgres_url")
    return Installation(simulator, release, settings)


@pytest.mark.parametrize("routing", ["provider", "auto"])
def test_paid_results_stay_and_serve_a_renamed_file_after_the_server_has_deleted_them(installation, routing):
    write("a", "b")
    installation.run_release(*PARSE, PARSEGATE_ROUTING=routing)
    billed = installation.billed_pages()
    installation.delete_documents()
    Path("in/b.pdf").rename("in/c.pdf")

    assert "1 copied, 1 unchanged" in installation.run(*PARSE, PARSEGATE_ROUTING=routing)
    assert installation.billed_pages() == billed > 0


def test_pages_that_a_setting_kept_local_are_bought_only_once_routing_is_off(installation):
    write("a")
    installation.run_release(*PARSE, PARSEGATE_ROUTING="auto")

    installation.run(*PARSE, PARSEGATE_ROUTING="auto")
    assert installation.billed_pages() == 1
    assert "1 parsed" in installation.run(*PARSE, PARSEGATE_ROUTING="provider")
    assert installation.billed_pages() == 2


def test_waiting_jobs_are_continued_or_cancelled(installation):
    write("a", "b", "c")
    installation.run_release(*PARSE, status=1, PARSEGATE_DAILY_BUDGET_USD=ONE_DOCUMENT_USD)
    assert installation.billed_pages() == 2
    excluded = next(name for name in "abc" if not Path(f"out/{name}.md").exists())

    assert "1 parsed, 1 unchanged" in installation.run(*PARSE, "--exclude", f"{excluded}.pdf")
    assert installation.billed_pages() == 4


@pytest.mark.parametrize("release", ["86abaa42"], indirect=True)
def test_the_choices_tags_and_guesses_of_0_15_hold_until_a_run_lifts_them(installation):
    write("chosen", "tagged", "gone")
    installation.run_release("parse", "in/tagged.pdf", "in/gone.pdf", *PARSE[2:], "--tag", "local-only")
    installation.run_release(*PARSE, "--mode", "local")
    Path("in/gone.pdf").unlink()
    write("guessed")
    installation.run_release(*PARSE)

    installation.run(*PARSE)
    installation.run("parse", "in/chosen.pdf", PARSEGATE_DATA_DIR="other-data", PARSEGATE_DATABASE_URL="")
    assert installation.billed_pages() == 0
    assert "no places" in installation.run("local", "list", "-o", "out")

    installation.run(*PARSE, "--upload-local")
    assert installation.billed_pages() == 2
    installation.run("parse", "in/guessed.pdf", *PARSE[2:], "--upload-local")
    assert installation.billed_pages() == 4


@pytest.mark.parametrize("release", ["47614063"], indirect=True)
def test_the_choices_and_places_of_0_16_hold_and_it_still_reads_the_home_directory(installation):
    write("chosen", "by-setting")
    Path("in/hr").mkdir()
    installation.run_release("parse", "in/hr", *PARSE[2:], "--tag", "local-only")
    installation.run_release("parse", "in/chosen.pdf", *PARSE[2:], "--mode", "local")
    installation.run_release(*PARSE, PARSEGATE_MODE="local")
    for name in ("chosen", "by-setting", "hr/wages"):
        Path(f"in/{name}.pdf").write_bytes(mixed_pdf("pT", f"edited {name}"))

    installation.run(*PARSE)
    assert installation.billed_pages() == 0
    installation.run(*PARSE, "--upload-local")
    assert installation.billed_pages() == 4

    installation.run("local", "add", "in/hr")
    assert "in/hr" in installation.run_release("local", "list")
    old_data = {"PARSEGATE_DATA_DIR": "old-data", "PARSEGATE_DATABASE_URL": ""}
    installation.run_release("parse", "in/hr", "-o", "old", **old_data)
    assert installation.billed_pages() == 4
