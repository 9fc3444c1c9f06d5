"""Setups that resemble an operator's slip, and that nothing may refuse."""

import shutil
import sqlite3
from contextlib import closing

import pytest

from llamaparse.simulator import SimulatorSettings, serve
from tests.support.provider.simulator_control import QUICK
from tests.support.samples.fifty_documents import stats_of
from tests.support.waiting import until

EMBEDDED = {"PARSEGATE_AMQP_URL": None}
SQLITE = {"PARSEGATE_AMQP_URL": None, "PARSEGATE_DATABASE_URL": None}


def run_once(site, name, *, paid, **changes):
    """Start `up`, which must not warn, parse a document, and stop."""
    [up] = site.start("up", **EMBEDDED | changes)
    site.submit(name)
    site.assert_promise_kept(paid=paid)
    site.stop()
    assert "warning:" not in up.output


def test_three_processes_start_at_once_and_only_the_worker_has_the_key(site):
    keyless = [site.launch(name, LLAMA_CLOUD_API_KEY=None) for name in ("gateway", "clock")]
    [worker] = site.start("worker")
    for program in keyless:
        program.wait_for("^ready")
    site.submit("first", "second")
    site.assert_promise_kept(paid=2)
    assert not [program.output for program in (*keyless, worker) if "warning:" in program.output]


def test_the_same_store_by_another_path_and_after_a_move(site):
    run_once(site, "first", paid=1)
    link = site.folder / "link"
    link.symlink_to(site.store)
    run_once(site, "first", paid=1, PARSEGATE_RESULTS_URL=link.as_uri())
    for name in ("files", "staging"):
        shutil.copytree(site.store / name, site.folder / "moved" / name)
    shutil.rmtree(site.store)
    run_once(site, "first", paid=1, PARSEGATE_RESULTS_URL=site.folder / "moved")


def test_two_installations_share_a_folder(site):
    run_once(site, "first", paid=1)
    other = SQLITE | {"PARSEGATE_DATA_DIR": site.folder / "other", "PARSEGATE_RESULTS_URL": site.store}
    for _ in range(2):
        site.start("up", **other)
        site.stop()
    run_once(site, "first", paid=1)


def test_a_trial_and_then_going_live(site):
    with serve(SimulatorSettings(**QUICK)) as simulator:
        [gateway] = site.start("gateway", LLAMA_CLOUD_API_KEY=None)
        [trial] = site.start("worker", LLAMA_CLOUD_BASE_URL=simulator.base_url, LLAMA_CLOUD_API_KEY="llx-trial")
        job_id = site.upload("simulated").json()["job_id"]
        until(lambda: site.http.get(f"/v1/documents/{job_id}").json()["state"] == "completed", 60)
        trial.stop()
    worker, _ = site.start("worker", "clock")
    until(lambda: gateway.output.count("ready on") == 2, 60)
    site.submit("first")
    site.assert_promise_kept(paid=1)
    assert "warning:" not in worker.output


def test_a_store_whose_documents_were_all_deleted(site):
    site.start("up", **EMBEDDED)
    [job_id] = site.submit("first")
    site.assert_promise_kept(paid=1)
    site.http.delete(f"/v1/documents/{job_id}").raise_for_status()
    site.wait_until_deleted(job_id)
    site.stop()
    run_once(site, "second", paid=2)


def test_a_gateway_whose_bucket_is_down_at_its_start_accepts_webhooks(site, s3):
    site.settings |= s3.environment
    [gateway] = site.start("gateway")
    site.submit("first")
    gateway.stop()
    s3.proxy.cut()
    site.start("gateway")
    direct = dict.fromkeys(("AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"), s3.admin.meta.endpoint_url)
    site.start("worker", "clock", **direct)
    until(lambda: stats_of(site.settings["LLAMA_CLOUD_BASE_URL"])["webhooks"]["delivered"], 60)
    assert site.upload("second").status_code == 503
    s3.proxy.resume()
    site.submit("second")
    site.assert_promise_kept(paid=2)


@pytest.mark.parametrize("restores_store", [True, False])
def test_a_backup_that_is_older_than_the_mark(site, restores_store):
    run_once(site, "first", paid=1)
    site.query("DELETE FROM setting WHERE name = 'store_mark'")
    if restores_store:
        for mark in site.store.glob("files/*.mark"):
            mark.unlink()
    run_once(site, "first", paid=1)


@pytest.mark.parametrize("has_target_run", [False, True])
def test_the_way_back_from_an_import(new_site, has_target_run):
    site = new_site
    site.settings["PARSEGATE_RESULTS_URL"] = site.folder / "volume"
    site.set_up(**SQLITE)
    run_once(site, "first", paid=1, **SQLITE)
    data = site.folder / "data"
    backup = shutil.copytree(data, site.folder / "backup")
    site.command("db", "import", str(data), "--yes")
    if has_target_run:
        site.start("up")
        site.stop()
        shutil.rmtree(data)
        backup.rename(data)
    else:
        with closing(sqlite3.connect(data / "parsegate.db")) as connection, connection:
            connection.execute("DELETE FROM schema_migration WHERE number = 9999")
    run_once(site, "first", paid=1, **SQLITE)


def test_sqlite_starts_without_its_default_store(new_site):
    site = new_site
    site.set_up(**SQLITE)
    run_once(site, "first", paid=1, **SQLITE)
    shutil.rmtree(site.store)
    site.jobs.clear()
    run_once(site, "second", paid=2, **SQLITE)


def test_local_workers_start_beside_others(site):
    site.start("worker")
    site.start("worker", LLAMA_CLOUD_API_KEY=None, PARSEGATE_MODE="local")
    [keyless] = site.start("worker", LLAMA_CLOUD_API_KEY=None)
    assert site.mode_and_budget()[0] == [("mock",)]
    assert "warning:" not in keyless.output


def test_a_mode_and_a_budget_that_were_set_while_the_store_was_down_stay(site):
    run_once(site, "first", paid=1)
    link = site.folder / "link"
    link.write_text("not a folder")
    changed = {"PARSEGATE_RESULTS_URL": link, "PARSEGATE_MODE": "hybrid", "PARSEGATE_DAILY_BUDGET_USD": 50}
    site.start("up", **EMBEDDED, **changed)
    site.http.put("/v1/mode", json={"mode": "mock"}).raise_for_status()
    site.http.put("/v1/budget", json={"budget": "global/day", "limit_usd": 1}).raise_for_status()
    (site.folder / "repaired").symlink_to(site.store)
    (site.folder / "repaired").replace(link)
    site.http.get("/readyz").raise_for_status()
    site.stop()

    site.start("up", **EMBEDDED, **changed)
    assert site.http.get("/v1/mode").json()["mode"] == "mock"
    assert site.http.get("/v1/budget").json()["budgets"][0]["limit_usd"] == 1
