"""Provider, source and callback failures: every job ends with a reason, and settlement waits for the
provider's charge.
"""

import json
import os
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, NoReturn
from uuid import UUID, uuid4

import httpx
import pytest
from pydantic import SecretStr
from standardwebhooks.webhooks import Webhook, WebhookVerificationError

from actors.notify import notify
from actors.recovery.retry import retry_job
from actors.scheduler.loop import sweep
from actors.steps.submit import fetch_source
from domain.errors import InvalidResponse, ProviderRejected
from domain.job.states import AttemptState, JobState
from domain.job.submission import Submission, raw_path
from domain.money.amounts import ZERO, Millicredits
from domain.money.budgets import GLOBAL_DAY
from domain.money.settlement import Bill
from domain.settings import read_settings
from domain.wire.messages import EventMessage
from domain.wire.signatures import callback_secret
from llamaparse.adapter import LlamaParseProvider
from llamaparse.adapter_result import to_parsed_document
from llamaparse.client import LlamaParseClient
from llamaparse.schemas import ParseResult
from llamaparse.simulator import RunningSimulator, SimulatorSettings, serve
from models.jobs import attempts, records
from models.jobs.cancel import cancel_job
from models.jobs.queue import wake_deferred
from models.jobs.snapshot import get_snapshot
from models.money import ledger_check
from models.money.budgets import set_budget
from models.storage.store import Store
from models.tables import Attempt, Delivery, Drift, Job
from parsegate.demo.documents import SAMPLES, sample_path
from tests.support import arrange
from tests.support.database import KINDS, state_of
from tests.support.provider.simulator_control import Receiver
from tests.support.samples.office import ole
from tests.support.world import KEY, SECRET_KEY, World, world_of

pytest_plugins = ["tests.support.provider.simulator_fixtures"]

ONE_PAGE = SAMPLES[0]
NEW_KEY = "f" * 64


@pytest.fixture(params=KINDS)
def world(request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator) -> Iterator[World]:
    with (
        state_of(request.param, tmp_path),
        world_of(simulator, tmp_path, PARSEGATE_STUCK_AFTER_SECONDS="600", PARSEGATE_USAGE_WAIT_SECONDS="900") as built,
    ):
        yield built
        assert ledger_check.find_ledger_inconsistencies() == []


def pass_time(world: World, minutes: int) -> None:
    """Run the scheduler once for each simulated minute."""
    for _ in range(minutes):
        world.drain()
        world.ahead += timedelta(minutes=1)
        sweep(world.services)
    world.drain()


# No result


def test_a_job_that_hangs_at_the_provider_is_cancelled_and_sent_once_more(world: World) -> None:
    world.faults(job_stuck=1)
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.faults(job_stuck=0)
    for _ in range(30):
        pass_time(world, 1)
        if world.stats()["jobs_created"] > 1:
            world.wait_for_provider_completion()
    job = records.get_job(job.job_id)
    assert [(attempt.state, attempt.billed) for attempt in Attempt.select().order_by(Attempt.number)] == [
        (AttemptState.CANCELLED, 0),
        (AttemptState.COMPLETED, 3000),
    ]
    assert (job.state, job.cost, world.stats()["jobs_created"]) == (JobState.COMPLETED, 3000, 2)


def test_stuck_job_is_not_resent_while_over_budget(world: World) -> None:
    world.faults(job_stuck=1)
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.faults(job_stuck=0)
    set_limit(world, 2000)
    pass_time(world, 30)
    job = records.get_job(job.job_id)
    assert (job.state, job.waits_for, world.stats()["jobs_created"]) == (JobState.DEFERRED, "global/day", 1)
    assert [(attempt.state, attempt.billed) for attempt in Attempt.select()] == [(AttemptState.CANCELLED, 0)]
    set_limit(world, 3000)
    assert (world.run_until(job).state, world.stats()["jobs_created"]) == (JobState.COMPLETED, 2)


def set_limit(world: World, amount: int) -> None:
    """The day's, in millicredits, from now on."""
    set_budget(
        GLOBAL_DAY,
        Millicredits(amount),
        initiator="test",
        now=world.now(),
        zone=world.services.settings.budget_timezone,
    )
    wake_deferred(world.now())


def test_job_stuck_twice_fails_and_settles_at_billed_amount(world: World) -> None:
    world.faults(job_stuck=1)
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    pass_time(world, 60)
    job = records.get_job(job.job_id)
    assert (job.state, job.reason) == (JobState.FAILED, "stuck")
    assert [(attempt.state, attempt.billed) for attempt in Attempt.select()] == [(AttemptState.CANCELLED, 0)] * 2
    assert world.stats()["jobs"]["CANCELLED"] == 2


