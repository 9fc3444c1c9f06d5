"""Dead letters on a real RabbitMQ: listing, replaying, dropping, and recording dead submissions as failed jobs."""

import json
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from threading import Event
from typing import Any
from uuid import UUID, uuid4

import httpx
import pytest
from click.testing import CliRunner
from peewee import DataError

from actors.recovery import dead_letters
from actors.recovery.dead_letters import DeadLetterMonitor
from domain.errors import RequestConflict, StoreUnavailable
from domain.job.states import JobState
from domain.job.submission import Submission
from domain.money.amounts import Millicredits
from domain.wire.dead_letters import DEAD_SUBMISSION, MALFORMED_SUBMISSION, DeadLetter
from domain.wire.messages import Message
from gateway.dependencies import host_now
from gateway.v1.admin.dead_letters import LetterSummary, estimate_replay
from llamaparse.simulator import RunningSimulator
from models.admin.dead_letters import LOCK_QUEUE, open_dead_letters
from models.admin.tokens import TokenScope
from models.jobs import records
from models.jobs.redo import create_retry
from models.tables import Delivery, Job
from parsegate.cli import cli
from tests.support import arrange
from tests.support.database import make_submission, state_of
from tests.support.dead_letters import DeadLetterQueues, dead_letter_queues
from tests.support.gateway_harness import Gateway, running_gateway, settings_of
from tests.support.refusals import raises_reason
from tests.support.world import World, world_of


@pytest.fixture
def dead_queues(fresh_amqp_url: str) -> Iterator[DeadLetterQueues]:
    with dead_letter_queues(fresh_amqp_url) as made:
        yield made


@pytest.fixture
def gateway(fresh_amqp_url: str, tmp_path: Path) -> Iterator[Gateway]:
    settings = settings_of(PARSEGATE_AMQP_URL=fresh_amqp_url)
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", settings=settings) as running:
        yield running


def submission_message(document_id: object = None, **fields: object) -> bytes:
    submission = make_submission(**({} if document_id is None else {"document_id": document_id}), **fields)
    kwargs = submission.model_dump(mode="json", exclude_unset=True)
    return Message("submit_document", kwargs, str(uuid4()), 1).encode()


def listed(gateway: Gateway) -> list[Any]:
    return list(gateway.client(TokenScope.ADMIN).get("/v1/dead-letters").raise_for_status().json()["items"])


def test_both_kinds_are_listed_with_their_reason_and_stay(dead_queues: DeadLetterQueues, gateway: Gateway) -> None:
    document_id = str(uuid4())
    dead_queues.exceed_delivery_limit(
        "submit", submission_message(document_id, source="https://files.example/a.pdf?signature=hush")
    )
    dead_queues.reject("notify", Message("notify", {"delivery_id": str(uuid4())}, "m", 1).encode())
    dead_queues.add_dead_letter("submit", b"not json", "the body can't be read: it is not JSON")
    found = {one["reason"].split(":")[0]: one for one in listed(gateway)}
    assert set(found) == {"delivery_limit", "rejected", "the body can't be read"}
    over_limit, refused = found["delivery_limit"], found["the body can't be read"]
    assert (over_limit["queue"], over_limit["actor"], over_limit["document_id"]) == (
        "submit",
        "submit_document",
        document_id,
    )
    assert (over_limit["cost"]["credits"], over_limit["cost"]["usd"]) == (None, None)
    assert over_limit["cost"]["words"]
    assert (refused["actor"], refused["cost"]["credits"]) == (None, 0)
    assert all(one["at"] for one in found.values())
    shown = gateway.http.get(f"/v1/dead-letters/{over_limit['id']}").raise_for_status().json()
    assert shown["id"] == over_limit["id"]
    assert "files.example/a.pdf" in shown["body"]
    assert "hush" not in shown["body"]
    assert dead_queues.count("submit.XQ") == 2
    assert dead_queues.count("notify.XQ") == 1


def test_parallel_readers_each_see_every_dead_letter(dead_queues: DeadLetterQueues, fresh_amqp_url: str) -> None:
    for number in range(20):
        dead_queues.add_dead_letter("parse", f"{number}".encode(), "r")

    def look(_: int) -> int:
        with open_dead_letters(fresh_amqp_url) as letters:
            return len({held.letter.body for held in letters.take("parse")})

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(look, range(12))) == [20] * 12
    assert dead_queues.count("parse.XQ") == 20


