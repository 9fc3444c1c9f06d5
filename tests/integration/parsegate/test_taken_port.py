"""``parse`` has ended, and another program listens on the port that its data directory recorded."""

import json
import sysconfig
from contextlib import contextmanager
from pathlib import Path

import pytest

from domain.config.sources import URL_FILE
from tests.support.system.processes import Program, run_in
from tests.support.system.raw_server import RawServer, answering, reply

pytestmark = pytest.mark.slow

PARSEGATE = str(Path(sysconfig.get_path("scripts"), "parsegate"))


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("parsed")
    (folder / "a.txt").write_text("About leave.")
    assert run_in(folder, PARSEGATE, "parse", "a.txt", "-o", "out", "--mode", "local").returncode == 0
    return folder


@contextmanager
def web_server(status):
    with RawServer(answering(reply(status, "Something else"))) as server:
        yield server.url


@pytest.fixture(params=[200, 503, "another installation"])
def taken_port(request, folder, tmp_path):
    if request.param == "another installation":
        with Program("up", "--port", "0", folder=tmp_path) as other:
            (folder / "parsegate-data" / URL_FILE).write_text(other.ready_url())
            yield
    else:
        with web_server(request.param) as url:
            (folder / "parsegate-data" / URL_FILE).write_text(url)
            yield


def test_commands_act_as_if_no_server_ran(folder, taken_port):
    listed = run_in(folder, PARSEGATE, "jobs", "list", "--json")
    submitted = run_in(folder, PARSEGATE, "submit", "a.txt")

    assert listed.returncode == 0, listed.stderr
    assert [job["filename"] for job in json.loads(listed.stdout)["items"]] == ["a.txt"]
    assert submitted.returncode != 0
    assert "Start it with 'parsegate up'" in submitted.stderr


def test_a_configured_address_is_never_replaced_by_the_stored_data(folder):
    with web_server(200) as url:
        listed = run_in(folder, "env", f"PARSEGATE_URL={url}", PARSEGATE, "jobs", "list")

    assert listed.returncode != 0
    assert "is not Parsegate" in listed.stderr
