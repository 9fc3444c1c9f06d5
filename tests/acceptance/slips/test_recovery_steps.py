"""The steps that the messages and `docs/recover.md` advise after a slip do no new damage."""

import shutil

import httpx

from tests.acceptance.slips.conftest import Site
from tests.conftest import fresh_database, fresh_vhost
from tests.support.docs.backup_commands import follow_manual
from tests.support.provider.other_provider import serve_other_provider
from tests.support.system.servers import free_port


def back_up(site):
    (site.folder / "parsegate-data").symlink_to("data")
    (site.folder / "data" / "secret-key").write_text(site.settings["PARSEGATE_SECRET_KEY"])
    follow_manual(site.folder, site.environment(), "VACUUM INTO", "backup")


def delete(site, job_id):
    site.http.delete(f"/v1/documents/{job_id}").raise_for_status()
    site.wait_until_deleted(job_id)


def files_in(store):
    return {path.relative_to(store) for path in store.glob("files/**/*") if path.is_file()}


def test_restoring_only_the_store(site):
    site.start("up")
    _, deleted = site.submit("kept", "deleted")
    site.assert_promise_kept(paid=2)
    back_up(site)
    delete(site, deleted)
    site.stop()
    before = files_in(site.store)
    shutil.rmtree(site.store)

    follow_manual(site.folder, site.environment(), "keeps any file that has survived", "backup")

    assert files_in(site.store) == before
    site.start("up")
    site.submit("kept", "new")
    site.assert_promise_kept(paid=3)


def test_a_staging_copy_leaves_production_alone(site):
    site.start("up")
    [job_id] = site.submit("first")
    site.assert_promise_kept(paid=1)
    back_up(site)
    before = files_in(site.store)
    url = f"http://127.0.0.1:{free_port()}"
    with (
        fresh_database() as database,
        fresh_vhost() as vhost,
        serve_other_provider() as project,
        httpx.Client(base_url=url, headers=site.http.headers, timeout=30) as http,
    ):
        settings = site.settings | {
            "PARSEGATE_DATABASE_URL": database,
            "PARSEGATE_AMQP_URL": vhost,
            "PARSEGATE_DATA_DIR": site.folder / "staging-data",
            "PARSEGATE_RESULTS_URL": site.folder / "staging-store",
            "PARSEGATE_PUBLIC_URL": url,
            "LLAMA_CLOUD_BASE_URL": project.base_url,
        }
        staging = Site(site.folder, site.start_program, settings, http)
        follow_manual(site.folder, staging.environment(), "mkdir staging-store", "backup")

        assert "store of its own" in staging.command("worker", status=1, PARSEGATE_RESULTS_URL=site.store)
        staging.start("up")
        assert "The text of first" in http.get(f"/v1/documents/{job_id}/result").text
        http.delete(f"/v1/documents/{job_id}").raise_for_status()
        staging.stop()
    assert files_in(site.store) == before
    site.assert_promise_kept(paid=1)


def test_changing_the_store_before_the_first_document(site):
    site.start("worker")
    site.stop()
    site.settings["PARSEGATE_RESULTS_URL"] = site.folder / "volume"
    assert "lost for good" not in site.command("worker", status=1)
    assert "paid for again" not in site.command("db", "accept-store", "--yes")
    site.start("up")
    site.submit("first")
    site.assert_promise_kept(paid=1)