def test_a_job_that_hangs_and_can_not_be_cancelled_is_not_sent_again(world: World) -> None:
    """Without a confirmed cancellation, resending could pay twice."""
    world.faults(job_stuck=1)
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    provider = world.services.provider
    assert provider is not None

    def refuse(provider_job_id: str) -> NoReturn:
        raise ProviderRejected("it can't be cancelled", status=409)

    object.__setattr__(provider, "cancel", refuse)
    pass_time(world, 60)
    job = records.get_job(job.job_id)
    assert (job.state, job.reason, world.stats()["jobs_created"]) == (JobState.FAILED, "stuck", 1)
    assert [attempt.state for attempt in Attempt.select()] == [AttemptState.SENT]


def test_a_job_that_is_gone_at_the_provider_fails_and_its_cost_is_assumed(world: World) -> None:
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.settle_simulator()
    assert world.services.provider is not None
    (made,) = world.services.provider.client.iterate_jobs()
    httpx.delete(
        f"{world.simulator.base_url}/api/v2/parse/{made.id}", headers={"Authorization": f"Bearer {KEY}"}
    ).raise_for_status()
    pass_time(world, 30)
    job, attempt = records.get_job(job.job_id), Attempt.get()
    assert (job.state, job.reason) == (JobState.FAILED, "gone_at_provider")
    assert (attempt.billed, attempt.assumed) == (3000, True)
    assert [row.kind for row in Drift.select()] == ["never_told"]


JOB = {"id": "pjb-1", "project_id": "p", "status": "COMPLETED", "usage": {"credits": 3}}
MARKDOWN = {"pages": [{"page_number": 1, "markdown": "# a", "success": True}]}
TEXT = {"pages": [{"page_number": 1, "text": "a"}]}


@pytest.mark.parametrize(
    ("parts", "words"),
    [
        ({}, "missing"),
        ({"markdown": MARKDOWN}, "missing"),
        ({"text": TEXT}, "missing"),
        ({"markdown": {"pages": []}, "text": {"pages": []}}, "no pages"),
        ({"markdown": {"pages": MARKDOWN["pages"] * 2}, "text": TEXT}, "twice"),
    ],
)
def test_incomplete_result_is_rejected(parts: dict[str, Any], words: str) -> None:
    with pytest.raises(InvalidResponse, match=words):
        to_parsed_document(ParseResult.model_validate({"job": JOB, **parts}), "agentic")


def test_fast_needs_no_markdown() -> None:
    parsed = to_parsed_document(ParseResult.model_validate({"job": JOB, "text": TEXT}), "fast")
    assert [page.text for page in parsed.pages] == ["a"]


def test_an_event_that_names_an_impossible_job_changes_nothing(world: World) -> None:
    world.faults(create_answer_lost=1)
    job = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    world.handle_event(EventMessage(job_id=job.job_id, provider_job_id=".."))
    assert (Attempt.get().state, Attempt.get().provider_job_id) == (AttemptState.IN_DOUBT, None)
    assert records.get_job(job.job_id).state == JobState.IN_DOUBT
    world.faults(create_answer_lost=0)
    assert world.run_until(job).state == JobState.COMPLETED


# Sending


def test_listing_from_another_project_does_not_resolve_doubt(world: World) -> None:
    world.faults(create_answer_lost=1)
    job = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0)
    original = world.services
    with closing(LlamaParseProvider(LlamaParseClient(world.simulator.base_url, "llx-another-project"))) as other:
        world.services = replace(original, provider=other)
        pass_time(world, 20)
        held = records.get_job(job.job_id)
    assert held.state == JobState.IN_DOUBT
    assert "API key" in (held.message or "")
    world.services = original
    assert world.run_until(held).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


def test_listing_from_another_base_url_does_not_resolve_doubt(world: World) -> None:
    world.faults(create_answer_lost=1)
    job = world.run_until(world.submit_sample(), JobState.IN_DOUBT)
    world.faults(create_answer_lost=0)
    original, elsewhere = world.services, serve(SimulatorSettings(), "127.0.0.1", 0)
    with closing(LlamaParseProvider(LlamaParseClient(elsewhere.base_url, KEY))) as other:
        world.services = replace(original, provider=other)
        pass_time(world, 20)
        assert httpx.get(f"{elsewhere.base_url}/_sim/stats").json()["jobs_created"] == 0
    elsewhere.stop()
    assert records.get_job(job.job_id).state == JobState.IN_DOUBT
    world.services = original
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


