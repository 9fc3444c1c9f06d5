"""Local mode is no fault: the dashboard warns neither of its budget nor of its results."""

import re

import pytest

from domain.job.fallback import is_fallback
from domain.reach import EVERYTHING
from domain.settings import Mode, read_settings
from gateway.dashboard.job_view import job_views
from gateway.dashboard.money import Formatter
from models.admin.runtime_settings import configure_mode
from models.db.startup import configure_budget
from tests.browser.day import NOON
from tests.support.database import state_of
from tests.support.world import world_of

NO_MONEY = {"PARSEGATE_DAILY_BUDGET_USD": "0", "PARSEGATE_ON_BUDGET_EXHAUSTED": "mock"}


@pytest.mark.parametrize(
    ("server_mode", "fields", "source"),
    [
        (Mode.LOCAL, {}, "Local mode"),
        (Mode.REAL, {"mode": "mock"}, "Local mode"),
        (Mode.REAL, {"tags": ["local-only"]}, "Local mode"),
        (Mode.REAL, {}, "Fallback"),
    ],
)
def test_only_a_job_that_was_meant_for_the_provider_is_a_fallback(simulator, tmp_path, server_mode, fields, source):
    with state_of("sqlite", tmp_path), world_of(simulator, tmp_path, mode=server_mode, **NO_MONEY) as world:
        job = world.run_until(world.submit_sample(**fields))
        [view] = job_views([job], Formatter.at(world.now(), world.services.settings), EVERYTHING)

    assert (job.provenance, view.source) == ("mock", source)
    assert is_fallback(job) == view.is_fallback == (source == "Fallback")


@pytest.mark.parametrize(("mode", "items"), [(Mode.LOCAL, []), (Mode.REAL, ["no-budget"])])
def test_a_budget_that_was_never_set_is_not_used_up(site, mode, items):
    configure_budget(read_settings({}), NOON)
    configure_mode(mode, now=NOON)
    admin = site.log_in()

    home = admin.get("money").text
    assert re.findall(r'<li id="([\w-]*budget[\w-]*)"', home) == items
    assert not re.search(r'class="(budget )?full"', home + admin.get("budgets").text)
    assert admin.send("budgets/new", scope="global", period="day", limit="5").status_code == 303
