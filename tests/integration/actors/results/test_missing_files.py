"""Files that could not be downloaded are fetched in the background, and no byte that has arrived is fetched again."""

import re
import threading
from dataclasses import dataclass, field, replace
from datetime import timedelta
from itertools import pairwise

import pytest

from actors.recovery.refetch import refetch_result
from actors.results import downloads, fetch
from domain.job.states import JobState
from domain.job.submission import NO_USER
from domain.money.amounts import Millicredits
from domain.money.budgets import applicable_budgets
from models.db.database import database
from models.jobs.records import get_job
from models.migrations import steps
from models.money.budgets import set_budget
from models.storage import archive_format, erasures
from models.storage.result_archive import open_archive
from models.tables import FollowUp, Result
from tests.support.database import KINDS, state_of
from tests.support.money import pdf
from tests.support.provider.proxy import PARSE, provider_proxy
from tests.support.provider.scenarios import advance, delete, is_get
from tests.support.system.raw_server import RawServer, reply
from tests.support.world import world_of

PICTURE = bytes(range(256)) * 40
COMPLETE = {"a.png": PICTURE, "b.png": PICTURE}


@dataclass
class Files:
    """A file server with ranges. Only the provider's latest links work. `a.png` is the file that makes trouble."""

    is_down: bool = True
    bytes_left: int | None = None
    """How much more of `a.png` is sent before the connection breaks and the server goes down."""
    has_ranges: bool = True
    content: bytes = PICTURE
    has_job: bool = True
    issue: int = 0
    requests: list = field(default_factory=list)
    """(name, first byte, time)"""

    def link(self, call):
        if not is_get(call) or call.status != 200:
            return
        if not self.has_job:
            call.status, call.response_json = 404, {"detail": "Not found"}
            return
        self.issue += 1
        job_id = call.path.removeprefix(f"{PARSE}/")
        images = [{"filename": name, "presigned_url": f"{self.url}/{job_id}/{self.issue}/{name}"} for name in COMPLETE]
        call.response_json |= {"images_content_metadata": {"images": images}, "result_content_metadata": None}

    def serve(self, conversation):
        request = conversation.read()
        issue, name = request.target.split("/")[2:]
        asked = re.fullmatch(r"bytes=(\d+)-", request.headers.get("range", ""))
        first = int(asked[1]) if asked and self.has_ranges else 0
        self.requests.append((name, first, self.world.now()))
        content = self.content if name == "a.png" else PICTURE
        headers = {"Connection": "close", "ETag": f'"{content[0]}"'}
        if int(issue) != self.issue or (name == "a.png" and self.is_down):
            conversation.send(reply(403 if int(issue) != self.issue else 503, b"", None, headers))
            return
        if first:
            headers["Content-Range"] = f"bytes {first}-{len(content) - 1}/{len(content)}"
        response = reply(206 if first else 200, content[first:], "image/png", headers)
        if name == "a.png" and self.bytes_left is not None:
            response = response[: len(response) - len(content[first:]) + self.bytes_left]
            self.bytes_left, self.is_down = None, True
        conversation.send(response)

    def asked_for(self, name):
        return [first for other, first, _ in self.requests if other == name]

    def stored(self, job):
        with open_archive(self.world.services.store, get_job(job.job_id)) as archive:
            return {
                name: b"".join(archive.iter_artifact(name)) if artifact.is_stored else None
                for name, artifact in archive.artifacts.items()
            }


@pytest.fixture
def files(request, simulator, tmp_path, monkeypatch):
    monkeypatch.setattr(fetch, "MAX_DOWNLOAD_FAILURES", 2)  # only to save time
    files = Files()
    with (
        RawServer(files.serve) as server,
        provider_proxy(simulator.base_url, lambda call: None, files.link) as url,
        state_of(getattr(request, "param", "sqlite"), tmp_path),
        world_of(simulator, tmp_path, LLAMA_CLOUD_BASE_URL=url, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as files.world,
    ):
        files.url = server.url
        yield files
        assert list((tmp_path / "store" / "staging").iterdir()) == []


def incomplete(files):
    job = files.world.run_until(files.world.submit_sample())
    assert (job.state, len(job.warnings), files.stored(job)) == ("completed", 1, COMPLETE | {"a.png": None})
    return job


def recover(files):
    files.is_down = False
    advance(files.world, 2, seconds=6)


@pytest.mark.parametrize("files", KINDS, indirect=True)
def test_a_missing_file_arrives_without_a_request_for_it(files):
    job = incomplete(files)
    before = Result.get().stored_bytes - job.archive_bytes
    advance(files.world, 2, seconds=6)
    assert get_job(job.job_id).warnings == job.warnings
    recover(files)
    job = get_job(job.job_id)
    assert (files.stored(job), job.warnings, files.asked_for("b.png")) == (COMPLETE, [], [0])
    assert (FollowUp.select().count(), Result.get().stored_bytes - job.archive_bytes) == (0, before)
    assert files.world.stats()["jobs_created"] == 1


def test_tries_are_frequent_for_five_minutes_then_back_off_and_end(files):
    job = incomplete(files)
    world = files.world

    def next_delay(**age):
        world.ahead += FollowUp.get().started_at + timedelta(**age) - world.now()
        advance(world, seconds=0)
        return FollowUp.get().due_at - world.now()

    times = [at for name, _, at in files.requests if name == "a.png"]
    assert max(later - earlier for earlier, later in pairwise(times)) < timedelta(seconds=10)
    assert next_delay(seconds=295) < timedelta(seconds=10)
    assert timedelta(minutes=1) < next_delay(hours=1) < next_delay(days=29) <= timedelta(hours=1)
    advance(world, days=2)
    (warning,) = get_job(job.job_id).warnings
    assert (FollowUp.select().count(), warning == job.warnings[0]) == (0, False)

    files.is_down = False
    refetch_result(world.services, job.job_id)
    assert (files.stored(job), get_job(job.job_id).warnings) == (COMPLETE, [])


def test_tries_end_when_the_provider_no_longer_has_the_job(files):
    job = incomplete(files)
    files.has_job = False
    advance(files.world, minutes=1)
    assert FollowUp.select().count() == 1
    advance(files.world, minutes=5)
    assert (FollowUp.select().count(), len(get_job(job.job_id).warnings)) == (0, 1)


def test_a_file_that_broke_off_continues_where_it_stopped(files):
    files.is_down, files.bytes_left = False, 3000
    job = incomplete(files)
    files.is_down, files.bytes_left = False, 4000
    advance(files.world, seconds=6)
    recover(files)
    offsets = files.asked_for("a.png")
    assert (files.stored(job), offsets.count(0), sorted(set(offsets))) == (COMPLETE, 1, [0, 3000, 7000])


@pytest.mark.parametrize("change", [{"has_ranges": False}, {"content": PICTURE[::-1]}], ids=["no ranges", "changed"])
def test_a_file_that_cannot_be_continued_is_downloaded_whole(files, change):
    files.is_down, files.bytes_left = False, 3000
    job = incomplete(files)
    vars(files).update(change)
    recover(files)
    assert files.stored(job)["a.png"] == files.content


def test_the_simulators_truncated_downloads_are_continued(simulator, tmp_path):
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path) as world:
        world.faults(download_truncated=0.8)
        job = world.run_until(world.submit_sample())
        assert (job.warnings, world.ahead < timedelta(seconds=30)) == ([], True)


