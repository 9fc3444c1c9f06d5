"""A command's own server leaves the installation's mode and tokens alone, and keeps to its quote."""

import re
import sqlite3
import sys
from contextlib import closing, contextmanager
from pathlib import Path

import httpx
import pytest
from PIL import Image

from tests.support.commands.parse import job_states, parse, pdf, real
from tests.support.commands.parse_fixtures import in_tmp_path
from tests.support.plan import PRO_PLAN
from tests.support.provider.other_provider import serve_other_provider
from tests.support.samples.fifty_documents import stats_of
from tests.support.system.processes import Program
from tests.support.waiting import until

__all__ = ["in_tmp_path"]

FOLDERS = ("in", "-o", "out")
LOCAL_RETRY = (*FOLDERS, "--mode", "local", "--retry-failed")
TOKEN = Path("parsegate-data/admin-token")
NO_OCR = {"PATH": str(Path(sys.executable).parent)}
USD_PER_CREDIT = 0.00125
WITHOUT_WORKERS = """
from parsegate.cli.parse.server.own_server import OwnServer
OwnServer.start_work = lambda *_: None
"""
WITH_BACKLOG = """
import threading
from actors.scheduler import retention
from parsegate.cli.parse.server.own_server import OwnServer

retention.BATCH = 1
apply_retention, start_work = retention.apply_retention, OwnServer.start_work
is_done = threading.Event()
retention.apply_retention = lambda context: apply_retention(context) or is_done.set()
OwnServer.start_work = lambda *arguments: (start_work(*arguments), is_done.wait())
"""
"""Two expired documents are more than a batch, and the clean-up ends before the first submission."""


@pytest.fixture
def provider():
    with serve_other_provider(cache_hours=0) as server:
        yield server


@pytest.fixture
def live(provider):
    settings = real(provider) | PRO_PLAN | {"PARSEGATE_RETENTION_DAYS": "7"}
    del settings["PARSEGATE_REUSE_SECONDS"]
    return settings


@contextmanager
def running_up(environment):
    with Program("up", "--port", "0", folder=Path.cwd(), environment=environment) as up:
        url = up.ready_url()
        with httpx.Client(base_url=url, headers=admin_header(), timeout=30) as http:
            yield http


def admin_header():
    return {"Authorization": f"Bearer {TOKEN.read_text().strip()}"}


def patched_parse(patch, *arguments, environment):
    code = f"{patch}\nfrom parsegate.cli import cli\ncli()"
    return Program(
        "-c", code, "parse", *arguments, folder=Path.cwd(), environment=environment, executable=sys.executable
    )


def query(statement):
    with closing(sqlite3.connect("parsegate-data/parsegate.db")) as database, database:
        return database.execute(statement).fetchall()


def expire_all():
    query("UPDATE job SET finished_at = '2020' || substr(finished_at, 5)")


def count_deleted():
    return len(query("SELECT 1 FROM erasure"))


def billed(provider):
    return float(stats_of(provider.base_url)["credits_billed"])


def credits_after(label, output):
    found = re.search(rf"{label}[^$\n]*\$([\d.]*\d)", output)
    return round(float(found[1]) / USD_PER_CREDIT) if found else 0


def fail_a_scan(*flags):
    Path("in").mkdir()
    Image.radial_gradient("L").save("in/scan.png")
    parse(*FOLDERS, *flags, environment=NO_OCR, status=1)
    assert job_states() == ["failed"]


@pytest.mark.parametrize(
    ("switches", "before", "after", "credits"),
    [(True, "", "", 0), (True, "real", "real", 0), (True, "", "hybrid", 0), (False, "", "", 3)],
)
def test_a_keyless_dry_run_does_not_decide_the_next_mode(provider, live, switches, before, after, credits):
    pdf("in/a.pdf")
    with running_up(live | {"PARSEGATE_MODE": before}) as http:
        if switches:
            http.put("/v1/mode", json={"mode": "local"}).raise_for_status()
    parse(*FOLDERS, "--dry-run")

    with running_up(live | {"PARSEGATE_MODE": after}):
        output = parse(*FOLDERS)

    assert credits_after("Cost:", output) == billed(provider) == credits


@pytest.mark.parametrize("shell_has_key", [True, False])
def test_the_next_start_does_not_upload_an_interrupted_local_retry(provider, live, shell_has_key):
    fail_a_scan()
    with patched_parse(WITHOUT_WORKERS, *LOCAL_RETRY, environment=live if shell_has_key else {}) as run:
        until(lambda: len(job_states()) == 2, 60)
        run.kill()

    with running_up(live):
        until(lambda: set(job_states()) <= {"completed", "failed"}, 60)

    assert stats_of(provider.base_url)["uploads"] == 0


