"""Stored job state on both databases: only legal transitions commit, and each commits once."""

import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any
from uuid import UUID, uuid4

import pytest
from peewee import DatabaseError, IntegrityError

from domain.errors import DocumentRefused, RequestConflict, RequestRejected, StoreUnavailable, WrongSchema
from domain.job.states import AttemptState, JobState, Provenance
from domain.money.amounts import Millicredits
from domain.settings import Mode
from models import migrations
from models.admin import runtime_settings, tokens
from models.db.database import Base, close_connection, database, is_postgres, open_database, server_now, transaction
from models.jobs import records
from models.jobs.attempts import count_sent
from models.jobs.schedule import claim_due, wake
from models.outbox import deliveries
from models.tables import TABLES, Attempt, Document, History, Job
from tests.support import arrange
from tests.support.database import KINDS, database_of, make_submission, state_of

pytestmark = pytest.mark.both_databases

NOW = datetime(2026, 11, 24, 12, 0, 0, 123456, tzinfo=UTC)


@pytest.fixture(params=KINDS)
def state(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    with state_of(request.param, tmp_path) as url:
        yield url


def received(**fields: object) -> Job:
    return records.accept_submission(make_submission(**fields), initiator="test", now=NOW, due_at=NOW).job


def in_threads(count: int, work: Callable[[int], Any]) -> list[Any]:
    """`work` in `count` threads that start together; each closes its connection."""
    barrier = threading.Barrier(count)

    def run(number: int) -> Any:
        barrier.wait()
        try:
            return work(number)
        finally:
            close_connection()

    with ThreadPoolExecutor(count) as pool:
        return list(pool.map(run, range(count)))


# Schema


def test_the_tables_are_those_of_the_migrations(state: str) -> None:
    defined = {table for table in Base.__subclasses__() if table.__module__.startswith("models.")}
    assert set(TABLES) == {table for table in defined if not table.__module__.startswith("models.migrations.")}
    for table in TABLES:
        name = table._meta.table_name
        columns = {column.name: column for column in database.get_columns(name)}
        assert set(columns) == set(table._meta.columns), name
        for column_name, field in table._meta.columns.items():
            if not columns[column_name].primary_key:
                assert columns[column_name].null == field.null, f"{name}.{column_name}"


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
def test_two_processes_may_migrate_at_once(kind: str, tmp_path: Path) -> None:
    with database_of(kind, tmp_path) as url:
        script = (
            "import sys; from models.db.database import open_database; from models.migrations import migrate; "
            "open_database(sys.argv[1]); print(','.join(migrate()))"
        )
        both = [
            subprocess.Popen([sys.executable, "-c", script, url], stdout=subprocess.PIPE, text=True) for _ in range(4)
        ]
        printed = [process.communicate()[0].strip() for process in both]
        assert [process.returncode for process in both] == [0] * 4
        assert sorted(filter(None, printed)) == [",".join(f"{n:04d}_{name}" for n, name, _ in migrations.steps())]
        open_database(url)
        migrations.check_schema()
        close_connection()


@pytest.mark.parametrize("kind", KINDS)
def test_an_empty_or_newer_schema_stops_the_start_and_names_the_command(kind: str, tmp_path: Path) -> None:
    with database_of(kind, tmp_path) as url:
        open_database(url)
        with pytest.raises(WrongSchema, match="parsegate db migrate"):
            migrations.check_schema()
        migrations.migrate()
        migrations.check_schema()
        database.execute_sql("UPDATE schema_migration SET number = number + 9000")
        with pytest.raises(WrongSchema, match=r"90\d\d"):
            migrations.check_schema()
        with pytest.raises(WrongSchema, match=r"90\d\d"):
            migrations.migrate()
        close_connection()


def test_unreachable_database_error_omits_password() -> None:
    open_database("postgresql://nobody:hush@127.0.0.1:9/none")
    with pytest.raises(StoreUnavailable) as caught:
        server_now()
    assert "hush" not in str(caught.value)


# Submissions


def test_repeated_submission_creates_one_job(state: str) -> None:
    submission = make_submission()
    accepted = in_threads(8, lambda _: records.accept_submission(submission, initiator="test", now=NOW, due_at=NOW))
    assert len({each.job.job_id for each in accepted}) == 1
    assert sum(each.created for each in accepted) == 1
    job = records.get_job(accepted[0].job.job_id)
    assert (job.state, job.due_at, job.created_at) == (JobState.RECEIVED, NOW, NOW)


def test_different_submission_with_same_id_is_rejected(state: str) -> None:
    submission = make_submission()
    records.accept_submission(submission, initiator="test", now=NOW, due_at=NOW)
    with pytest.raises(RequestConflict, match=str(submission.document_id)):
        records.accept_submission(
            submission.model_copy(update={"tier": "agentic"}), initiator="test", now=NOW, due_at=NOW
        )


def test_correlation_id_does_not_affect_submission_identity(state: str) -> None:
    submission = make_submission()
    first = records.accept_submission(submission, initiator="test", now=NOW, due_at=NOW)
    again = submission.model_copy(update={"correlation_id": uuid4()})
    assert records.accept_submission(again, initiator="test", now=NOW, due_at=NOW).job.job_id == first.job.job_id


def test_deleted_document_cannot_be_resubmitted(state: str) -> None:
    submission = make_submission()
    records.accept_submission(submission, initiator="test", now=NOW, due_at=NOW)
    Document.update(deleted_at=NOW).where(Document.document_id == submission.document_id).execute()
    with pytest.raises(RequestConflict, match="deleted"):
        records.accept_submission(submission, initiator="test", now=NOW, due_at=NOW)


# Transitions


def test_only_one_worker_wins_a_transition(state: str) -> None:
    job = received()

    def reserve(number: int) -> bool:
        return arrange.step(
            job.job_id, JobState.RECEIVED, JobState.RESERVED, initiator=f"w{number}", why="race", now=NOW, due_at=NOW
        )

    assert sorted(in_threads(8, reserve)) == [False] * 7 + [True]
    steps = records.history(job.job_id)
    assert [(step.before, step.after) for step in steps] == [(None, "received"), ("received", "reserved")]
    assert steps[-1].initiator.startswith("w")


@pytest.mark.parametrize(
    "changes",
    [
        {"state": "parsing", "due_at": None},
        {"state": "completed", "due_at": None, "finished_at": NOW},
        {"state": "failed", "due_at": None, "finished_at": NOW},
        {"state": "nonsense"},
        {"cost": -1},
        {"pages": 0},
        {"provenance": "invented"},
    ],
)
def test_database_constraints_reject_invalid_job_rows(state: str, changes: dict[str, Any]) -> None:
    job = received()
    with pytest.raises(IntegrityError), database.atomic():
        Job.update(**changes).where(Job.job_id == job.job_id).execute()


def test_a_failed_step_leaves_nothing_behind(state: str) -> None:
    job = received()
    with pytest.raises(RuntimeError, match="crash"), transaction():
        arrange.step(job.job_id, JobState.RECEIVED, JobState.RESERVED, initiator="t", why="t", now=NOW, due_at=NOW)
        raise RuntimeError("crash")
    assert records.get_job(job.job_id).state == JobState.RECEIVED
    assert len(records.history(job.job_id)) == 1


def test_due_at_is_set_exactly_while_job_is_unfinished(state: str) -> None:
    job = received()
    for after, due_at in ((JobState.RESERVED, None), (JobState.CANCELLED, NOW)):
        with pytest.raises(ValueError, match="due_at"):
            arrange.step(job.job_id, JobState.RECEIVED, after, initiator="t", why="t", now=NOW, due_at=due_at)
    assert records.get_job(job.job_id).state == JobState.RECEIVED


def test_a_failed_job_keeps_its_reason(state: str) -> None:
    job = received()
    assert arrange.fail(job, DocumentRefused("The PDF is broken.", reason="PDF_IS_BROKEN"), initiator="test", now=NOW)
    ended = records.get_job(job.job_id)
    assert (ended.state, ended.reason, ended.message) == ("failed", "PDF_IS_BROKEN", "The PDF is broken.")
    assert (ended.due_at, ended.finished_at) == (None, NOW)
    assert not wake(job.job_id, NOW)
    assert not arrange.fail(ended, DocumentRefused("A worker says so who comes late."), initiator="test", now=NOW)
    assert records.get_job(job.job_id).reason == "PDF_IS_BROKEN"


# Attempts


def test_a_job_has_one_attempt_under_way_at_most(state: str) -> None:
    job = received()
    opened = in_threads(
        6, lambda _: arrange.open_attempt(job, provenance=Provenance.REAL, estimate=Millicredits(3000), now=NOW)
    )
    assert sum(attempt is not None for attempt in opened) == 1


def test_a_closed_attempt_never_reopens_and_is_settled_once(state: str) -> None:
    job = received()
    attempt = arrange.open_attempt(job, provenance=Provenance.REAL, estimate=Millicredits(3000), now=NOW)
    assert attempt is not None
    assert arrange.step_attempt(attempt, AttemptState.OPEN, AttemptState.FAILED, why="t", now=NOW)
    with pytest.raises(ValueError, match=r"failed.*open"):
        arrange.step_attempt(attempt, AttemptState.FAILED, AttemptState.OPEN, why="t", now=NOW)
    settled = in_threads(6, lambda _: arrange.settle(attempt, Millicredits(2000), now=NOW, why="billed"))
    assert sum(settled) == 1
    assert records.get_job(job.job_id).cost == 2000
    following = arrange.open_attempt(job, provenance=Provenance.REAL, estimate=Millicredits(1), now=NOW)
    assert following is not None
    assert following.number == 2


def test_one_job_of_the_provider_belongs_to_one_attempt(state: str) -> None:
    def sent() -> Attempt:
        attempt = arrange.open_attempt(received(), provenance=Provenance.REAL, estimate=Millicredits(1), now=NOW)
        assert attempt is not None
        return attempt

    arrange.set_attempt(sent(), provider_job_id="pjb-1", base_url="http://p")
    with pytest.raises(IntegrityError):
        arrange.set_attempt(sent(), provider_job_id="pjb-1", base_url="http://p")
    arrange.set_attempt(sent(), provider_job_id="pjb-1", base_url="http://elsewhere")
    assert count_sent() == 0
    Attempt.update(state=AttemptState.SENT).where(Attempt.provider_job_id.is_null(False)).execute()
    assert count_sent() == 2


def test_account_exhaustion_is_reported_once_and_can_be_cleared(state: str) -> None:
    until = NOW + timedelta(hours=1)
    reported = [runtime_settings.mark_exhausted(until, "402", now=now) for now in (NOW, NOW, until)]
    assert reported == [True, False, True], "each time once"
    assert runtime_settings.clear_exhausted()
    assert (runtime_settings.read_exhausted(), runtime_settings.clear_exhausted()) == (None, False)


# Scheduler


def test_due_job_is_claimed_by_only_one_scheduler(state: str) -> None:
    ids = {received().job_id for _ in range(40)}
    later = NOW + timedelta(seconds=60)
    found = in_threads(4, lambda _: claim_due(NOW, later, 10))
    claimed = [job_id for due in found for job_id, _, _ in due.jobs]
    assert len(claimed) == len(set(claimed))
    # With SKIP LOCKED a scheduler may skip rows that another has locked. The next pass claims them.
    claimed += [job_id for job_id, _, _ in claim_due(NOW, later, 40).jobs]
    assert sorted(claimed) == sorted(ids)
    assert len(claim_due(NOW, later, 10)) == 0
    assert len(claim_due(later, later + timedelta(seconds=60), 10).jobs) == 10


def test_only_unfinished_jobs_are_due(state: str) -> None:
    ended, waiting = received(), received()
    arrange.fail(ended, DocumentRefused("x"), initiator="t", now=NOW)
    assert [job_id for job_id, _, _ in claim_due(NOW, NOW, 10).jobs] == [waiting.job_id]
    records.postpone(waiting, NOW + timedelta(seconds=5), message="waits")
    assert len(claim_due(NOW, NOW, 10)) == 0
    assert wake(waiting.job_id, NOW)
    assert len(claim_due(NOW, NOW, 10)) == 1


def test_the_sweep_uses_the_partial_index(state: str) -> None:
    explain = "EXPLAIN " if is_postgres() else "EXPLAIN QUERY PLAN "
    if is_postgres():
        database.execute_sql("SET enable_seqscan = off")
    query, values = Job.select(Job.job_id).where(Job.due_at <= NOW).order_by(Job.due_at).limit(5).sql()
    plan = " ".join(str(row) for row in database.execute_sql(explain + query, values).fetchall())
    assert "job_due" in plan


# Switches, tokens, deliveries


def test_mode_override_lasts_until_setting_changes(state: str) -> None:
    assert runtime_settings.effective_mode(Mode.REAL).mode is Mode.REAL
    runtime_settings.set_mode(Mode.HYBRID, Mode.REAL, initiator="ann", now=NOW)
    assert runtime_settings.effective_mode(Mode.REAL).mode is Mode.HYBRID
    assert "ann" in runtime_settings.effective_mode(Mode.REAL).source
    assert runtime_settings.effective_mode(Mode.LOCAL).mode is Mode.LOCAL


def test_mode_override_is_relative_to_worker_settings(state: str) -> None:
    """A gateway without an API key defaults to mock, but its switch to mock must still stop workers in real mode."""
    runtime_settings.configure_mode(Mode.REAL, now=NOW)
    assert runtime_settings.effective_mode(Mode.LOCAL).mode is Mode.REAL
    runtime_settings.set_mode(Mode.LOCAL, Mode.LOCAL, initiator="ann", now=NOW)
    assert runtime_settings.effective_mode(Mode.REAL).mode is Mode.LOCAL
    assert runtime_settings.effective_mode(Mode.LOCAL).mode is Mode.LOCAL
    runtime_settings.configure_mode(Mode.REAL, now=NOW)
    assert runtime_settings.effective_mode(Mode.REAL).mode is Mode.LOCAL, "a worker that starts again changes nothing"
    runtime_settings.set_mode(Mode.HYBRID, Mode.REAL, initiator="ann", now=NOW)
    runtime_settings.configure_mode(Mode.LOCAL, now=NOW, is_explicit=True)
    assert runtime_settings.effective_mode(Mode.REAL).mode is Mode.LOCAL
    runtime_settings.configure_mode(Mode.REAL, now=NOW)
    assert runtime_settings.effective_mode(Mode.REAL).mode is Mode.REAL, "a switch that was undone stays so"


def test_mode_override_set_before_first_worker_starts_is_kept(state: str) -> None:
    runtime_settings.set_mode(Mode.LOCAL, Mode.HYBRID, initiator="ann", now=NOW)
    runtime_settings.configure_mode(Mode.REAL, now=NOW)
    now = runtime_settings.effective_mode(Mode.REAL)
    assert (now.mode, "ann" in now.source) == (Mode.LOCAL, True)


def test_mode_override_takes_effect_within_cache_time(state: str) -> None:
    passed = [0.0]
    mode = runtime_settings.Cached(lambda: runtime_settings.effective_mode(Mode.REAL).mode, lambda: passed[0])
    assert mode() is Mode.REAL
    runtime_settings.set_mode(Mode.LOCAL, Mode.REAL, initiator="ann", now=NOW)
    passed[0] += runtime_settings.CACHE_S
    assert mode() is Mode.LOCAL


def test_instance_id_is_created_once(state: str) -> None:
    assert len(set(in_threads(6, lambda _: runtime_settings.instance_id(NOW)))) == 1


def test_token_name_cannot_look_like_a_budget_key(state: str) -> None:
    with pytest.raises(RequestRejected, match="team/day"):
        tokens.create_token("team/day", tokens.TokenScope.SUBMIT, now=NOW)
    assert tokens.list_tokens() == []


def test_only_the_hash_of_a_token_is_kept(state: str) -> None:
    token = tokens.create_token("up", tokens.TokenScope.SUBMIT, now=NOW)
    bearer = tokens.find_bearer(token, NOW)
    assert bearer is not None
    assert bearer.has_scope(tokens.TokenScope.READ)
    assert not bearer.has_scope(tokens.TokenScope.ADMIN)
    assert tokens.find_bearer(token + "x", NOW) is None
    assert all(token not in str(row.__data__) for row in tokens.list_tokens())
    tokens.revoke_token("up", NOW)
    assert tokens.find_bearer(token, NOW) is None


def test_token_expires_and_records_last_use(state: str) -> None:
    hour = timedelta(hours=1)
    token = tokens.create_token("brief", tokens.TokenScope.READ, now=NOW, expires_at=NOW + hour)
    (row,) = tokens.list_tokens()
    assert (row.last_used_at, row.expires_at) == (None, NOW + hour)
    for seconds in (1, 59, 61):
        assert tokens.find_bearer(token, NOW + timedelta(seconds=seconds)) is not None
    (row,) = tokens.list_tokens()
    assert row.last_used_at == NOW + timedelta(seconds=61)
    assert tokens.find_bearer(token, NOW + hour) is None
    with pytest.raises(RequestRejected, match="in the past"):
        tokens.create_token("late", tokens.TokenScope.READ, now=NOW, expires_at=NOW)


def test_an_event_is_made_once_for_each_receiver(state: str) -> None:
    job = received()
    bodies = {"events": "{}", "https://example.org": "{}"}
    about = deliveries.EventSubject(job.tenant, job.job_id)
    assert len(deliveries.add_deliveries(about, "document.parsed", bodies, NOW)) == 2
    assert deliveries.add_deliveries(about, "document.parsed", bodies, NOW) == []


def test_history_only_grows(state: str) -> None:
    job: UUID = received().job_id
    assert [row.after for row in records.history(job)] == ["received"]
    assert History.select().count() == 1


def test_a_broken_migration_leaves_the_schema_as_it_was(state: str) -> None:
    steps = [*migrations.steps(), (9998, "broken", "CREATE TABLE fine (x INTEGER);\nCREATE NONSENSE")]
    with pytest.raises(DatabaseError, match="9998_broken"):
        migrations.migrate(steps)
    assert migrations.applied() == steps[-2][0]
    assert not database.table_exists("fine")