@pytest.mark.parametrize("files", KINDS, indirect=True)
def test_duplicates_get_the_file_from_the_original(files):
    original, copy = incomplete(files), incomplete(files)
    assert copy.reused_from == original.job_id
    files.requests.clear()
    recover(files)
    assert (files.stored(copy), get_job(copy.job_id).warnings, len(files.requests)) == (COMPLETE, [], 1)
    assert FollowUp.select().count() == 0


def test_the_originals_archive_is_read_by_one_thread(files, monkeypatch):
    incomplete(files)
    copy = incomplete(files)
    readers, iter_artifact = set(), archive_format.ResultArchive.iter_artifact

    def note_reader(archive, name):
        readers.add(threading.current_thread())
        yield from iter_artifact(archive, name)

    monkeypatch.setattr(archive_format.ResultArchive, "iter_artifact", note_reader)
    monkeypatch.setattr(downloads, "FEW_FILES", 0)
    recover(files)
    assert (files.stored(copy), readers) == (COMPLETE, {threading.current_thread()})


@pytest.mark.both_databases
@pytest.mark.parametrize("files", KINDS, indirect=True)
def test_the_migration_schedules_the_missing_files_of_earlier_releases(files, monkeypatch):
    encode = archive_format._encode_artifact
    with monkeypatch.context() as patch:
        patch.setattr(archive_format, "_encode_artifact", lambda artifact: encode(replace(artifact, origin=None)))
        job = incomplete(files)
    FollowUp.delete().execute()
    (migration,) = (text for _, name, text in steps() if name.endswith("follow_ups"))
    database.execute_sql(migration[migration.index("INSERT INTO") :])
    recover(files)
    assert (files.stored(job), get_job(job.job_id).warnings, files.asked_for("b.png")) == (COMPLETE, [], [0])
    assert FollowUp.select().count() == 0


def test_deletion_stops_the_downloads(files):
    files.is_down, files.bytes_left = False, 3000
    job = incomplete(files)
    files.requests.clear()
    files.is_down = False
    delete(files.world, job)
    stored = [path for path in (files.world.folder / "store").rglob("*") if path.is_file()]
    assert (files.requests, stored, FollowUp.select().count()) == ([], [], 0)


def test_deleting_an_original_leaves_the_providers_job_until_its_duplicate_has_the_files(files):
    original, copy = incomplete(files), incomplete(files)
    world = files.world
    erasures.open_erasure(
        original.document_id, initiator="me", why="asked", now=world.now(), instance="test", exchange=True
    )
    advance(world, 2, minutes=1)
    assert not world.services.store.exists(original.parsed_path)
    recover(files)
    assert files.stored(copy) == COMPLETE
    delete(world, original)
    assert "provider_job" in {removal.what for removal in erasures.list_removals(original.document_id)}


@pytest.mark.parametrize("recovers_after_range", [1, 2])
def test_each_range_of_a_split_job_gets_its_files(files, recovers_after_range):
    world, zone = files.world, files.world.services.settings.budget_timezone
    key = applicable_budgets("default", NO_USER, None)[0]
    set_budget(key, Millicredits(2000), initiator="test", now=world.now(), zone=zone)
    path = world.folder / "book.pdf"
    path.write_bytes(pdf(4))
    job = world.run_until(world.submit_file(path, tier="fast", split=True), JobState.PARSING)
    job = world.run_until(job, JobState.DEFERRED)
    assert (job.parsed_pages, len(job.warnings)) == (2, 1)
    if recovers_after_range == 1:
        recover(files)
        assert (files.stored(job), get_job(job.job_id).warnings) == (COMPLETE, [])
    advance(world, days=1)
    assert len(world.run_until(job).warnings) == recovers_after_range - 1
    recover(files)
    assert (set(files.stored(job).values()), get_job(job.job_id).warnings) == ({PICTURE}, [])
    assert (files.asked_for("b.png"), world.stats()["jobs_created"]) == ([0, 0], 2)
