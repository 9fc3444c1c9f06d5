"""A run waits only for the jobs that it needs or that may be billed, and says when it does."""

from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from actors.results import parse_locally
from domain.errors import Waiting
from domain.ratelimit.parser_bulkhead import SHARED_PERMITS, ParserBulkhead, ParsersBusy
from llamaparse.simulator.provider.job import Job as ProviderJob
from models.tables import Job
from parsegate.cli.parse.jobs import runner
from parsegate_client import Client
from tests.support.commands.earlier_runs import PLAIN_CREDITS, interrupt, states


@pytest.fixture
def inputs(history, site):
    site.is_own_server = True
    history.write("in/long.pdf")
    history.write("in/short.pdf")


@pytest.mark.parametrize("has_key", [False, True], ids=["still local", "now with a key"])
def test_a_run_does_not_wait_for_the_local_parse_of_another_file(inputs, site, monkeypatch, has_key):
    parse_pages = parse_locally.parse_pages

    def never_finish_the_long_file(context, job, target):
        if job.document.filename == "long.pdf":
            raise Waiting("A worker was stopped, so the local parser starts again.")
        return parse_pages(context, job, target)

    site.set_key(False)
    interrupt(site, monkeypatch, "in/long.pdf", "-o", "out")
    with monkeypatch.context() as patch:
        patch.setattr(parse_locally, "parse_pages", never_finish_the_long_file)
        patch.setattr(site, "finish_jobs", site.run_one_round)
        patch.setattr(runner, "MAX_OUTAGE_S", 0)
        site.run_one_round()
        site.set_key(has_key)

        outcome = site.run("parse", "in/short.pdf", "-o", "out")

    assert states(site) == [("long.pdf", "ingesting"), ("short.pdf", "completed")]
    assert outcome.price == outcome.cost == has_key * PLAIN_CREDITS
    assert "did not finish" not in outcome.output
    assert "1 parsed" in site.run("parse", "in/long.pdf", "-o", "out").output


def test_background_jobs_leave_their_tenant_a_parser(site):
    context = replace(site.world.services, parser_bulkhead=ParserBulkhead(), background_jobs={"left over"})
    left_over = Job(job_id="left over", tenant="default")
    with ExitStack() as permits:
        for _ in range(SHARED_PERMITS):
            permits.enter_context(context.parser_permit(left_over))
        with pytest.raises(ParsersBusy):
            permits.enter_context(context.parser_permit(left_over))

        permits.enter_context(context.parser_permit(Job(job_id="needed", tenant="default")))


def test_a_run_says_once_that_it_waits_for_an_earlier_paid_job(inputs, site, monkeypatch):
    assert "Waiting" not in site.run("parse", "in/short.pdf", "-o", "out").output
    with Client(site.gateway.url, site.token) as client:
        client.submit(Path("in/long.pdf"))
    idle_polls = list(range(4))
    finish_jobs = site.finish_jobs
    monkeypatch.setattr(site, "finish_jobs", lambda: idle_polls.pop() if idle_polls else finish_jobs())

    outcome = site.run("parse", "in/short.pdf", "-o", "out")

    assert outcome.output.count("Waiting for 1 earlier job") == 1
    assert outcome.cost == PLAIN_CREDITS


def test_a_run_says_that_it_waits_for_a_late_bill(inputs, site, monkeypatch):
    monkeypatch.setattr(runner, "QUIET_WAIT_S", 0)
    monkeypatch.setattr(runner, "BILL_WAIT_S", 0.5)
    monkeypatch.setattr(ProviderJob, "reported_credits", lambda *_: None)
    assert site.run("parse", "in/short.pdf", "-o", "out").output.count("to report the cost") == 1
