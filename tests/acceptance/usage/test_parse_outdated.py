"""``parsegate parse`` renews the results of an earlier local parser, and never pays for that unasked."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path

import httpx
import pytest

from llamaparse.simulator import SimulatorSettings, serve
from tests.support.commands.parse import parse, real
from tests.support.provider.simulator_control import QUICK
from tests.support.samples.mixed_pdfs import mixed_pdf

ROUTED = ("--routing", "auto", "--tier", "agentic")


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("in").mkdir()


@pytest.fixture
def simulator():
    with serve(SimulatorSettings(**QUICK)) as server:
        yield server


def billed(simulator):
    return httpx.get(f"{simulator.base_url}/_sim/stats").json()["credits_billed"]


def store_as_earlier_release():
    for path in Path("parsegate-data").rglob("parsegate.db"):
        with closing(sqlite3.connect(path)) as database, database:
            database.execute("UPDATE job SET local_version = 1")
    with closing(sqlite3.connect("out/.parsegate/manifest.db")) as database, database:
        database.execute("UPDATE entries SET entry = json_remove(entry, '$.local_version')")


@pytest.mark.parametrize("folder", ["out", "another"])
def test_a_local_result_is_parsed_again_once(folder):
    Path("in/a.txt").write_text("A note.")
    parse("in", "-o", "out", "--mode", "local")
    store_as_earlier_release()
    assert "1 parsed." in parse("in", "-o", folder, "--mode", "local")
    assert "1 unchanged." in parse("in", "-o", folder, "--mode", "local")


@pytest.mark.parametrize(
    ("folder", "summary"), [("out", "1 parsed, 1 unchanged."), ("another", "1 parsed, 1 fetched.")]
)
def test_routed_pages_are_renewed_and_paid_pages_are_kept(simulator, folder, summary):
    Path("in/mixed.pdf").write_bytes(mixed_pdf("pT"))
    Path("in/paid.pdf").write_bytes(mixed_pdf("T"))
    parse("in", "-o", "out", *ROUTED, environment=real(simulator))
    store_as_earlier_release()
    assert summary in parse("in", "-o", folder, *ROUTED, environment=real(simulator))
    assert "2 unchanged." in parse("in", "-o", folder, *ROUTED, environment=real(simulator))
    assert billed(simulator) == 20


def test_a_renewal_that_would_be_billed_waits_for_retry_failed(simulator):
    Path("in/a.pdf").write_bytes(mixed_pdf("pT"))
    parse("in", "-o", "out", *ROUTED, environment=real(simulator))
    store_as_earlier_release()
    for path in Path("parsegate-data").rglob("*.json"):  # as if the table had been kept local too
        if '"provenance":"real"' in (stored := path.read_text()):
            path.write_text(stored.replace('"provenance":"real"', '"provenance":"local"'))
            assert len(json.loads(stored)["pages"]) == 2
    output = parse("in", "-o", "out", *ROUTED, environment=real(simulator))
    assert ("1 unchanged." in output, "--retry-failed" in output, billed(simulator)) == (True, True, 10)
    assert "1 parsed." in parse("in", "-o", "out", *ROUTED, "--retry-failed", environment=real(simulator))