def test_paid_result_is_fetched_after_base_url_is_restored(world: World) -> None:
    """The URL changes temporarily, as when `parsegate up --simulator` runs on the same data."""
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.settle_simulator()
    world.queue.clear()
    original, elsewhere = world.services, serve(SimulatorSettings(), "127.0.0.1", 0)
    with closing(LlamaParseProvider(LlamaParseClient(elsewhere.base_url, KEY))) as other:
        world.services = replace(original, provider=other)
        pass_time(world, 20)
    elsewhere.stop()
    assert records.get_job(job.job_id).state == JobState.PARSING
    world.services = original
    assert world.run_until(job).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


def test_cancelled_job_sent_to_another_base_url_is_eventually_settled(world: World) -> None:
    job = world.run_until(world.submit_sample(), JobState.PARSING)
    world.queue.clear()
    original, elsewhere = world.services, serve(SimulatorSettings(), "127.0.0.1", 0)
    with closing(LlamaParseProvider(LlamaParseClient(elsewhere.base_url, KEY))) as other:
        world.services = replace(original, provider=other)
        cancel_job(job.job_id, initiator="me", now=world.now(), instance="test-instance", exchange=True)
        pass_time(world, 30)
    elsewhere.stop()
    world.services = original
    assert (Attempt.get().state, Attempt.get().assumed) == (AttemptState.CANCELLED, True)


def test_a_file_that_is_gone_at_the_provider_is_uploaded_again(world: World) -> None:
    job = world.submit_sample()
    while world.queue and world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    assert world.services.provider is not None
    world.services.provider.client.delete_file(str(Attempt.get().file_id))
    Attempt.update(tries=10).execute()  # whatever else was in the way before
    assert world.run_until(records.get_job(job.job_id)).state == JobState.COMPLETED
    assert world.stats()["uploads"] == 2
    assert world.stats()["jobs_created"] == 1


def test_a_worker_that_was_frozen_does_not_pay_late(world: World) -> None:
    """The worker pauses between the commit and the call for longer than the in-doubt period."""
    job = world.submit_sample()
    while world.queue and world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    steady = world.services.clock

    def freezing() -> datetime:
        claimed = Attempt.select().where(Attempt.state == AttemptState.SUBMITTING).exists()
        return steady() + timedelta(hours=1 if claimed else 0)

    world.services = replace(world.services, clock=freezing)
    world.handle(world.queue.popleft())
    assert world.stats()["jobs_created"] == 0
    world.services = replace(world.services, clock=steady)
    world.ahead += timedelta(hours=2)
    assert world.run_until(records.get_job(job.job_id)).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


def test_a_worker_that_was_frozen_leaves_the_next_attempt_alone(world: World) -> None:
    """It resumes after other workers have abandoned its attempt and started the next attempt's create call."""
    job = world.submit_sample()
    while world.queue and world.queue[0].actor_name != "start_parse":
        world.handle(world.queue.popleft())
    steady, first = world.services.clock, Attempt.get()

    def freezing() -> datetime:
        if attempts.get_attempt(first.attempt_id).state == AttemptState.OPEN:
            return steady()
        if attempts.get_attempt(first.attempt_id).state == AttemptState.SUBMITTING:
            pay_again()
        return steady() + timedelta(hours=1)

    def pay_again() -> None:
        given_up = attempts.get_attempt(first.attempt_id)
        services, now = replace(world.services, clock=steady), steady()
        retry_job(
            services, records.get_job(job.job_id), given_up, AttemptState.NEVER_MADE, Bill(ZERO), why="not listed"
        )
        following = attempts.active_attempt(job.job_id)
        assert following is not None
        assert arrange.step_attempt(
            following, AttemptState.OPEN, AttemptState.SUBMITTING, why="paid call", now=now, submitted_at=now
        )
        before, after = JobState.RESERVED, JobState.SUBMITTING
        assert arrange.step(job.job_id, before, after, initiator="another", why="paid call", now=now, due_at=now)

    world.services = replace(world.services, clock=freezing)
    world.handle(world.queue.popleft())
    assert records.get_job(job.job_id).state == JobState.SUBMITTING
    world.services = replace(world.services, clock=steady)
    world.ahead += timedelta(hours=2)
    assert world.run_until(records.get_job(job.job_id)).state == JobState.COMPLETED
    assert world.stats()["jobs_created"] == 1


# Sources and callbacks


