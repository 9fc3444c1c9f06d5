"""A retry replaces a result's files before it is committed. That does not make the result a lost one."""

import json
from dataclasses import replace

import httpx
import pytest

from domain.job.local_version import FIRST_LOCAL_VERSION, LOCAL_VERSION
from domain.job.submission import result_paths
from domain.settings import Mode
from gateway.http import result_bodies
from models.jobs.records import get_job
from models.storage.store import Store
from models.tables import Job
from parsegate_local.pool import ParserPool
from tests.support.gateway_harness import uuid_of
from tests.support.page_ranges import billed, retry, run
from tests.support.routed_jobs import LOCAL, PAID, origins, routed
from tests.support.samples.mixed_pdfs import marker

OLD = "As an earlier parser read it."
READS = (
    "/v1/documents/{}/result",
    "/v1/documents/{}/result?format=json",
    "/api/v2/parse/{}?expand=markdown",
    "/api/v1/parsing/job/{}/result/markdown",
)


@pytest.fixture
def outdated(site, monkeypatch):
    """Makes a job whose local pages a renewal changes."""

    def with_old_pages(read, fields):
        def read_as_before(*arguments, **options):
            parsed = read(*arguments, **options)
            return replace(parsed, pages=tuple(replace(page, **dict.fromkeys(fields, OLD)) for page in parsed.pages))

        return read_as_before

    def make(layout="pp", mode=Mode.REAL, fields=("markdown",), version=FIRST_LOCAL_VERSION):
        site.world.mode = mode
        with monkeypatch.context() as patch:
            patch.setattr(ParserPool, "parse", with_old_pages(ParserPool.parse, fields))
            patch.setattr(ParserPool, "classify", with_old_pages(ParserPool.classify, fields))
            job_id = run(site, routed(site, layout))["job_id"]
        Job.update(local_version=version).execute()
        return job_id

    return make


def version_read(site, path):
    response = site.http.get(path)
    if response.status_code != 200:
        return response.status_code
    assert OLD in response.text or marker(1) in response.text
    return "old" if OLD in response.text else "new"


def versions_read(site, job_id):
    return {version_read(site, path.format(job_id)) for path in READS}


def files_of(site, job_id):
    markdown = get_job(uuid_of(job_id)).parsed_path
    return site.folder / "store" / markdown, site.folder / "store" / result_paths(markdown).pages


@pytest.mark.parametrize(("layout", "mode"), [("pp", Mode.LOCAL), ("pp", Mode.REAL), ("pT", Mode.REAL)])
def test_a_read_gets_the_old_or_the_new_result_after_each_file(site, outdated, monkeypatch, layout, mode):
    job_id = outdated(layout, mode)
    seen = set()
    move_all = Store.move_all

    def move_and_read(store, targets):
        for source, target in targets.items():
            move_all(store, {source: target})
            seen.update(versions_read(site, job_id))

    monkeypatch.setattr(Store, "move_all", move_and_read)
    run(site, retry(site, job_id))

    assert seen == {"old", "new"}
    assert versions_read(site, job_id) == {"new"}


@pytest.mark.parametrize("fields", [("markdown", "text"), ("text",)], ids=["all changes", "only the text changes"])
@pytest.mark.parametrize(("layout", "mode"), [("pp", Mode.LOCAL), ("pT", Mode.REAL)])
def test_one_etag_never_stands_for_two_bodies(site, outdated, monkeypatch, layout, mode, fields):
    job_id = outdated(layout, mode, fields)
    paths = [f"{READS[0].format(job_id)}?format={name}" for name in ("markdown", "text", "json", "items")]
    before = {path: site.http.get(path) for path in paths}
    bodies = {response.headers["ETag"]: response.content for response in before.values()}
    move_all = Store.move_all

    def read_and_resume():
        for path, old in before.items():
            now = site.http.get(path).raise_for_status()
            assert bodies.setdefault(now.headers["ETag"], now.content) == now.content
            resumed = site.http.get(path, headers={"Range": "bytes=5-", "If-Range": old.headers["ETag"]})
            assert resumed.content == (old.content[5:] if resumed.status_code == 206 else now.content)

    def move_and_read(store, targets):
        for source, target in targets.items():
            move_all(store, {source: target})
            read_and_resume()

    monkeypatch.setattr(Store, "move_all", move_and_read)
    run(site, retry(site, job_id))

    read_and_resume()
    for path, old in before.items():
        is_same = site.http.get(path).content == old.content
        revalidated = site.http.get(path, headers={"If-None-Match": old.headers["ETag"]})
        assert is_same or revalidated.status_code == 200


def test_a_large_result_may_be_renewed_after_the_request_has_loaded_its_job(site, outdated, monkeypatch):
    job_id = outdated()
    run(site, retry(site, job_id))
    monkeypatch.setattr("models.jobs.redo.find_replacement", lambda _: None)
    monkeypatch.setattr(result_bodies, "LARGE_BYTES", -1)

    assert version_read(site, READS[1].format(job_id)) == "new"


@pytest.mark.parametrize("mode", [Mode.LOCAL, Mode.REAL])
def test_an_older_result_that_was_restored_under_a_renewed_job_is_lost(site, outdated, mode):
    job_id = outdated(mode=mode)
    backup = {path: path.read_bytes() for path in files_of(site, job_id)}
    renewed = run(site, retry(site, job_id))["job_id"]
    for path, content in backup.items():
        path.write_bytes(content)

    assert versions_read(site, job_id) == versions_read(site, renewed) == {404}


def test_a_cut_file_is_lost_although_a_retry_waits(site, outdated):
    job_id = outdated()
    retry(site, job_id)
    markdown, pages = files_of(site, job_id)

    stored = json.loads(pages.read_bytes())
    pages.write_text(json.dumps(stored | {"pages": stored["pages"][:1]}))
    assert version_read(site, READS[1].format(job_id)) == 404

    pages.write_text(json.dumps(stored))
    markdown.write_text(OLD)
    assert version_read(site, READS[0].format(job_id)) == 404


class Killed(BaseException):
    pass


@pytest.mark.parametrize("version", [FIRST_LOCAL_VERSION, LOCAL_VERSION - 1])
@pytest.mark.parametrize("files_moved", [2, 3])
def test_a_renewal_that_was_killed_before_its_commit_keeps_the_paid_pages(
    site, outdated, monkeypatch, files_moved, version
):
    job_id = outdated("pT", version=version)
    httpx.post(f"{site.world.simulator.base_url}/_sim/reset").raise_for_status()
    move_all = Store.move_all

    def move_and_die(store, targets):
        move_all(store, dict(list(targets.items())[:files_moved]))
        raise Killed

    renewal = retry(site, job_id)
    with monkeypatch.context() as patch:
        patch.setattr(Store, "move_all", move_and_die)
        with pytest.raises(Killed):
            run(site, renewal)

    assert run(site, renewal)["state"] == "completed"
    assert billed(site) == 0
    assert origins(site, renewal) == [LOCAL, PAID]
    assert versions_read(site, job_id) == {"new"}


def test_a_renewal_does_not_take_over_a_damaged_paid_page(site, outdated):
    job_id = outdated("pT")
    _, pages = files_of(site, job_id)
    pages.write_text(pages.read_text().replace(marker(2), "damaged"))

    renewal = run(site, retry(site, job_id))["job_id"]

    assert marker(2) in site.http.get(READS[0].format(renewal)).text