def test_replay_resends_the_original_message_and_is_audited(dead_queues: DeadLetterQueues, gateway: Gateway) -> None:
    body = submission_message()
    dead_queues.exceed_delivery_limit("submit", body)
    (letter,) = listed(gateway)
    assert gateway.client(TokenScope.READ).post(f"/v1/dead-letters/{letter['id']}/replay").status_code == 403
    replayed = gateway.client(TokenScope.ADMIN).post(f"/v1/dead-letters/{letter['id']}/replay")
    assert (replayed.status_code, replayed.json()) == (202, letter)
    assert listed(gateway) == []
    assert dead_queues.bodies("submit") == [body]
    (change,) = gateway.http.get("/v1/audit?what=dead_letter.replayed").raise_for_status().json()["items"]
    assert (change["subject"], change["before"]["document_id"]) == (letter["id"], letter["document_id"])
    assert gateway.http.post(f"/v1/dead-letters/{letter['id']}/replay").status_code == 404


def test_cli_shows_replays_and_drops_dead_letters(dead_queues: DeadLetterQueues, gateway: Gateway) -> None:
    token = gateway.client(TokenScope.ADMIN).headers["Authorization"].removeprefix("Bearer ")
    runner = CliRunner(env={"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": token, "COLUMNS": "200"})
    document_id = str(uuid4())
    body = submission_message(document_id)
    dead_queues.exceed_delivery_limit("submit", body)
    dead_queues.add_dead_letter("parse", b"not json", "it is not JSON")
    submission, refused = sorted(listed(gateway), key=lambda one: str(one["actor"]), reverse=True)

    def run_cli(*words: str) -> str:
        answer = runner.invoke(cli, words)
        assert answer.exit_code == 0, answer.output
        return answer.output

    assert refused["id"] in run_cli("dead-letters", "list")
    assert document_id in run_cli("dead-letters", "show", submission["id"])
    run_cli("dead-letters", "replay", submission["id"])
    assert dead_queues.bodies("submit") == [body]
    run_cli("dead-letters", "drop", refused["id"])
    left = run_cli("dead-letters", "list")
    assert left.strip()
    assert [one["id"] for one in (submission, refused) if one["id"] in left] == []
    assert runner.invoke(cli, ["dead-letters", "show", refused["id"]]).exit_code == 1


def test_dashboard_replays_and_drops_dead_letters(dead_queues: DeadLetterQueues, gateway: Gateway) -> None:
    body = submission_message()
    dead_queues.exceed_delivery_limit("submit", body)
    dead_queues.add_dead_letter("parse", b"<b>not json</b>", "<b>refused</b>")
    with httpx.Client(base_url=gateway.url, headers={"Origin": gateway.url}, timeout=30) as visitor:
        visitor.post("/dashboard/login", data={"token": gateway.token(TokenScope.ADMIN)})
        page = visitor.get("/dashboard/dead-letters").text
        assert "&lt;b&gt;refused&lt;/b&gt;" in page
        assert 'class="cost"' in page
        forms = re.findall(r'name="form_key" value="([^"]+)"><input type="hidden" name="letter" value="([^"]+)"', page)
        ids = {letter: {"form_key": key, "letter": letter} for key, letter in forms}
        for letter, fields in ids.items():
            do = "replay" if letter.startswith("submit") else "drop"
            answer = visitor.post("/dashboard/dead-letters", data=fields | {"do": do})
            assert answer.status_code == 303
        assert 'id="no-letters"' in visitor.get("/dashboard/dead-letters").text
    assert dead_queues.bodies("submit") == [body]
    assert dead_queues.count("parse.XQ") == 0


def test_identical_dead_letters_are_dropped_one_at_a_time(dead_queues: DeadLetterQueues, gateway: Gateway) -> None:
    dead_queues.add_dead_letter("submit", b"twice", "r")
    dead_queues.add_dead_letter("submit", b"twice", "r")
    dead_queues.add_dead_letter("submit", b"other", "r")
    ids = [one["id"] for one in listed(gateway)]
    twice = next(letter_id for letter_id in ids if ids.count(letter_id) == 2)
    for left in (2, 1):
        assert gateway.client(TokenScope.ADMIN).delete(f"/v1/dead-letters/{twice}").status_code == 200
        assert dead_queues.count("submit.XQ") == left
    assert gateway.http.delete(f"/v1/dead-letters/{twice}").status_code == 404
    assert dead_queues.bodies("submit.XQ") == [b"other"]
    assert len(gateway.http.get("/v1/audit?what=dead_letter.dropped").raise_for_status().json()["items"]) == 2


