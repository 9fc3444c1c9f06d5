"""What is a choice of local mode, and what is not."""

from datetime import timedelta
from pathlib import Path
from uuid import uuid4

import pytest

from domain.ratelimit.breaker import MIN_BAD_CALLS
from domain.ratelimit.policy import CallOutcome, EndpointGroup
from domain.settings import Mode, OnExhausted
from domain.wire.messages import validate_message
from tests.integration.local_mode.installation import (
    CREDITS,
    KEYLESS,
    LIVE,
    LOCAL,
    LOCAL_SETTING,
    Process,
    before_submission,
    is_paid,
    write,
)
from tests.support.samples.documents import TestDocument
from tests.support.samples.fifty_documents import submit_message

CHOICES = {
    "mode set local": lambda site: site.command("mode", "set", "local"),
    "both settings": lambda site: site.restart(LOCAL),
    "the gateway's setting": lambda site: site.restart(LOCAL, workers=LIVE),
    "the workers' setting": lambda site: site.restart(LIVE, workers=LOCAL),
    "a setting without a key": lambda site: site.restart(Process(has_key=False, mode=Mode.LOCAL)),
}
server_choices = pytest.mark.parametrize("choose", CHOICES.values(), ids=list(CHOICES))


def go_live(site):
    site.restart(LIVE)
    site.set_mode("real")


def open_breaker(context):
    for _ in range(MIN_BAD_CALLS):
        permit = context.limiter.acquire(EndpointGroup.CREATE, uuid4())
        context.limiter.finish(permit.permit_id, CallOutcome.FAILED)


def send_message(site, **fields):
    """A worker takes a submit message. Returns the file's hash."""
    path = site.world.folder / f"{uuid4()}.pdf"
    content = write(path)
    body = submit_message(TestDocument(path.name, path, (), "pdf"), "cost_effective", uuid4(), **fields)
    message = validate_message(body, "submit")
    site.world.run_actor(message.actor_name, message.kwargs)
    return content


@pytest.mark.parametrize("variable", ["PARSEGATE_MODE", "SERVICE_MODE"])
@pytest.mark.parametrize("command", [("submit", "in/a.pdf"), ("parse", "in", "-o", "out"), ("parse", "in/a.pdf")])
def test_a_commands_setting_beats_mode_set_real(any_site, command, variable):
    write("in/a.pdf")
    any_site.set_mode("real")

    any_site.command(
        *command, **{variable: "local", **({"PARSEGATE_MODE": None} if variable == "SERVICE_MODE" else {})}
    )
    any_site.finish_jobs()
    any_site.command("parse", "in", "-o", "other")

    any_site.assert_nothing_was_sent()


def test_compare_does_not_run_under_the_commands_setting(any_site):
    write("in/a.pdf")
    assert any_site.command("compare", "in", "-o", "report.html", status=None, **LOCAL_SETTING).status != 0
    any_site.assert_nothing_was_sent()


@server_choices
def test_a_backlog_of_a_choice_stays_local_when_the_server_goes_live(site, choose):
    write("a.pdf")
    write("b.pdf")
    choose(site)
    job_ids = [site.submit("a.pdf"), site.post("b.pdf").json()["job_id"]]

    go_live(site)
    site.finish_jobs()
    site.command("jobs", "redo", "--yes")
    site.command("parse", "a.pdf", "b.pdf", "-o", "out")

    site.assert_nothing_was_sent()
    assert [site.job(job_id)["state"] for job_id in job_ids] == ["completed"] * 2


@server_choices
def test_a_run_stays_local_when_the_server_goes_live_during_its_submissions(site, choose):
    for name in "abc":
        write(f"in/{name}.pdf")
    choose(site)

    with before_submission(2, lambda: go_live(site)):
        outcome = site.parse()

    assert "3 parsed" in outcome.output
    site.assert_nothing_was_sent()


def test_a_run_that_was_quoted_as_free_buys_nothing_after_a_restart_with_a_key(site):
    contents = [write(f"in/{name}.pdf") for name in "abc"]
    site.restart(KEYLESS)

    with before_submission(2, site.restart):
        outcome = site.parse(status=1)

    assert "1 parsed" in outcome.output
    assert outcome.output.count("now uses LlamaParse") == 2
    site.assert_nothing_was_sent()
    assert site.parse().price == 3 * CREDITS
    site.assert_bought(*contents)


def test_the_server_refuses_a_conditional_submission_unless_it_is_local(site):
    write("a.pdf")
    refused = site.post("a.pdf", only_if_local="true")
    assert (refused.status_code, refused.json()["type"], site.jobs()) == (409, "/problems/not_local", [])

    site.restart(KEYLESS)
    site.post("a.pdf", only_if_local="true").raise_for_status()
    site.restart()
    site.assert_nothing_was_sent()


