"""A signed "003" event changes a job only if it names the provider job that the job is waiting for."""

from collections.abc import Iterator
from datetime import timedelta
from hashlib import sha256
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from actors.steps.erase import erase_document
from actors.steps.ingest_003 import ingest_003
from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.states import AttemptState, JobState, Provenance
from domain.result.stored import encode_pages
from domain.wire.messages import STAGED_003, Event003Message
from llamaparse.simulator import RunningSimulator
from models.admin import rejected_webhooks
from models.jobs import records
from models.jobs.records import StoredFile
from models.money import ledger_check
from models.money.job_savings import saved_by_job
from models.service_tables import RejectedWebhook
from models.storage import erasures
from models.storage.store import Writer
from models.tables import Attempt, Job
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support.database import KINDS, state_of
from tests.support.money import pdf
from tests.support.time_zone import noon_zone
from tests.support.world import World, world_of

MARKDOWN = "# What the old parser made of it\n"


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, simulator: RunningSimulator, tmp_path: Path) -> Iterator[World]:
    settings: dict[str, Any] = {"PARSEGATE_BUDGET_TIMEZONE": noon_zone()}
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path, **settings) as made:
        made.faults(job_stuck=1)
        yield made
        assert ledger_check.find_ledger_inconsistencies() == []


def parsing(world: World) -> Job:
    """A job whose parse is under way at the provider, and stays so."""
    path = world.folder / "letter.pdf"
    path.write_bytes(sample_path(SAMPLES[0]).read_bytes())
    return world.run_until(world.submit_file(path), JobState.PARSING)


def event(world: World, job: Job, *, pages: int = 1, **fields: Any) -> Event003Message:
    values: dict[str, Any] = {"status": "parsed", "parse_job_id": Attempt.get().provider_job_id}
    values |= fields
    if values["status"] == "parsed":
        parsed = ParsedDocument(tuple(ParsedPage(number + 1, markdown=MARKDOWN) for number in range(pages)))
        values["result_path"] = STAGED_003.format(job_id=job.job_id, event_id=uuid4())
        world.services.store.write_bytes(values["result_path"], encode_pages(parsed, Provenance.REAL, truncated=False))
    return Event003Message.model_validate({"job_id": job.job_id, **values})


def staged(world: World) -> list[str]:
    return [str(path) for path in world.folder.rglob("*.003-*")]


def test_result_is_ingested_unchanged_and_a_cost_lookup_is_scheduled(world: World) -> None:
    job = parsing(world)
    parsed_event = event(world, job)
    ingest_003(world.services, parsed_event)
    ended = records.get_job(job.job_id)
    assert (ended.state, ended.provenance, ended.truncated) == (JobState.COMPLETED, "real", False)
    assert world.services.store.read(ended.parsed_path or "").decode() == MARKDOWN
    assert ended.parsed_sha256 == sha256(MARKDOWN.encode()).hexdigest()
    assert ended.parsed_pages is None, "it came as one piece"
    attempt = Attempt.get()
    assert (attempt.state, attempt.billed, attempt.due_at is not None) == (AttemptState.COMPLETED, None, True)
    assert staged(world) == []
    ingest_003(world.services, parsed_event)
    ingest_003(world.services, event(world, job, status="failed", error="late"))
    assert records.get_job(job.job_id).updated_at == ended.updated_at
    assert not RejectedWebhook.select().exists()


def test_ingested_result_is_reused(world: World) -> None:
    first = parsing(world)
    ingest_003(world.services, event(world, first))
    again = world.run_until(world.submit_file(world.folder / "letter.pdf"))
    assert (again.provenance, again.parsed_pages, again.truncated) == (Provenance.CACHED, None, False)
    assert again.parsed_sha256 == sha256(MARKDOWN.encode()).hexdigest()
    assert world.stats()["jobs_created"] == 1


def test_a_later_copy_of_one_text_saves_the_price_of_every_page(world: World) -> None:
    path = world.folder / "book.pdf"
    path.write_bytes(pdf(3))
    first = world.run_until(world.submit_file(path), JobState.PARSING)
    ingest_003(world.services, event(world, first))
    world.ahead += timedelta(days=3)
    again = world.run_until(world.submit_file(path))
    assert saved_by_job([again])[again.job_id].total == first.estimate


