"""Dead letters on a real RabbitMQ: seen by everybody, replayed, dropped, and orders among them made failed jobs."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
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
from domain.errors import OrderConflict, StoreUnavailable
from domain.job.states import JobState
from domain.job.submission import Submission
from domain.money.amounts import Millicredits
from domain.wire.dead_letters import DEAD_SUBMISSION, MALFORMED_SUBMISSION, DeadLetter
from domain.wire.messages import Message
from gateway.dependencies import host_now
from gateway.v1.admin.dead_letters import LetterSummary, estimate_replay
from llamaparse.simulator import RunningSimulator
from models.admin.dead_letters import LOCK_QUEUE, open_dead_letters
from models.admin.tokens import Scope
from models.jobs import records
from models.jobs.redo import create_retry
from models.tables import Delivery, Job
from parsegate.cli import cli
from tests.support import arrange
from tests.support.database import an_order, state_of
from tests.support.dead_letters import Graves, graves_of
from tests.support.gateway_harness import Gateway, running_gateway, settings_of
from tests.support.refusals import raises_reason
from tests.support.world import World, world_of


@pytest.fixture
def graves(fresh_amqp_url: str) -> Iterator[Graves]:
    with graves_of(fresh_amqp_url) as made:
        yield made


@pytest.fixture
def gateway(fresh_amqp_url: str, tmp_path: Path) -> Iterator[Gateway]:
    settings = settings_of(PARSEGATE_AMQP_URL=fresh_amqp_url)
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", settings=settings) as running:
        yield running


def order_message(document_id: object = None, **said: object) -> bytes:
    order = an_order(**({} if document_id is None else {"document_id": document_id}), **said)
    kwargs = order.model_dump(mode="json", exclude_unset=True)
    return Message("submit_document", kwargs, str(uuid4()), 1).encode()


def listed(gateway: Gateway) -> list[Any]:
    return list(gateway.client(Scope.ADMIN).get("/v1/dead-letters").raise_for_status().json()["items"])


def test_both_kinds_are_listed_with_their_reason_and_stay(graves: Graves, gateway: Gateway) -> None:
    document_id = str(uuid4())
    graves.wear_out("submit", order_message(document_id, source="https://files.example/a.pdf?signature=hush"))
    graves.reject("notify", Message("notify", {"delivery_id": str(uuid4())}, "m", 1).encode())
    graves.bury("submit", b"not json", "the body can't be read: it is not JSON")
    found = {one["reason"].split(":")[0]: one for one in listed(gateway)}
    assert set(found) == {"delivery_limit", "rejected", "the body can't be read"}
    worn_out, refused = found["delivery_limit"], found["the body can't be read"]
    assert (worn_out["queue"], worn_out["actor"], worn_out["document_id"]) == ("submit", "submit_document", document_id)
    assert (worn_out["cost"]["credits"], worn_out["cost"]["usd"]) == (None, None)
    assert worn_out["cost"]["words"]
    assert (refused["actor"], refused["cost"]["credits"]) == (None, 0)
    assert all(one["at"] for one in found.values())
    shown = gateway.http.get(f"/v1/dead-letters/{worn_out['id']}").raise_for_status().json()
    assert shown["id"] == worn_out["id"]
    assert "files.example/a.pdf" in shown["body"]
    assert "hush" not in shown["body"]
    assert graves.count("submit.XQ") == 2
    assert graves.count("notify.XQ") == 1


def test_many_who_look_at_once_all_see_everything(graves: Graves, fresh_amqp_url: str) -> None:
    for number in range(20):
        graves.bury("parse", f"{number}".encode(), "r")

    def look(_: int) -> int:
        with open_dead_letters(fresh_amqp_url) as letters:
            return len({held.letter.body for held in letters.take("parse")})

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(look, range(12))) == [20] * 12
    assert graves.count("parse.XQ") == 20


def test_a_replay_sends_it_again_as_it_was_and_is_on_record(graves: Graves, gateway: Gateway) -> None:
    body = order_message()
    graves.wear_out("submit", body)
    (letter,) = listed(gateway)
    assert gateway.client(Scope.READ).post(f"/v1/dead-letters/{letter['id']}/replay").status_code == 403
    replayed = gateway.client(Scope.ADMIN).post(f"/v1/dead-letters/{letter['id']}/replay")
    assert (replayed.status_code, replayed.json()) == (202, letter)
    assert listed(gateway) == []
    assert graves.bodies("submit") == [body]
    (change,) = gateway.http.get("/v1/audit?what=dead_letter.replayed").raise_for_status().json()["items"]
    assert (change["subject"], change["before"]["document_id"]) == (letter["id"], letter["document_id"])
    assert gateway.http.post(f"/v1/dead-letters/{letter['id']}/replay").status_code == 404


def test_the_commands_show_send_again_and_drop(graves: Graves, gateway: Gateway) -> None:
    token = gateway.client(Scope.ADMIN).headers["Authorization"].removeprefix("Bearer ")
    runner = CliRunner(env={"PARSEGATE_URL": gateway.url, "PARSEGATE_TOKEN": token, "COLUMNS": "200"})
    document_id = str(uuid4())
    body = order_message(document_id)
    graves.wear_out("submit", body)
    graves.bury("parse", b"not json", "it is not JSON")
    order, refused = sorted(listed(gateway), key=lambda one: str(one["actor"]), reverse=True)

    def said(*words: str) -> str:
        answer = runner.invoke(cli, words)
        assert answer.exit_code == 0, answer.output
        return answer.output

    assert refused["id"] in said("dead-letters", "list")
    assert document_id in said("dead-letters", "show", order["id"])
    said("dead-letters", "replay", order["id"])
    assert graves.bodies("submit") == [body]
    said("dead-letters", "drop", refused["id"])
    left = said("dead-letters", "list")
    assert left.strip()
    assert [one["id"] for one in (order, refused) if one["id"] in left] == []
    assert runner.invoke(cli, ["dead-letters", "show", refused["id"]]).exit_code == 1


def test_the_dashboard_sends_again_and_drops(graves: Graves, gateway: Gateway) -> None:
    body = order_message()
    graves.wear_out("submit", body)
    graves.bury("parse", b"<b>not json</b>", "<b>refused</b>")
    with httpx.Client(base_url=gateway.url, headers={"Origin": gateway.url}, timeout=30) as visitor:
        visitor.post("/dashboard/login", data={"token": gateway.token(Scope.ADMIN)})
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
    assert graves.bodies("submit") == [body]
    assert graves.count("parse.XQ") == 0


def test_each_of_two_equal_ones_is_dropped_alone(graves: Graves, gateway: Gateway) -> None:
    graves.bury("submit", b"twice", "r")
    graves.bury("submit", b"twice", "r")
    graves.bury("submit", b"other", "r")
    ids = [one["id"] for one in listed(gateway)]
    twice = next(letter_id for letter_id in ids if ids.count(letter_id) == 2)
    for left in (2, 1):
        assert gateway.client(Scope.ADMIN).delete(f"/v1/dead-letters/{twice}").status_code == 200
        assert graves.count("submit.XQ") == left
    assert gateway.http.delete(f"/v1/dead-letters/{twice}").status_code == 404
    assert graves.bodies("submit.XQ") == [b"other"]
    assert len(gateway.http.get("/v1/audit?what=dead_letter.dropped").raise_for_status().json()["items"]) == 2


def test_nothing_is_lost_if_the_queue_of_a_replay_is_gone(graves: Graves, gateway: Gateway) -> None:
    graves.bury("submit", b"kept", "r")
    (letter,) = listed(gateway)
    graves.channel.queue_delete("submit")
    answer = gateway.client(Scope.ADMIN).post(f"/v1/dead-letters/{letter['id']}/replay")
    assert answer.status_code == 503
    assert [one["id"] for one in listed(gateway)] == [letter["id"]]


def test_a_replay_says_what_its_jobs_next_attempt_can_cost(graves: Graves, gateway: Gateway) -> None:
    now = host_now()
    waiting, counted, ended = (
        records.accept_submission(an_order(), who="test", now=now, due_at=now).job.job_id for _ in range(3)
    )
    Job.update(estimate=Millicredits(3000)).where(Job.job_id == counted).execute()
    assert arrange.step(ended, JobState.RECEIVED, JobState.CANCELLED, who="test", why="test", now=now, due_at=None)
    for queue, actor, job_id in [
        ("budget-check", "check_budget", waiting),
        ("parse", "start_parse", counted),
        ("parse", "upload_file", ended),
        ("result-ingest", "ingest_result", counted),
        ("parse", "start_parse", uuid4()),
    ]:
        graves.bury(queue, Message(actor, {"job_id": str(job_id)}, "m", 1).encode(), "LookupError: r")
    costs = {(one["actor"], one["job_id"]): one["cost"] for one in listed(gateway)}
    assert costs.pop(("check_budget", str(waiting)))["credits"] is None
    priced = costs.pop(("start_parse", str(counted)))
    assert (priced["credits"], priced["usd"]) == (3, 0.00375)
    assert [cost["credits"] for cost in costs.values()] == [0, 0, 0]


def test_a_replay_of_an_order_costs_only_what_was_never_taken_in(tmp_path: Path) -> None:
    now, order = host_now(), an_order()

    def costs(again: Submission) -> tuple[int | None, str]:
        kwargs = again.model_dump(mode="json", exclude_unset=True)
        found = estimate_replay(
            LetterSummary("submit-1", "submit", "r", None, Message("submit_document", kwargs, "m", 1), uuid4())
        )
        assert found.document_id == order.document_id
        return found.max_cost, found.explanation

    with state_of("sqlite", tmp_path):
        assert costs(order)[0] is None
        job = records.accept_submission(order, who="test", now=now, due_at=now).job
        assert costs(order)[0] == 0
        most, words = costs(order.model_copy(update={"tier": "fast"}))
        assert (most, words != costs(order)[1]) == (0, True), "a conflict is told apart from a duplicate"
        said = {"reason": DEAD_SUBMISSION, "message": "t"}
        arrange.step(job.job_id, JobState.RECEIVED, JobState.FAILED, who="t", why="t", now=now, due_at=None, **said)
        assert costs(order)[0] is None


def test_without_rabbitmq_there_are_none(tmp_path: Path) -> None:
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store") as gateway:
        http = gateway.client(Scope.ADMIN)
        assert http.get("/v1/dead-letters").json() == {"counts": {}, "items": []}
        answer = http.get("/v1/dead-letters/submit-00")
        assert answer.status_code == 404
        assert "RabbitMQ" in answer.json()["detail"]


def test_a_rabbitmq_that_is_away_is_503(tmp_path: Path) -> None:
    settings = settings_of(PARSEGATE_AMQP_URL="amqp://user:hush@127.0.0.1:9/v")
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", settings=settings) as gateway:
        answer = gateway.client(Scope.ADMIN).get("/v1/dead-letters")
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
    job = world.order_sample()
    source = job.document.source
    assert source is not None
    return source


def test_an_order_among_the_dead_letters_is_a_failed_job_once_and_told(world: World, graves: Graves) -> None:
    document_id = uuid4()
    graves.wear_out("submit", order_message(document_id, callback_url="https://example.org/hook"))
    graves.bury("submit", Message("fetch_source", {"job_id": str(uuid4())}, "m", 1).encode(), "r")
    for _ in range(2):
        DeadLetterMonitor(world.services).scan(Event())
        (job,) = Job.select()
        assert (job.document_id, job.state, job.reason) == (document_id, JobState.FAILED, DEAD_SUBMISSION)
        assert "delivery_limit" in (job.message or "")
        told = [(row.event_type, row.target) for row in Delivery.select()]
        assert sorted(told) == [("document.failed", "events"), ("document.failed", "https://example.org/hook")]
    assert graves.count("submit.XQ") == 2


def malformed(document_id: UUID, **said: Any) -> bytes:
    valid = json.loads(order_message(document_id))
    return json.dumps(valid | {"kwargs": valid["kwargs"] | said}).encode()


def test_a_malformed_order_is_a_failed_job_and_leaves_its_id_to_the_mended_one(world: World, graves: Graves) -> None:
    document_id, source, hook = uuid4(), sample(world), "https://example.org/hook"
    graves.bury("submit", malformed(document_id, tenant="acme", priority="high", callback_url=hook), "r")
    for _ in range(2):
        DeadLetterMonitor(world.services).scan(Event())
    (failed,) = Job.select().where(Job.tenant == "acme")
    assert (failed.state, failed.reason, failed.correlation_id) == (JobState.FAILED, MALFORMED_SUBMISSION, document_id)
    assert str(document_id) in (failed.message or "")
    assert "priority" in (failed.message or "")
    told = [(row.event_type, row.target) for row in Delivery.select()]
    assert sorted(told) == [("document.failed", "events"), ("document.failed", hook)]
    with open_dead_letters(world.services.settings.amqp_url_with_vhost()) as letters:
        assert [estimate_replay(LetterSummary.from_letter(held.letter)).job_id for held in letters.take("submit")] == [
            failed.job_id
        ]
    with raises_reason(OrderConflict, "nothing_to_retry"):
        create_retry(failed, who="test", token=None, now=world.now(), due_at=world.now())
    world.handle(Message("submit_document", {"document_id": str(document_id), "source": source}, "m", 1))
    assert world.run_until(Job.get(Job.document == document_id)).state == JobState.COMPLETED


def test_the_usual_mistakes_leave_an_order_its_tenant(world: World, graves: Graves) -> None:
    bare = {"document_id": str(uuid4()), "tenant": "acme"}
    bodies = [json.dumps(said).encode() for said in (bare, {"args": [bare], "kwargs": {}})]
    bodies += [malformed(uuid4(), tenant="acme", filename=odd) for odd in (float("nan"), "\ud800", "\0")]
    for body in bodies:
        graves.bury("submit", body, "r")
    DeadLetterMonitor(world.services).scan(Event())
    assert [job.tenant for job in Job.select()] == ["acme"] * len(bodies)


def test_whatever_lies_among_the_dead_orders_is_seen_without_its_secrets(world: World, graves: Graves) -> None:
    odd: list[dict[str, Any]] = [
        {"tenant": 7, "user_id": "nobody", "callback_url": "ftp://me:secret@example.org", "correlation_id": []},
        {"tenant": "a\0b"},
        {"tenant": "\ud800"},
        {"https://me:secret@example.org/" + "long" * 1000: 1},
    ]
    bodies = [b"", b"\xff\0 secret", b"[]", b'{"kwargs": 1}']
    bodies += [malformed(uuid4(), **said) for said in odd]
    bodies += [json.dumps({"actor_name": f"amqp://me:{'secret' * 20}@example.org"}).encode(), b"[" * 100_000]
    for body in bodies:
        graves.bury("submit", body, "r")
        graves.bury("submit", body, "replayed, and refused in other words")
    DeadLetterMonitor(world.services).scan(Event())
    assert [(job.tenant, job.reason) for job in Job.select()] == [("default", MALFORMED_SUBMISSION)] * len(bodies)
    assert all(job.message and "secret" not in job.message and len(job.message) < 500 for job in Job.select())


def test_what_was_ordered_otherwise_is_left_alone(world: World, graves: Graves) -> None:
    job = world.order_sample()
    graves.bury("submit", order_message(job.document_id, tier="fast"), "order_conflict: r")
    graves.bury("submit", malformed(job.document_id, priority="high"), "message_refused: r")
    graves.bury("submit", order_message(job.document_id, source=job.document.source), "LookupError: r")
    DeadLetterMonitor(world.services).scan(Event())
    assert [(row.job_id, row.state) for row in Job.select()] == [(job.job_id, JobState.RECEIVED)]


def test_a_dead_order_that_comes_again_is_parsed(world: World, graves: Graves) -> None:
    """However it comes: by a replay, or moved back by hand."""
    source, document_id = sample(world), uuid4()
    graves.wear_out("submit", order_message(document_id, source=source))
    DeadLetterMonitor(world.services).scan(Event())
    failed = Job.select().where(Job.document == document_id).get()
    (body,) = graves.bodies("submit.XQ")
    order = json.loads(body)["kwargs"]
    for _ in range(2):
        world.handle(Message("submit_document", order, "m", 1))
    (again,) = Job.select().where(Job.document == document_id, Job.job_id != failed.job_id)
    assert again.redoes == failed.job_id
    assert world.run_until(again).state == JobState.COMPLETED
    assert records.get_job(failed.job_id).state == JobState.FAILED


def test_while_there_are_as_many_as_before_they_are_only_counted(
    world: World, graves: Graves, monkeypatch: pytest.MonkeyPatch
) -> None:
    looked: list[DeadLetter] = []
    monkeypatch.setattr(dead_letters, "fail_dead_submission", lambda services, letter: looked.append(letter))
    orders = DeadLetterMonitor(world.services)
    graves.bury("submit", b"a", "r")
    for _ in range(3):
        orders.scan(Event())
    assert len(looked) == 1
    graves.bury("submit", b"b", "r")
    orders.scan(Event())
    assert len(looked) == 3
    world.ahead += dead_letters.RESCAN_AFTER
    orders.scan(Event())
    assert len(looked) == 5


def test_one_that_the_database_refuses_ends_neither_the_clock_nor_the_others(
    world: World, graves: Graves, monkeypatch: pytest.MonkeyPatch
) -> None:
    accept, bad = records.accept_submission, uuid4()

    def fail_one(order: Any, **said: Any) -> Any:
        if order.document_id == bad:
            raise DataError("a value that no column takes")
        return accept(order, **said)

    monkeypatch.setattr(records, "accept_submission", fail_one)
    graves.bury("submit", order_message(bad), "DataError: r")
    graves.bury("submit", order_message(), "LookupError: r")
    DeadLetterMonitor(world.services).scan(Event())
    assert [job.reason for job in Job.select()] == [DEAD_SUBMISSION]


def test_a_clock_that_stops_leaves_the_letters_to_the_next_one(world: World, graves: Graves) -> None:
    graves.bury("submit", order_message(), "LookupError: r")
    stopped, orders = Event(), DeadLetterMonitor(world.services)
    stopped.set()
    orders.scan(stopped)
    assert Job.select().count() == 0
    orders.scan(Event())
    assert [job.reason for job in Job.select()] == [DEAD_SUBMISSION]


def test_a_turn_ends_with_whoever_has_it(graves: Graves, fresh_amqp_url: str) -> None:
    with pytest.raises(LookupError), open_dead_letters(fresh_amqp_url) as letters:
        assert letters.count("submit") == 0
        raise LookupError
    graves.channel.queue_declare(LOCK_QUEUE, exclusive=True)


def test_who_waits_long_for_a_turn_is_told(
    graves: Graves, fresh_amqp_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("models.admin.dead_letters.LOCK_TIMEOUT_S", 0.5)
    with open_dead_letters(fresh_amqp_url), pytest.raises(StoreUnavailable, match="dead letters"):
        open_dead_letters(fresh_amqp_url).__enter__()


def test_a_queue_that_is_deleted_meanwhile_holds_up_nobody(graves: Graves, fresh_amqp_url: str) -> None:
    graves.bury("parse", b"kept", "r")
    with pytest.raises(StoreUnavailable, match="NOT_FOUND"), open_dead_letters(fresh_amqp_url) as letters:
        assert len(list(letters.take("parse"))) == 1
        graves.channel.queue_delete("submit.XQ")
        letters.count("submit")
    with open_dead_letters(fresh_amqp_url) as letters:
        assert (letters.count("submit"), letters.count("parse")) == (0, 1)
