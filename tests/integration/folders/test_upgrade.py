"""An output folder that an earlier release wrote is continued without paying again. Release 0.1.0 had no ``parse``."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from domain.settings import Routing
from tests.integration.folders.history import Request
from tests.integration.folders.outputs import read_outputs
from tests.integration.folders.site import running_site
from tests.support.database import KINDS
from tests.support.releases import extract_release
from tests.support.system.processes import environment_without_settings
from tests.support.waiting import until

ARGUMENTS = ("parse", "in", "-o", "out")


@pytest.fixture(scope="module", params=KINDS)
def site(request, tmp_path_factory):
    with running_site(tmp_path_factory.mktemp("server"), request.param) as running:
        yield running


@pytest.fixture(
    scope="module",
    params=[
        *("f4f12f4", "2750e616", "ec9e14f4", "c9a124ad", "a8322859"),
        *("5dddd8c1", "b8467679", "b08768e8", "d59d0a05", "c3b34e42", "bd35077f", "9cca3ff2", "9ccb4a43"),
        *("130f26ca", "db43215d", "6c52c4c7", "501c3b44"),
    ],
)
def release(request, tmp_path_factory):
    return extract_release(request.param, tmp_path_factory.mktemp("release"))


def parse_with_release(release, site, setting, status=0):
    environment = environment_without_settings() | site.connect(setting)
    environment["PYTHONPATH"] = f"{release}{os.pathsep}{os.environ['PYTHONPATH']}"
    with subprocess.Popen([sys.executable, "-m", "parsegate", *ARGUMENTS], env=environment) as process:
        until(lambda: site.finish_jobs() or process.poll() is not None, 120)
    assert process.returncode == status


@pytest.mark.slow
@pytest.mark.parametrize("setting", list(Routing))
def test_results_stay_and_serve_a_renamed_file_after_the_server_has_deleted_them(release, history, site, setting):
    history.write("in/a.pdf")
    history.write("in/b.pdf")
    parse_with_release(release, site, setting)
    history.delete_at_server()
    history.rename("in/b.pdf", "in/c.pdf")

    assert "1 copied, 1 unchanged" in site.run(*ARGUMENTS, routing=setting).output
    assert site.jobs() == []


@pytest.mark.slow
def test_pages_that_a_setting_kept_local_are_replaced_only_once_routing_is_off(release, history, site):
    history.write("in/a.pdf")
    parse_with_release(release, site, Routing.AUTO)

    assert "1 unchanged" in site.run(*ARGUMENTS, routing=Routing.AUTO).output
    assert "1 parsed" in site.run(*ARGUMENTS).output
    assert read_outputs("out")[Path("out/a.md")].is_all_paid
    assert sum(job["credits"] for job in site.jobs()) == 6


@pytest.mark.slow
def test_the_waiting_jobs_of_an_earlier_release_are_continued_or_cancelled(release, history, site):
    history.write("in/a.pdf")
    history.parse(Request(output="first"))  # A budget that has paid for something defers a job instead of rejecting it.
    for name in "abc":
        history.write(f"in/{name}.pdf")
    with site.budget(6):
        parse_with_release(release, site, Routing.PROVIDER, status=1)
    excluded = next(job["filename"] for job in site.jobs() if job["state"] == "deferred")
    before = site.billed()
    site.is_own_server = True

    outcome = site.run(*ARGUMENTS, "--exclude", excluded)

    assert "1 parsed, 1 unchanged" in outcome.output
    assert outcome.price == outcome.cost == site.billed() - before == 6