def test_source_cannot_be_the_database_under_another_name(world: World) -> None:
    """A hard link to it, or a database that lies elsewhere in a folder of sources."""
    (world.folder / "parsegate.db").write_text("private")
    os.link(world.folder / "parsegate.db", world.folder / "letter.pdf")
    elsewhere = world.folder / "elsewhere.db"
    elsewhere.write_text("private")
    settings = world.services.settings.model_copy(update={"database_url": SecretStr(f"sqlite:///{elsewhere}")})
    world.services = replace(world.services, settings=settings)
    for path in (world.folder / "letter.pdf", elsewhere):
        job = world.submit_file(path)
        assert (records.get_job(job.job_id).state, records.get_job(job.job_id).reason) == ("failed", "source_refused")


@pytest.mark.parametrize(
    "name",
    [
        *("secret-key", "admin-token", "url", "lock", ".env", "secret-key.0f.part", "admin-token.old"),
        *("parsegate.db", "store/files/x.pdf", "./store/../lock"),
    ],
)
def test_source_cannot_be_in_the_data_folder(world: World, name: str) -> None:
    path = world.folder / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("private")
    job = world.submit_file(Path(f"{world.folder}/{name}"))
    assert (records.get_job(job.job_id).state, records.get_job(job.job_id).reason) == ("failed", "source_refused")


def submit_from_store(world: World, store: Path, user_id: UUID, document_id: UUID, *, by: UUID | None = None) -> Job:
    """Submit a file that an upload service has already placed in the shared store."""
    path = store / raw_path(user_id, document_id, "a.txt")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("A note.")
    fields = {"document_id": by or document_id, "user_id": user_id, "source": path.as_uri()}
    return records.get_job(world.submit(Submission.model_validate(fields)).job_id)


@pytest.mark.parametrize("place", ["store", "moved", "../elsewhere"])
def test_source_may_be_the_documents_own_file_in_the_store(world: World, place: str) -> None:
    """This works wherever the store is. Other documents' files are rejected."""
    folder = (world.folder / place).resolve()
    world.services = replace(world.services, store=Store(str(folder)))
    assert submit_from_store(world, folder, uuid4(), uuid4()).state == JobState.RECEIVED
    refused = submit_from_store(world, folder, uuid4(), uuid4(), by=uuid4())
    assert (refused.state, refused.reason) == (JobState.FAILED, "source_refused")


def test_source_may_be_in_a_store_folder_listed_as_source_root(world: World) -> None:
    user_id = uuid4()
    named = world.folder / "store" / "files" / "user" / str(user_id)
    named.mkdir(parents=True)
    settings = world.services.settings.model_copy(update={"source_roots": (named,)})
    world.services = replace(world.services, settings=settings)
    accepted = submit_from_store(world, world.folder / "store", user_id, uuid4(), by=uuid4())
    assert (accepted.state, accepted.document.raw_bytes) == (JobState.RECEIVED, 7)
    refused = submit_from_store(world, world.folder / "store", uuid4(), uuid4(), by=uuid4())
    assert (refused.state, refused.reason) == (JobState.FAILED, "source_refused")


def test_source_cannot_be_the_wal_file_of_a_symlinked_database(world: World) -> None:
    (world.folder / "elsewhere").mkdir()
    (world.folder / "elsewhere" / "real.db-wal").write_text("private")
    (world.folder / "elsewhere" / "real.db").write_text("private")
    (world.folder / "parsegate.db").symlink_to(world.folder / "elsewhere" / "real.db")
    job = world.submit_file(world.folder / "elsewhere" / "real.db-wal")
    assert (records.get_job(job.job_id).state, records.get_job(job.job_id).reason) == ("failed", "source_refused")


def test_a_path_that_is_too_long_is_refused(world: World) -> None:
    (world.folder / "parsegate.db").write_text("private")
    job = world.submit_file(world.folder / ("a" * 300))
    assert (records.get_job(job.job_id).state, records.get_job(job.job_id).reason) == ("failed", "source_refused")


def test_source_root_does_not_expose_secrets(world: World) -> None:
    """Here the data folder is also both the store and a source root."""
    settings = world.services.settings.model_copy(update={"source_roots": (world.folder,)})
    world.services = replace(world.services, settings=settings, store=Store(str(world.folder)))
    (world.folder / "secret-key").write_text("secret")
    job = world.submit_file(world.folder / "secret-key")
    assert (records.get_job(job.job_id).state, records.get_job(job.job_id).reason) == ("failed", "source_refused")
    others = submit_from_store(world, world.folder, uuid4(), uuid4(), by=uuid4())
    assert (others.state, others.reason) == (JobState.FAILED, "source_refused")