def test_a_failed_document_id_gets_a_job_that_stays_local():
    fail_a_scan("--document-id", "scan")

    parse(*LOCAL_RETRY, "--document-id", "scan", environment=NO_OCR, status=1)

    assert query("SELECT mode FROM job ORDER BY created_at") == [("mock",), ("mock",)]


@pytest.mark.parametrize("again", [("in", "-o", "other"), (*FOLDERS, "--format", "json")], ids=["folder", "format"])
@pytest.mark.parametrize("is_expired", [True, False])
def test_the_quote_is_the_bill_with_retention(provider, live, again, is_expired):
    pdf("in/a.pdf", 4)
    parse(*FOLDERS, environment=live)
    first_bill = billed(provider)
    if is_expired:
        expire_all()

    dry_run = parse(*again, "--dry-run", environment=live)
    assert count_deleted() == 0
    output = parse(*again, environment=live)

    expected = first_bill if is_expired else 0
    assert credits_after("Quote:", output) == credits_after("Cost:", output) == expected
    assert billed(provider) == first_bill + expected
    assert ("may rise" in dry_run) is is_expired


def test_a_long_cleanup_spares_only_the_documents_that_the_quote_counts_on(provider, live):
    for name in ("first", "in", "last"):
        pdf(f"{name}/a.pdf", 4)
        parse(name, "-o", f"{name}-parsed", environment=live)
    first_bill = billed(provider)
    expire_all()

    with patched_parse(WITH_BACKLOG, *FOLDERS, environment=live) as run:
        assert run.wait(120) == 0, run.output

    assert credits_after("Quote:", run.output) == billed(provider) - first_bill == 0
    assert count_deleted() == 2


def test_a_local_run_deletes_expired_documents_and_keeps_its_own_jobs(live):
    pdf("in/a.pdf")
    parse(*FOLDERS, "--mode", "local", environment=live)
    expire_all()

    parse(*FOLDERS, "--mode", "local", "--format", "json", environment=live)

    assert (count_deleted(), job_states()) == (1, ["completed", "completed"])


def test_an_expired_tag_still_protects_the_run_that_deletes_it(provider, live):
    pdf("in/a.pdf")
    parse(*FOLDERS, "--tag", "local-only", environment=live)
    expire_all()

    parse("in", "-o", "other", environment=live)

    assert stats_of(provider.base_url)["uploads"] == 0


@pytest.mark.parametrize("command", ["parse", "up"])
def test_a_second_data_folder_leaves_the_admin_token_valid(postgres_url, tmp_path, command):
    pdf("in/a.pdf")
    shared = {"PARSEGATE_DATABASE_URL": postgres_url, "PARSEGATE_RESULTS_URL": str(tmp_path / "store")}
    second = shared | {"PARSEGATE_DATA_DIR": "second"}
    with running_up(shared) as http:
        if command == "parse":
            parse(*FOLDERS, "--dry-run", environment=second)
        else:
            with running_up(second):
                pass

        assert http.get("/v1/mode").status_code == 200


def test_a_key_in_a_second_data_folder_ends_local_mode_only_if_no_server_runs(provider, live, postgres_url, tmp_path):
    pdf("in/a.pdf")
    shared = live | {"PARSEGATE_DATABASE_URL": postgres_url, "PARSEGATE_RESULTS_URL": str(tmp_path / "store")}
    second = shared | {"PARSEGATE_DATA_DIR": "second", "PARSEGATE_MODE": ""}
    with running_up(shared | {"PARSEGATE_MODE": "local"}) as http:
        parse(*FOLDERS, "--dry-run", environment=second)
        assert http.get("/v1/mode").json()["mode"] == "mock"

    assert credits_after("Cost:", parse(*FOLDERS, environment=second)) == billed(provider) > 0


def test_a_key_takes_a_database_live_that_only_commands_have_used(provider, live, postgres_url):
    pdf("in/a.pdf")
    shared = {"PARSEGATE_DATABASE_URL": postgres_url, "PARSEGATE_MODE": ""}
    parse(*FOLDERS, environment=shared)

    assert credits_after("Cost:", parse(*FOLDERS, environment=live | shared)) == billed(provider) > 0


@pytest.mark.parametrize("is_shared", [False, True])
def test_up_revokes_the_admin_token_whose_file_was_removed(postgres_url, is_shared):
    environment = {"PARSEGATE_DATABASE_URL": postgres_url} if is_shared else {}
    with running_up(environment):
        lost = admin_header()
    TOKEN.unlink()

    with running_up(environment) as http:
        assert http.get("/v1/mode").status_code == 200
        assert http.get("/v1/mode", headers=lost).status_code == 401