def test_nothing_is_lost_if_the_queue_of_a_replay_is_gone(dead_queues: DeadLetterQueues, gateway: Gateway) -> None:
    dead_queues.add_dead_letter("submit", b"kept", "r")
    (letter,) = listed(gateway)
    dead_queues.channel.queue_delete("submit")
    answer = gateway.client(TokenScope.ADMIN).post(f"/v1/dead-letters/{letter['id']}/replay")
    assert answer.status_code == 503
    assert [one["id"] for one in listed(gateway)] == [letter["id"]]


def test_replay_reports_the_maximum_cost_of_the_next_attempt(dead_queues: DeadLetterQueues, gateway: Gateway) -> None:
    now = host_now()
    waiting, counted, ended = (
        records.accept_submission(make_submission(), initiator="test", now=now, due_at=now).job.job_id for _ in range(3)
    )
    Job.update(estimate=Millicredits(3000)).where(Job.job_id == counted).execute()
    assert arrange.step(
        ended, JobState.RECEIVED, JobState.CANCELLED, initiator="test", why="test", now=now, due_at=None
    )
    for queue, actor, job_id in [
        ("budget-check", "check_budget", waiting),
        ("parse", "start_parse", counted),
        ("parse", "upload_file", ended),
        ("result-ingest", "ingest_result", counted),
        ("parse", "start_parse", uuid4()),
    ]:
        dead_queues.add_dead_letter(queue, Message(actor, {"job_id": str(job_id)}, "m", 1).encode(), "LookupError: r")
    costs = {(one["actor"], one["job_id"]): one["cost"] for one in listed(gateway)}
    assert costs.pop(("check_budget", str(waiting)))["credits"] is None
    priced = costs.pop(("start_parse", str(counted)))
    assert (priced["credits"], priced["usd"], priced["is_upper_bound"]) == (3, 0.00375, True)
    assert [cost["credits"] for cost in costs.values()] == [0, 0, 0]

    Job.update(split=True).execute()
    [first_range] = [one["cost"] for one in listed(gateway) if one["cost"]["credits"]]
    assert first_range["is_upper_bound"] is False


def test_replaying_an_already_accepted_submission_costs_nothing(tmp_path: Path) -> None:
    now, submission = host_now(), make_submission()

    def costs(again: Submission) -> tuple[int | None, str]:
        kwargs = again.model_dump(mode="json", exclude_unset=True)
        found = estimate_replay(
            LetterSummary("submit-1", "submit", "r", None, Message("submit_document", kwargs, "m", 1), uuid4())
        )
        assert found.document_id == submission.document_id
        return found.max_cost, found.explanation

    with state_of("sqlite", tmp_path):
        assert costs(submission)[0] is None
        job = records.accept_submission(submission, initiator="test", now=now, due_at=now).job
        assert costs(submission)[0] == 0
        max_cost, words = costs(submission.model_copy(update={"tier": "fast"}))
        assert (max_cost, words != costs(submission)[1]) == (0, True), "a conflict is told apart from a duplicate"
        fields = {"reason": DEAD_SUBMISSION, "message": "t"}
        arrange.step(
            job.job_id, JobState.RECEIVED, JobState.FAILED, initiator="t", why="t", now=now, due_at=None, **fields
        )
        assert costs(submission)[0] is None


