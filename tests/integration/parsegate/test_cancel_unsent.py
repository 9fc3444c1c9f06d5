"""What ``jobs cancel --unsent`` says about a job that goes on, and whether its advice stops the job."""

import json
import re
from datetime import timedelta

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from actors.recovery.in_doubt import recover_after_restart
from actors.scheduler.loop import sweep
from domain.job.states import FINAL, UNSENT, JobState
from domain.settings import Mode
from models.admin.runtime_settings import set_mode
from models.jobs.records import get_job
from models.tables import Job
from parsegate.cli import cli
from tests.support.serving_site import site_of

STARTED = [state for state in JobState if state not in FINAL | UNSENT]
MAY_BE_SENT_AGAIN = {JobState.SUBMITTING, JobState.IN_DOUBT}
BUYS_THE_REST = "may buy the rest"


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path) as built:
        yield built


@pytest.fixture
def without_server(monkeypatch):
    """The site's gateway stands in for the one that serves the stored data until the command ends."""
    monkeypatch.setattr("parsegate.cli.commands.jobs.is_server_running", lambda _: False, raising=False)


def cancel(site, *arguments):
    settings = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": site.sdk.api_key}
    with capture_logs():
        result = CliRunner().invoke(cli, ["jobs", "cancel", *arguments], env=settings, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result


def job_in(site, state, **fields):
    job_id = site.world.submit_sample(**fields).job_id
    Job.update(state=state).where(Job.job_id == job_id).execute()
    return str(job_id)


def let_time_pass(world):
    for _ in range(10):
        world.ahead += timedelta(hours=1)
        sweep(world.services)
        world.drain()


@pytest.mark.parametrize("state", STARTED)
def test_a_job_that_goes_on_is_reported_on_standard_error(site, state):
    job_id = job_in(site, state)

    plain = cancel(site, "--unsent", job_id)
    as_json = cancel(site, "--unsent", job_id, "--json")

    assert plain.stdout == f"{job_id}  {state}\n"
    assert [job["state"] for job in json.loads(as_json.stdout)] == [state]
    assert f"'parsegate jobs cancel {job_id}'" in plain.stderr
    assert "start the server" not in plain.stderr
    assert BUYS_THE_REST not in plain.stderr
    assert as_json.stderr == plain.stderr


@pytest.mark.usefixtures("without_server")
@pytest.mark.parametrize("state", STARTED)
def test_without_a_server_the_advice_begins_with_starting_one(site, state):
    advice = cancel(site, "--unsent", job_in(site, state)).stderr

    assert "start the server" in advice
    assert ("PARSEGATE_DOUBT_SECONDS" in advice) == (state in MAY_BE_SENT_AGAIN)


@pytest.mark.usefixtures("without_server")
@pytest.mark.parametrize("state", STARTED)
def test_the_advice_says_that_a_server_may_buy_the_rest_of_the_job(site, state):
    assert BUYS_THE_REST in cancel(site, "--unsent", job_in(site, state, split=True)).stderr


@pytest.mark.usefixtures("without_server")
@pytest.mark.parametrize(
    ("fields", "active_mode"),
    [({"mode": "mock"}, Mode.REAL), ({"tags": ["local-only"]}, Mode.REAL), ({}, Mode.LOCAL)],
    ids=["own mode", "tag", "active mode"],
)
def test_the_advice_for_a_local_job_names_no_bill(site, fields, active_mode):
    set_mode(active_mode, Mode.REAL, initiator="me", now=site.world.now())

    advice = cancel(site, "--unsent", job_in(site, JobState.INGESTING, **fields)).stderr

    assert "bill" not in advice
    assert BUYS_THE_REST not in advice
    assert "other waiting jobs" in advice


def test_pages_that_were_parsed_before_a_switch_to_local_mode_are_billed(site):
    job_id = site.world.run_until(site.world.submit_sample(), JobState.PARSING).job_id
    Job.update(state=JobState.INGESTING).where(Job.job_id == job_id).execute()
    set_mode(Mode.LOCAL, Mode.REAL, initiator="me", now=site.world.now())

    assert "billed" in cancel(site, "--unsent", str(job_id)).stderr


def test_a_job_that_is_cancelled_or_has_ended_gets_no_advice(site):
    completed = site.world.run_until(site.world.submit_sample())
    waiting = site.world.submit_sample()

    result = cancel(site, "--unsent", str(completed.job_id), str(waiting.job_id))

    assert (result.stdout.split()[1::2], result.stderr) == (["completed", "cancelled"], "")


@pytest.mark.usefixtures("without_server")
def test_the_advice_keeps_a_job_in_doubt_from_being_sent_by_a_server_that_starts_late(site):
    world = site.world
    world.faults(create_500_before=1)
    job_id = world.run_until(world.submit_sample(), JobState.IN_DOUBT).job_id
    world.faults(create_500_before=0)
    advice = cancel(site, "--unsent", str(job_id)).stderr
    [doubt_seconds] = re.findall(r"PARSEGATE_DOUBT_SECONDS=(\d+)", advice)

    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(vars(world.services.settings), "doubt_seconds", int(doubt_seconds))
        recover_after_restart(world.services)
        let_time_pass(world)
        cancel(site, str(job_id))
    recover_after_restart(world.services)
    let_time_pass(world)

    assert (get_job(job_id).state, world.stats()["jobs_created"]) == (JobState.CANCELLED, 0)
    assert json.loads(cancel(site, str(job_id), "--json").stdout)[0]["settled"]
