"""A process with the wrong store damages nothing, and following its message repairs the slip."""

import shutil

import pytest

from tests.support.samples.fifty_documents import stats_of
from tests.support.waiting import until

OTHER_MODE_AND_BUDGET = {"PARSEGATE_MODE": "local", "PARSEGATE_DAILY_BUDGET_USD": "99"}


def assert_refused(program, store):
    assert program.wait() != 0, program.output
    assert str(store) in program.output
    assert program.output.index("PARSEGATE_RESULTS_URL") < program.output.index("accept-store")


def unmount(site):
    site.store.rename(site.folder / "volume")
    site.store.mkdir()


def mount(site):
    site.store.rmdir()  # This fails if a process has written to it.
    (site.folder / "volume").rename(site.store)


@pytest.mark.tier("default")
def test_a_worker_in_another_directory(site):
    site.start()
    before = site.mode_and_budget()
    elsewhere = site.folder / "elsewhere"
    worker = site.launch("worker", PARSEGATE_DATA_DIR=elsewhere, **OTHER_MODE_AND_BUDGET)
    site.submit(*"abcde")
    assert_refused(worker, elsewhere / "store")
    assert "store: FAILED" in site.command("doctor", status=1, PARSEGATE_DATA_DIR=elsewhere)
    assert site.mode_and_budget() == before
    assert not (elsewhere / "store").exists()

    site.start("worker", PARSEGATE_DATA_DIR=elsewhere, PARSEGATE_RESULTS_URL=site.store)
    site.submit(*"afghi")
    site.assert_promise_kept(paid=9)


def test_a_restart_without_the_volume(site):
    _, worker, _ = site.start()
    _, deleted = site.submit("kept", "deleted")
    site.assert_promise_kept(paid=2)
    worker.stop()
    _, cancelled, _ = site.submit("waiting", "cancelled", "kept")
    site.stop()
    unmount(site)
    before = site.mode_and_budget()

    for program in [site.launch(name, **OTHER_MODE_AND_BUDGET) for name in ("worker", "clock", "up")]:
        assert_refused(program, site.store)
    site.start("gateway", PARSEGATE_DAILY_BUDGET_USD="20")
    assert site.http.get("/readyz").status_code == 503
    assert site.upload("kept").status_code == 503
    result = site.http.get(f"/v1/documents/{deleted}/result")
    assert (result.status_code, str(site.store) in result.text) == (503, False)
    document_id = site.http.get(f"/v1/documents/{cancelled}").json()["document_id"]
    assert site.http.post("/v1/local-only", json={"document_ids": [document_id]}).json()["documents"]
    for job_id in (deleted, cancelled):
        site.http.delete(f"/v1/documents/{job_id}")
        assert site.http.get(f"/v1/documents/{job_id}/erasure").json()["finished_at"] is None
    assert site.query(f"SELECT state FROM job WHERE job_id = '{cancelled}'") == [("cancelled",)]
    assert site.mode_and_budget() == before

    mount(site)
    assert site.http.get("/readyz").status_code == 200
    assert site.http.get("/v1/budget").json()["budgets"][0]["limit_usd"] == 20
    site.start("worker", "clock")
    for job_id in (deleted, cancelled):
        site.wait_until_deleted(job_id)
    site.assert_promise_kept(paid=3)


def test_a_gateway_with_the_wrong_store_accepts_webhooks(site):
    [gateway] = site.start("gateway")
    site.submit("first")
    gateway.stop()
    site.start("gateway", PARSEGATE_DATA_DIR=site.folder / "elsewhere")
    site.start("worker", "clock")
    until(lambda: stats_of(site.settings["LLAMA_CLOUD_BASE_URL"])["webhooks"]["delivered"], 60)
    assert site.upload("second").status_code == 503


def test_a_volume_that_disappears_while_the_processes_run(site):
    _, worker, clock = site.start()
    site.submit("first")
    site.assert_promise_kept(paid=1)
    unmount(site)
    assert site.upload("first").status_code == 503
    for program in (worker, clock):
        assert_refused(program, site.store)

    mount(site)
    site.start("worker", "clock")
    site.submit("first")
    site.assert_promise_kept(paid=1)


def test_parse_with_only_the_database_after_a_move_to_s3(new_site, s3):
    site = new_site
    sqlite = {"PARSEGATE_AMQP_URL": None, "PARSEGATE_DATABASE_URL": None}
    token = site.set_up(**sqlite)
    site.start("up", **sqlite)
    site.submit("old")
    site.assert_promise_kept(paid=1)
    site.stop()
    site.command("db", "import", str(site.folder / "data"), "--yes", **s3.environment)
    site.start(**s3.environment)

    parse = ["parse", str(site.pdf("nightly")), str(site.pdf("old")), "-o", "out"]
    nightly = site.start_program(*parse, environment=site.environment(PARSEGATE_AMQP_URL=None))
    site.submit(*"abc")
    assert_refused(nightly, site.store)
    shutil.rmtree(site.store)
    site.command(*parse, PARSEGATE_URL=site.http.base_url, PARSEGATE_TOKEN=token, **sqlite)
    site.assert_promise_kept(paid=5)


def test_a_clock_without_the_store(site):
    site.start("gateway", "worker")
    file = {"file": ("a.pdf", site.pdf("a").read_bytes())}
    site.http.post("/v1/files", files=file, data={"purpose": "ocr"}).raise_for_status()
    site.query("UPDATE upload_file SET created_at = created_at - interval '9 days'")
    changes = {"PARSEGATE_DATA_DIR": site.folder / "elsewhere", "PARSEGATE_RETENTION_DAYS": 7}
    clock = site.launch("clock", **changes)
    site.submit(*"abc")
    assert_refused(clock, site.folder / "elsewhere")
    assert len(site.query("SELECT * FROM upload_file")) == len(list(site.store.glob("files/uploads/*"))) == 1

    site.start("clock", PARSEGATE_RESULTS_URL=site.store, **changes)
    until(lambda: not site.query("SELECT * FROM upload_file"))
    assert not list(site.store.glob("files/uploads/*"))
    site.assert_promise_kept(paid=3)


def test_a_wrong_bucket_that_is_down_at_the_start(site, s3):
    site.start()
    before = site.mode_and_budget()
    s3.proxy.cut()
    [worker] = site.start("worker", **s3.environment, **OTHER_MODE_AND_BUDGET)
    site.submit(*"abcd")
    s3.proxy.resume()
    assert_refused(worker, s3.url)
    site.assert_promise_kept(paid=4)
    assert (site.mode_and_budget(), s3.files()) == (before, [])


def test_accepting_an_empty_store_after_a_loss(site):
    site.start("up")
    site.submit("first")
    site.assert_promise_kept(paid=1)
    site.stop()
    unmount(site)
    site.start("gateway")
    assert "running" in site.command("db", "accept-store", "--yes", status=1)
    site.stop()
    assert "paid for again" in site.command("db", "accept-store", status=2)
    assert not list(site.store.iterdir())

    site.command("db", "accept-store", "--yes")
    site.start("up")
    marks = list(site.store.glob("files/*.mark"))
    site.command("db", "accept-store", "--yes")
    assert list(site.store.glob("files/*.mark")) == marks
    assert len(site.http.get("/v1/audit", params={"what": "store.accepted"}).json()["items"]) == 1
    site.jobs.clear()
    site.submit("second")
    site.assert_promise_kept(paid=2)
    assert_refused(site.launch("worker", PARSEGATE_RESULTS_URL=site.folder / "volume"), site.folder / "volume")