def test_dead_letter_list_is_empty_without_rabbitmq(tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        http = gateway.client(TokenScope.ADMIN)
        assert http.get("/v1/dead-letters").json() == {"counts": {}, "items": []}
        answer = http.get("/v1/dead-letters/submit-00")
        assert answer.status_code == 404
        assert "RabbitMQ" in answer.json()["detail"]


def test_unreachable_rabbitmq_returns_503(tmp_path: Path) -> None:
    settings = settings_of(PARSEGATE_AMQP_URL="amqp://user:hush@127.0.0.1:9/v")
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", settings=settings) as gateway:
        answer = gateway.client(TokenScope.ADMIN).get("/v1/dead-letters")
    assert answer.status_code == 503
    assert "hush" not in answer.text


@pytest.fixture(params=["sqlite", "postgresql"])
def world(
    request: pytest.FixtureRequest, tmp_path: Path, simulator: RunningSimulator, fresh_amqp_url: str
) -> Iterator[World]:
    with (
        state_of(request.param, tmp_path),
        world_of(simulator, tmp_path, PARSEGATE_AMQP_URL=fresh_amqp_url) as built,
    ):
        yield built


def sample(world: World) -> str:
    job = world.submit_sample()
    source = job.document.source
    assert source is not None
    return source


def test_dead_submission_becomes_one_failed_job_and_is_published(world: World, dead_queues: DeadLetterQueues) -> None:
    document_id = uuid4()
    dead_queues.exceed_delivery_limit(
        "submit", submission_message(document_id, callback_url="https://example.org/hook")
    )
    dead_queues.add_dead_letter("submit", Message("fetch_source", {"job_id": str(uuid4())}, "m", 1).encode(), "r")
    for _ in range(2):
        DeadLetterMonitor(world.services).scan(Event())
        (job,) = Job.select()
        assert (job.document_id, job.state, job.reason) == (document_id, JobState.FAILED, DEAD_SUBMISSION)
        assert "delivery_limit" in (job.message or "")
        published = [(row.event_type, row.target) for row in Delivery.select()]
        assert sorted(published) == [("document.failed", "events"), ("document.failed", "https://example.org/hook")]
    assert dead_queues.count("submit.XQ") == 2


def malformed(document_id: UUID, **fields: Any) -> bytes:
    valid = json.loads(submission_message(document_id))
    return json.dumps(valid | {"kwargs": valid["kwargs"] | fields}).encode()


def test_malformed_submission_fails_and_leaves_its_id_free_for_a_fixed_one(
    world: World, dead_queues: DeadLetterQueues
) -> None:
    document_id, source, hook = uuid4(), sample(world), "https://example.org/hook"
    dead_queues.add_dead_letter(
        "submit", malformed(document_id, tenant="acme", priority="high", callback_url=hook), "r"
    )
    for _ in range(2):
        DeadLetterMonitor(world.services).scan(Event())
    (failed,) = Job.select().where(Job.tenant == "acme")
    assert (failed.state, failed.reason, failed.correlation_id) == (JobState.FAILED, MALFORMED_SUBMISSION, document_id)
    assert str(document_id) in (failed.message or "")
    assert "priority" in (failed.message or "")
    published = [(row.event_type, row.target) for row in Delivery.select()]
    assert sorted(published) == [("document.failed", "events"), ("document.failed", hook)]
    with open_dead_letters(world.services.settings.amqp_url_with_vhost()) as letters:
        assert [estimate_replay(LetterSummary.from_letter(held.letter)).job_id for held in letters.take("submit")] == [
            failed.job_id
        ]
    with raises_reason(RequestConflict, "nothing_to_retry"):
        create_retry(failed, initiator="test", token=None, now=world.now(), due_at=world.now())
    world.handle(Message("submit_document", {"document_id": str(document_id), "source": source}, "m", 1))
    assert world.run_until(Job.get(Job.document == document_id)).state == JobState.COMPLETED


def test_commonly_malformed_submissions_keep_their_tenant(world: World, dead_queues: DeadLetterQueues) -> None:
    bare = {"document_id": str(uuid4()), "tenant": "acme"}
    bodies = [json.dumps(fields).encode() for fields in (bare, {"args": [bare], "kwargs": {}})]
    bodies += [malformed(uuid4(), tenant="acme", filename=odd) for odd in (float("nan"), "\ud800", "\0")]
    for body in bodies:
        dead_queues.add_dead_letter("submit", body, "r")
    DeadLetterMonitor(world.services).scan(Event())
    assert [job.tenant for job in Job.select()] == ["acme"] * len(bodies)


def test_arbitrary_dead_submissions_are_recorded_without_secrets(world: World, dead_queues: DeadLetterQueues) -> None:
    odd: list[dict[str, Any]] = [
        {"tenant": 7, "user_id": "", "callback_url": "ftp://me:secret@example.org", "correlation_id": []},
        {"tenant": "a\0b"},
        {"tenant": "\ud800"},
        {"https://me:secret@example.org/" + "long" * 1000: 1},
    ]
    bodies = [b"", b"\xff\0 secret", b"[]", b'{"kwargs": 1}']
    bodies += [malformed(uuid4(), **fields) for fields in odd]
    bodies += [json.dumps({"actor_name": f"amqp://me:{'secret' * 20}@example.org"}).encode(), b"[" * 100_000]
    for body in bodies:
        dead_queues.add_dead_letter("submit", body, "r")
        dead_queues.add_dead_letter("submit", body, "replayed, and refused in other words")
    DeadLetterMonitor(world.services).scan(Event())
    assert [(job.tenant, job.reason) for job in Job.select()] == [("default", MALFORMED_SUBMISSION)] * len(bodies)
    assert all(job.message and "secret" not in job.message and len(job.message) < 500 for job in Job.select())


def test_dead_submission_is_ignored_if_its_document_was_submitted_since(
    world: World, dead_queues: DeadLetterQueues
) -> None:
    world.ahead += timedelta(minutes=1)
    job = world.submit_sample()
    dead_queues.add_dead_letter("submit", submission_message(job.document_id, tier="fast"), "order_conflict: r")
    dead_queues.add_dead_letter("submit", malformed(job.document_id, priority="high"), "message_refused: r")
    dead_queues.add_dead_letter(
        "submit", submission_message(job.document_id, source=job.document.source), "LookupError: r"
    )
    DeadLetterMonitor(world.services).scan(Event())
    assert [(row.job_id, row.state) for row in Job.select()] == [(job.job_id, JobState.RECEIVED)]


def test_redelivered_dead_submission_is_parsed(world: World, dead_queues: DeadLetterQueues) -> None:
    """However it comes: by a replay, or moved back by hand."""
    source, document_id = sample(world), uuid4()
    dead_queues.exceed_delivery_limit("submit", submission_message(document_id, source=source))
    DeadLetterMonitor(world.services).scan(Event())
    failed = Job.select().where(Job.document == document_id).get()
    (body,) = dead_queues.bodies("submit.XQ")
    submission = json.loads(body)["kwargs"]
    for _ in range(2):
        world.handle(Message("submit_document", submission, "m", 1))
    (again,) = Job.select().where(Job.document == document_id, Job.job_id != failed.job_id)
    assert again.redoes == failed.job_id
    assert world.run_until(again).state == JobState.COMPLETED
    assert records.get_job(failed.job_id).state == JobState.FAILED


def test_dead_letters_are_not_rescanned_while_their_count_is_unchanged(
    world: World, dead_queues: DeadLetterQueues, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked: list[DeadLetter] = []
    monkeypatch.setattr(dead_letters, "fail_dead_submission", lambda services, letter: looked.append(letter))
    monitor = DeadLetterMonitor(world.services)
    dead_queues.add_dead_letter("submit", b"a", "r")
    for _ in range(3):
        monitor.scan(Event())
    assert len(looked) == 1
    dead_queues.add_dead_letter("submit", b"b", "r")
    monitor.scan(Event())
    assert len(looked) == 3
    world.ahead += dead_letters.RESCAN_AFTER
    monitor.scan(Event())
    assert len(looked) == 5


def test_database_error_on_one_dead_letter_does_not_stop_the_scan(
    world: World, dead_queues: DeadLetterQueues, monkeypatch: pytest.MonkeyPatch
) -> None:
    accept, bad = records.accept_submission, uuid4()

    def fail_one(submission: Any, **fields: Any) -> Any:
        if submission.document_id == bad:
            raise DataError("a value that no column takes")
        return accept(submission, **fields)

    monkeypatch.setattr(records, "accept_submission", fail_one)
    dead_queues.add_dead_letter("submit", submission_message(bad), "DataError: r")
    dead_queues.add_dead_letter("submit", submission_message(), "LookupError: r")
    DeadLetterMonitor(world.services).scan(Event())
    assert [job.reason for job in Job.select()] == [DEAD_SUBMISSION]


def test_stopping_scheduler_leaves_dead_letters_for_the_next_scan(world: World, dead_queues: DeadLetterQueues) -> None:
    dead_queues.add_dead_letter("submit", submission_message(), "LookupError: r")
    stopped, monitor = Event(), DeadLetterMonitor(world.services)
    stopped.set()
    monitor.scan(stopped)
    assert Job.select().count() == 0
    monitor.scan(Event())
    assert [job.reason for job in Job.select()] == [DEAD_SUBMISSION]


def test_exclusive_access_is_released_on_error(dead_queues: DeadLetterQueues, fresh_amqp_url: str) -> None:
    with pytest.raises(LookupError), open_dead_letters(fresh_amqp_url) as letters:
        assert letters.count("submit") == 0
        raise LookupError
    dead_queues.channel.queue_declare(LOCK_QUEUE, exclusive=True)


def test_waiting_for_exclusive_access_times_out(
    dead_queues: DeadLetterQueues, fresh_amqp_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("models.admin.dead_letters.LOCK_TIMEOUT_S", 0.5)
    with open_dead_letters(fresh_amqp_url), pytest.raises(StoreUnavailable, match="dead letters"):
        open_dead_letters(fresh_amqp_url).__enter__()


def test_queue_deleted_during_a_read_does_not_affect_later_readers(
    dead_queues: DeadLetterQueues, fresh_amqp_url: str
) -> None:
    dead_queues.add_dead_letter("parse", b"kept", "r")
    with pytest.raises(StoreUnavailable, match="NOT_FOUND"), open_dead_letters(fresh_amqp_url) as letters:
        assert len(list(letters.take("parse"))) == 1
        dead_queues.channel.queue_delete("submit.XQ")
        letters.count("submit")
    with open_dead_letters(fresh_amqp_url) as letters:
        assert (letters.count("submit"), letters.count("parse")) == (0, 1)