def test_a_paid_runs_summary_counts_the_files_that_a_switch_made_local(site):
    for name in "abc":
        write(f"in/{name}.pdf")

    with before_submission(2, lambda: site.set_mode("mock")):
        outcome = site.parse()
    paid = sum(map(is_paid, Path("out").glob("*.md")))

    assert paid <= 1
    assert outcome.cost == site.bill == paid * CREDITS
    assert f"{3 - paid} files" in outcome.output.splitlines()[-1]
    site.set_mode("real")
    site.parse()
    assert site.bill == paid * CREDITS


@pytest.mark.parametrize("choice", ["mode set local", "both settings", "the workers' setting"])
def test_a_message_counts_when_a_worker_takes_it(site, choice):
    CHOICES[choice](site)
    send_message(site)
    go_live(site)
    later = send_message(site)

    site.finish_jobs()
    site.command("jobs", "redo", "--yes")

    site.assert_bought(later)


def test_a_message_may_ask_for_local_mode(site):
    send_message(site, mode="mock")
    site.assert_nothing_was_sent()


@pytest.mark.parametrize(("mode", "status"), [("mock", 202), ("local", 202), ("real", 403), ("hybrid", 403)])
def test_any_token_may_ask_for_local_mode_but_for_no_other(site, mode, status):
    write("a.pdf")
    assert site.post("a.pdf", mode=mode).status_code == status
    site.assert_nothing_was_sent()


@pytest.mark.parametrize("process", [KEYLESS, LOCAL, Process(mode=Mode.REAL), Process(mode=Mode.HYBRID)], ids=str)
def test_no_start_ends_mode_set_local(site, process):
    write("a.pdf")
    site.set_mode("mock")

    site.restart(process)
    site.restart(LIVE)

    site.post("a.pdf").raise_for_status()
    site.assert_nothing_was_sent()


def test_a_local_run_does_not_end_mode_set_local(site):
    write("in/a.pdf")
    write("b.pdf")
    site.restart(Process(mode=Mode.REAL))
    site.set_mode("mock")
    site.is_own_server = True

    site.parse(**LOCAL_SETTING)

    site.post("b.pdf").raise_for_status()
    site.assert_nothing_was_sent()


def test_a_keyless_trial_goes_live_with_the_same_command(any_site):
    contents = [write(f"in/{name}.pdf") for name in "ab"]
    any_site.restart(KEYLESS)
    any_site.parse()
    any_site.restart(LIVE)

    outcome = any_site.parse()

    assert outcome.price == outcome.cost == 2 * CREDITS
    assert is_paid("out/a.md")
    any_site.assert_bought(*contents)


def test_a_keyless_servers_results_and_backlog_go_live(site):
    contents = [write("a.pdf"), write("b.pdf")]
    site.restart(KEYLESS)
    site.submit("a.pdf")
    site.finish_jobs()
    site.submit("b.pdf")

    site.restart(LIVE)
    site.command("jobs", "redo", "--yes")

    site.assert_bought(*contents)


@pytest.mark.parametrize("again", [("jobs", "redo", "--yes"), ("parse", "in", "-o", "out")], ids=["redo", "parse"])
def test_a_fallback_is_bought_after_the_outage(site, again):
    content = write("in/a.pdf")
    site.set_mode("hybrid")
    site.world.ahead += timedelta(hours=1)  # The breaker forgets the calls of earlier tests.
    open_breaker(site.world.services)
    site.parse()
    assert site.jobs()[0]["is_fallback"]
    site.set_mode("hybrid")  # This closes the breaker.

    site.command(*again)

    site.assert_bought(content)


def test_a_fallback_for_want_of_budget_is_bought_by_a_redo(site, monkeypatch):
    content = write("a.pdf")
    settings = site.world.services.settings
    monkeypatch.setitem(vars(settings), "on_budget_exhausted", OnExhausted.LOCAL)
    with site.budget(0):
        job_id = site.submit("a.pdf")
        site.finish_jobs()
    assert site.job(job_id)["is_fallback"]

    site.command("jobs", "redo", "--yes")

    site.assert_bought(content)


def test_a_waiting_paid_job_is_sent_after_a_restart_and_a_later_choice(site):
    content = write("a.pdf")
    site.submit("a.pdf")

    site.restart(LOCAL)
    site.restart(LIVE)

    site.assert_bought(content)


@pytest.mark.parametrize("choice", ["mode set local", "both settings"])
def test_waiting_work_that_meets_a_choice_stays_local(site, choice):
    write("a.pdf")
    site.submit("a.pdf")
    CHOICES[choice](site)
    site.finish_jobs()

    go_live(site)
    site.command("jobs", "redo", "--yes")
    site.submit("a.pdf")

    site.assert_nothing_was_sent()