def test_staged_result_of_a_lost_message_is_deleted_with_its_document(world: World) -> None:
    job = parsing(world)
    event(world, job)
    assert len(staged(world)) == 1
    erasures.open_erasure(
        job.document_id, initiator="me", why="asked for", now=world.now(), instance="i", exchange=True
    )
    erase_document(world.services, job.document_id)
    assert staged(world) == []


def test_paged_result_records_its_page_count(world: World) -> None:
    job = parsing(world)
    ingest_003(world.services, event(world, job, pages=2))
    assert records.get_job(job.job_id).parsed_pages == 2


def test_failure_event_fails_the_job_and_keeps_the_reservation(world: World) -> None:
    job = parsing(world)
    ingest_003(world.services, event(world, job, status="failed", error="scan too dark"))
    ended = records.get_job(job.job_id)
    assert (ended.state, ended.reason, ended.message) == (JobState.FAILED, "failed_003", "scan too dark")
    assert (Attempt.get().state, Attempt.get().settled_at) == (AttemptState.SENT, None)


@pytest.mark.parametrize("parse_job_id", ["pjb-another", None])
@pytest.mark.parametrize("status", ["parsed", "failed"])
def test_event_for_another_provider_job_is_recorded_as_rejected(
    world: World, parse_job_id: str | None, status: str
) -> None:
    """A replay of an earlier attempt's event, or one that could be: the provider is asked instead."""
    job = parsing(world)
    before = records.get_job(job.job_id)
    fields: dict[str, Any] = {"error": "words of the body", "body_sha256": "0f" * 32}
    ingest_003(world.services, event(world, job, status=status, parse_job_id=parse_job_id, **fields))
    now = records.get_job(job.job_id)
    assert (now.state, now.updated_at) == (JobState.PARSING, before.updated_at)
    assert [message.actor_name for message in world.queue] == ["ingest_result"]
    (kept,) = rejected_webhooks.latest_rejections(10)
    assert (kept.reason, kept.job_id, kept.payload["status"]) == ("other_parse_job", str(job.job_id), status)
    assert (kept.body_sha256, "words" in str(kept.payload)) == ("0f" * 32, False)
    assert rejected_webhooks.count_rejections() == {"other_parse_job": 1}
    assert staged(world) == []


def test_event_for_a_finished_job_is_ignored_or_recorded_as_rejected(world: World) -> None:
    """An event without a provider job id cannot be attributed, so it is rejected."""
    job = parsing(world)
    ingest_003(world.services, event(world, job))
    ingest_003(world.services, event(world, job))
    assert rejected_webhooks.count_rejections() == {}
    ingest_003(world.services, event(world, job, parse_job_id=None))
    assert rejected_webhooks.count_rejections() == {"no_such_parse": 1}
    assert staged(world) == []


def test_progress_event_only_triggers_a_poll(world: World) -> None:
    job = parsing(world)
    ingest_003(world.services, event(world, job, status="processing"))
    assert [message.actor_name for message in world.queue] == ["ingest_result"]
    assert records.get_job(job.job_id).state == JobState.PARSING


def test_event_for_an_unsent_job_is_rejected(world: World) -> None:
    path = world.folder / "letter.pdf"
    path.write_bytes(sample_path(SAMPLES[0]).read_bytes())
    job = world.submit_file(path)
    message = Event003Message.model_validate({"job_id": job.job_id, "status": "failed", "parse_job_id": "pjb-1"})
    ingest_003(world.services, message)
    assert records.get_job(job.job_id).state == JobState.RECEIVED
    assert rejected_webhooks.count_rejections() == {"no_such_parse": 1}


@pytest.mark.both_databases
def test_stored_result_matches_the_recorded_one_when_two_events_overlap(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A second signed result for the same parse overtakes the one being ingested."""
    job = parsing(world)
    first, second = event(world, job, pages=2), event(world, job)
    commit = Writer.commit

    def slowly(writer: Writer) -> StoredFile:
        written = commit(writer)
        monkeypatch.setattr(Writer, "commit", commit)
        ingest_003(world.services, second)
        return written

    monkeypatch.setattr(Writer, "commit", slowly)
    ingest_003(world.services, first)
    ended = records.get_job(job.job_id)
    assert (ended.state, ended.parsed_pages) == (JobState.COMPLETED, None), "the second one's, in one piece"
    kept = world.services.store.read(ended.parsed_path or "")
    assert sha256(kept).hexdigest() == ended.parsed_sha256
    assert not list((world.folder / "store" / "staging").iterdir())
