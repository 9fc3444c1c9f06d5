"""An ordinary permit takes one statement, and the limit stays exact when such statements race."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import psycopg
import pytest
from peewee import Table

from domain.ratelimit.policy import INITIAL_SAFE_COUNT, MIN_PROBE_CONCURRENCY, CallOutcome, EndpointGroup, Limits
from domain.settings import Rate
from models import migrations
from models.db.database import close_connection, database, open_database, server_now
from models.ratelimit.limiter import HUNG_AFTER, Granted, RateLimiter, Scheduled
from models.ratelimit.overrides import prepare_overrides
from models.service_tables import Permit, RateLimitState
from tests.support.database import KINDS, state_of
from tests.support.waiting import until

START = datetime(2026, 11, 24, 12, tzinfo=UTC)


@pytest.fixture(params=KINDS)
def any_database(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield


@pytest.fixture
def postgres(tmp_path):
    with state_of("postgresql", tmp_path) as url:
        yield url


def new_limiter(count, seconds=3600, clock=server_now):
    return RateLimiter(Limits(dict.fromkeys(EndpointGroup, (Rate(count, seconds),))), clock)


def call(limiter, group=EndpointGroup.UPLOAD, outcome=CallOutcome.OK, **details):
    limiter.finish(limiter.acquire(group, uuid4()).permit_id, outcome, **details)


@contextmanager
def statements() -> Iterator[list[str]]:
    """The statements that this thread's connection sends to PostgreSQL, BEGIN and COMMIT included."""
    sent, execute = [], psycopg.Cursor.execute

    def record(cursor, sql, *args, **kwargs):
        sent.append(sql)
        return execute(cursor, sql, *args, **kwargs)

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(psycopg.Cursor, "execute", record)
        yield sent


def race(url, limiter, group, holders):
    """Let every request take its snapshot, and only then release the row lock that all of them wait for."""

    def acquire(holder):
        try:
            return limiter.acquire(group, holder)
        finally:
            close_connection()

    blocked = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
    with ThreadPoolExecutor(len(holders)) as pool, psycopg.connect(url) as blocker:
        blocker.execute("SELECT FROM pace FOR UPDATE")
        answers = [pool.submit(acquire, holder) for holder in holders]
        until(lambda: database.execute_sql(blocked).fetchone()[0] == len(holders), 4)
    return sum(isinstance(answer.result(), Granted) for answer in answers)


@pytest.mark.parametrize("group", EndpointGroup)
def test_acquiring_and_finishing_a_permit_take_one_statement_each(postgres, group):
    limiter = new_limiter(50, 10)
    call(limiter, group)
    for end in (limiter.finish, limiter.release):
        with statements() as sent:
            permit = limiter.acquire(group, uuid4(), uuid4(), min_interval_s=1)
            assert len(sent) == 1
            end(permit.permit_id)
        assert len(sent) == 2
    assert [permit.outcome for permit in Permit.select()] == ["ok", "ok"]


def test_requests_that_wait_for_the_row_lock_never_exceed_the_limit(postgres):
    limiter = new_limiter(4)
    call(limiter)
    assert race(postgres, limiter, EndpointGroup.UPLOAD, [uuid4() for _ in range(6)]) == 3


def test_requests_that_wait_for_the_row_lock_probe_a_few_at_a_time(postgres):
    limiter = new_limiter(5000, 10)
    for _ in range(INITIAL_SAFE_COUNT):
        call(limiter)
    assert race(postgres, limiter, EndpointGroup.UPLOAD, [uuid4() for _ in range(6)]) == MIN_PROBE_CONCURRENCY


def test_racing_requests_of_one_holder_get_one_permit(postgres):
    assert race(postgres, new_limiter(50), EndpointGroup.READ, [uuid4()] * 4) == 1


@pytest.mark.parametrize("override", [{"upload": "1/3600"}, {"hourly": "1/3600"}])
def test_override_from_another_process_applies_to_the_next_permit(any_database, override):
    limiter = new_limiter(50)
    call(limiter)
    new_limiter(50).reconfigure(prepare_overrides(override, "test"))
    assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, uuid4()), Scheduled)


def test_limit_learned_by_another_process_applies_after_the_pause(any_database):
    now = START
    limiter, other = new_limiter(50, 10, lambda: now), new_limiter(50, 10, lambda: now)
    for _ in range(3):
        call(limiter)
    for _ in range(2):
        call(other, outcome=CallOutcome.BUSY, retry_after_s=1)
        now += timedelta(seconds=2)
    assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, uuid4()), Scheduled)


def test_new_request_does_not_take_the_capacity_of_a_waiting_job(any_database):
    now, holder = START, uuid4()
    limiter = new_limiter(1, 10, lambda: now)
    call(limiter)
    now = limiter.acquire(EndpointGroup.UPLOAD, holder).at + timedelta(seconds=1)
    assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, uuid4()), Scheduled)
    assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, holder), Granted)


def test_hung_call_still_counts_but_no_longer_blocks_its_holder(any_database):
    now, holder = START, uuid4()
    limiter = new_limiter(2, clock=lambda: now)
    assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, holder), Granted)
    assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, holder), Scheduled)
    now += HUNG_AFTER
    assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, holder), Granted)
    assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, uuid4()), Scheduled)


@pytest.mark.both_databases
def test_upkeep_learns_from_calls_that_never_took_the_lock(any_database):
    now = START
    limiter = new_limiter(5000, 10, lambda: now)
    for _ in range(15):
        now += timedelta(milliseconds=100)
        call(limiter)
    limiter.maintain()
    assert RateLimitState.get_by_id(EndpointGroup.UPLOAD).proven == 15


def test_cost_of_a_permit_does_not_grow_with_the_limit(tmp_path):
    """With both windows half full. The cost is the number of SQLite's instructions."""

    def instructions_per_permit(count):
        Permit.delete().execute()
        ended = {"group": EndpointGroup.UPLOAD, "at": START, "used_at": START, "done_at": START, "outcome": "ok"}
        Permit.insert_many([{**ended, "holder": uuid4()} for _ in range(count // 2)]).execute()
        limiter = new_limiter(count, clock=lambda: START)
        call(limiter)
        ticks = []
        database.connection().set_progress_handler(lambda: ticks.append(1), 1)
        for _ in range(10):
            call(limiter)
        database.connection().set_progress_handler(None, 1)
        return len(ticks) / 10

    with state_of("sqlite", tmp_path):
        assert instructions_per_permit(2000) < 1.2 * instructions_per_permit(50)


def test_room_that_one_process_has_counted_is_used_up_by_another(any_database):
    limiter, other = new_limiter(6), new_limiter(6)
    call(limiter)
    for _ in range(4):
        call(other)
    call(limiter)
    assert isinstance(limiter.acquire(EndpointGroup.UPLOAD, uuid4()), Scheduled)
    assert isinstance(other.acquire(EndpointGroup.UPLOAD, uuid4()), Scheduled)


def test_upgrade_ends_a_hung_call_whose_holder_has_another_permit(tmp_path):
    open_database(f"sqlite:///{tmp_path}/old.db")
    try:
        migrations.migrate([step for step in migrations.steps() if step[0] < 34])
        for holder, successor in ((uuid4(), None), (uuid4(), START)):
            for used_at in (START, successor):
                row = {"route": "read", "holder": holder.hex, "why": "", "at": Permit.at.db_value(START)}
                Table("slot").insert(**row, used_at=Permit.at.db_value(used_at)).execute(database)
        migrations.migrate()
        assert [permit.outcome for permit in Permit.select().order_by(Permit.permit_id)] == ["lost", None, "lost", None]
    finally:
        close_connection()
