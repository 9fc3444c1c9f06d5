"""A local result must match its checksum, unless a redo has replaced its files."""

import json

import pytest

from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.states import Provenance
from domain.job.submission import result_paths
from domain.result.stored import encode_pages
from domain.settings import Mode
from gateway.http import result_bodies
from models.jobs.records import get_job
from models.jobs.redo import create_redo
from models.storage.store import Store
from tests.support.gateway_harness import uuid_of
from tests.support.page_ranges import billed, run, submit
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.serving_site import site_of


class LocalResult:
    def __init__(self, site):
        self.site = site
        site.world.mode = Mode.LOCAL
        self.job = get_job(uuid_of(run(site, submit(site, mixed_pdf("pppppp")))["job_id"]))
        self.markdown = site.folder / "store" / self.job.parsed_path
        self.pages = site.folder / "store" / result_paths(self.job.parsed_path).pages

    def get(self, format_name):
        return self.site.http.get(f"/v1/documents/{self.job.job_id}/result?format={format_name}")

    def readable(self):
        statuses = {name: self.get(name).status_code for name in ("markdown", "json")}
        assert set(statuses.values()) <= {200, 404}
        return [name for name, status in statuses.items() if status == 200]

    def redo(self):
        world = self.site.world
        world.mode = Mode.REAL
        run(self.site, str(create_redo(self.job, initiator="test", now=world.now(), due_at=world.now())))

    def halve_markdown(self):
        content = self.markdown.read_bytes()
        self.markdown.write_bytes(content[: len(content) // 2])

    def halve_pages(self):
        stored = json.loads(self.pages.read_bytes())
        self.pages.write_text(json.dumps(stored | {"pages": stored["pages"][:3]}))


@pytest.fixture(params=["small", pytest.param("large", marks=pytest.mark.tier("full"))])
def local(request, simulator, tmp_path, monkeypatch):
    if request.param == "large":
        monkeypatch.setattr(result_bodies, "LARGE_BYTES", -1)
    with site_of(simulator, tmp_path) as site:
        yield LocalResult(site)


@pytest.fixture
def restored(local, monkeypatch):
    """The store has the redo's files, but the database does not know of the redo."""
    local.redo()
    monkeypatch.setattr("models.jobs.redo.find_replacement", lambda _: None)
    return local


def test_a_damaged_local_result_is_neither_served_nor_bought(local):
    local.site.world.mode = Mode.REAL
    assert local.readable() == ["markdown", "json"]
    local.halve_markdown()
    assert local.readable() == ["json"]
    local.halve_pages()
    assert local.readable() == []
    local.site.world.drain()
    assert billed(local.site) == 0

    local.redo()
    assert local.readable() == ["markdown", "json"]


def test_the_result_can_be_read_after_each_file_that_a_redo_replaces(local, monkeypatch):
    seen = []
    move_all = Store.move_all

    def move_and_read(store, targets):
        for source, target in targets.items():
            move_all(store, {source: target})
            seen.append(local.readable())

    monkeypatch.setattr(Store, "move_all", move_and_read)
    local.redo()

    assert [*seen, local.readable()] == [["markdown", "json"]] * 4
    assert billed(local.site) == 6


def test_a_database_from_before_a_redo_serves_the_newer_result(restored):
    assert restored.get("markdown").content == restored.markdown.read_bytes()
    assert restored.get("json").json()["provenance"] == "real"


def test_the_newer_result_may_have_come_in_one_piece(local):
    parsed = ParsedDocument((ParsedPage(1, "# Policy\n"),))
    local.pages.write_bytes(encode_pages(parsed, Provenance.REAL, truncated=False))
    local.markdown.write_text("# Policy\n")

    assert local.readable() == ["markdown", "json"]


@pytest.mark.parametrize("damage", [LocalResult.halve_markdown, LocalResult.halve_pages])
def test_a_damaged_newer_result_is_not_served(restored, damage):
    damage(restored)

    assert restored.readable() == []
