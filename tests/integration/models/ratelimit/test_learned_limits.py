"""Limits learned from 429 responses are shared by all processes, survive a restart, and are shown to the operator."""

from datetime import timedelta

import pytest

from domain.ratelimit.policy import CallOutcome, EndpointGroup
from domain.settings import Rate
from llamaparse.simulator.provider.rate_limit import LIMITERS
from llamaparse.simulator.settings import Limit
from models import migrations
from models.db.database import close_connection, database, open_database
from models.ratelimit.status import list_limits
from tests.support.database import KINDS, state_of
from tests.support.provider.learned_limits import DEFAULTS, START, Installation


@pytest.fixture(params=KINDS)
def any_database(request, tmp_path):
    with state_of(request.param, tmp_path):
        yield


def test_learned_limit_applies_to_every_process_and_after_a_restart(any_database):
    installation = Installation("50/10")
    assert installation.call_until(5).count(CallOutcome.BUSY) == 2
    assert installation.learned() == {"parse": Rate(50, 10)}
    installation.restart()
    outcomes = installation.call_until(19)
    assert CallOutcome.BUSY not in outcomes
    assert len(outcomes) >= 48


def test_free_plan_is_learned_as_one_limit_over_all_routes(any_database):
    installation = Installation("20/60")
    installation.call_until(50, tuple(EndpointGroup))
    assert installation.learned() == {"hourly": Rate(20, 60)}
    installation.restart()
    outcomes = installation.call_until(119, tuple(EndpointGroup))
    assert CallOutcome.BUSY not in outcomes
    assert len(outcomes) >= 18


def test_upkeep_forgets_a_limit_that_a_test_has_exceeded(any_database):
    installation = Installation("5/10")
    installation.call_until(1)
    assert installation.learned() == {"parse": Rate(5, 10)}
    installation.provider = LIMITERS["sliding"](Limit(500, 10), lambda: installation.seconds)
    installation.now = START + timedelta(seconds=120)
    installation.call_until(120.2)
    installation.limiters[0].maintain()
    assert installation.learned() == {}


def test_upgraded_database_gets_the_new_defaults_and_keeps_an_override(tmp_path):
    open_database(f"sqlite:///{tmp_path}/old.db")
    try:
        migrations.migrate([step for step in migrations.steps() if step[0] <= 41])
        learned = "ceiling = 50, proven = 50, window_s = 10, cut_at = '2026-11-01T12:00:00.000000Z'"
        database.execute_sql(f"UPDATE pace SET {learned} WHERE name = 'create'")
        database.execute_sql("UPDATE pace SET override = '50/5' WHERE name = 'upload'")
        migrations.migrate()
        installation = Installation("500/10")
        assert len(installation.call_until(1)) > 60
        in_force = {one.name: one.in_force for one in list_limits(DEFAULTS, installation.now)}
        assert (in_force["parse"], in_force["upload"], in_force["read"]) == ("500/10", "50/5", "80/1")
    finally:
        close_connection()