def test_source_cannot_be_a_secret_file(tmp_path: Path, simulator: RunningSimulator) -> None:
    """Other files in the same folder are valid sources."""
    (tmp_path / "llama-key").write_text("llx-a-key")
    file = str(tmp_path / "llama-key")
    with (
        state_of("sqlite", tmp_path),
        world_of(simulator, tmp_path, LLAMA_CLOUD_API_KEY="", LLAMA_CLOUD_API_KEY_FILE=file) as world,
    ):
        job = world.submit_file(tmp_path / "llama-key")
        assert (records.get_job(job.job_id).state, records.get_job(job.job_id).reason) == ("failed", "source_refused")


def test_second_fetch_changes_nothing(world: World) -> None:
    job = world.submit_sample()
    before = records.get_job(job.job_id).document
    (world.folder / "one.pdf").write_bytes(b"something else")
    fetch_source(world.services, get_snapshot(job.job_id))
    assert records.get_job(job.job_id).document.raw_sha256 == before.raw_sha256
    assert world.services.store.read(before.raw_path) == sample_path(ONE_PAGE).read_bytes()
    assert not list((world.folder / "store" / "staging").iterdir())


def test_callback_is_not_sent_without_signing_key(world: World) -> None:
    job = world.run_until(world.submit_sample(callback_url="https://example.org/hook"))
    without = read_settings({"PARSEGATE_DATA_DIR": str(world.folder)}, None)
    delivery = Delivery.get(Delivery.job == job.job_id, Delivery.target == "https://example.org/hook")
    notify(replace(world.services, settings=without), delivery.delivery_id)
    kept = Delivery.get_by_id(delivery.delivery_id)
    assert kept.due_at is not None
    assert "PARSEGATE_SECRET_KEY" in str(kept.last_error)


def test_a_callback_arrives_signed_and_once(tmp_path: Path, simulator: RunningSimulator, receiver: Receiver) -> None:
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as world:
        job = world.run_until(world.submit_sample(callback_url=receiver.url, correlation_id=uuid4()))
        world.drain()
        (got,) = receiver.received
    body = json.loads(got.body)
    assert (body["type"], body["data"]["job_id"], body["data"]["settled"]) == ("document.parsed", str(job.job_id), True)
    Webhook(callback_secret(bytes.fromhex(SECRET_KEY), "default")).verify(got.body, dict(got.headers))


def test_the_reference_package_verifies_what_is_sent_over_retries_and_a_rotation(
    tmp_path: Path, simulator: RunningSimulator, receiver: Receiver
) -> None:
    receiver.statuses[:] = [503, 503]
    old, new = bytes.fromhex(SECRET_KEY), bytes.fromhex(NEW_KEY)
    old_verifier, new_verifier = (Webhook(callback_secret(key, "default")) for key in (old, new))
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, PARSEGATE_PRIVATE_HOSTS="127.0.0.1") as world:
        job = world.run_until(world.submit_sample(callback_url=receiver.url))
        delivery = Delivery.get(Delivery.job == job.job_id, Delivery.target == receiver.url)
        world.drain()
        for keys in (f"{NEW_KEY},{SECRET_KEY}", NEW_KEY):
            settings = world.services.settings.model_copy(
                update={"secret_key": tuple(SecretStr(key) for key in keys.split(","))}
            )
            notify(replace(world.services, settings=settings), delivery.delivery_id)
        first, second, third = receiver.received
        assert Delivery.get_by_id(delivery.delivery_id).delivered_at is not None
    assert {one.headers["webhook-id"] for one in receiver.received} == {json.loads(first.body)["id"]}
    assert first.body == second.body == third.body
    old_verifier.verify(first.body, dict(first.headers))
    old_verifier.verify(second.body, dict(second.headers))
    new_verifier.verify(second.body, dict(second.headers))
    new_verifier.verify(third.body, dict(third.headers))
    for verifier, got in ((new_verifier, first), (old_verifier, third)):
        with pytest.raises(WebhookVerificationError):
            verifier.verify(got.body, dict(got.headers))


@pytest.mark.parametrize("name", ["letter.doc", "BUDGET.XLS"])
def test_an_old_office_file_fails_in_a_trial_because_of_the_simulator(world, name):
    (world.folder / name).write_bytes(ole({"WordDocument": bytes(4096)}))
    job = world.run_until(world.submit_file(world.folder / name))
    assert (job.state, job.reason) == (JobState.FAILED, "UNSUPPORTED_FILE_TYPE")
    assert "simulator" in job.message
