"""What a run of ``parse`` does with the jobs that earlier runs left waiting. `History` checks the bills too."""

import itertools
import re
import shlex
from dataclasses import replace
from pathlib import Path

import pytest

from domain.errors import RequestRejected
from domain.job.states import JobState
from models.tables import Attempt
from parsegate.cli.parse import runner
from parsegate_client import Client, NotFound
from tests.integration.folders.history import History, Request
from tests.support.samples.mixed_pdfs import mixed_pdf

PLAIN = Request()
AGENTIC = Request(tier="agentic")
WITHOUT_B = Request(exclude="b.pdf")
PLAIN_CREDITS = 6
AGENTIC_CREDITS = 20
both_servers = pytest.mark.parametrize("history", ["own server", "running server"], indirect=True)


@pytest.fixture
def history(site, tmp_path, monkeypatch, request):
    """Has two inputs. A budget that has paid for something defers a job instead of rejecting it."""
    monkeypatch.chdir(tmp_path)
    history = History(site, is_own_server=getattr(request, "param", "own server") == "own server")
    if not site.provider_jobs():
        history.write("in2/first.pdf")
        history.parse(Request(path="in2", output="first", tier="agentic_plus"))
        history.delete_at_server()
    history.write("in/a.pdf")
    history.write("in/b.pdf")
    return history


def defer(history, request=PLAIN):
    assert "deferred." in history.parse(request, budget=0).output


def states(site):
    return sorted((job["filename"], job["state"]) for job in site.jobs())


def advance_until(history, holds):
    while not holds():
        assert history.site.world.queue
        history.advance_jobs(1)


def is_in(site, state):
    return lambda: {job["state"] for job in site.jobs()} == {state}


def interrupt(site, monkeypatch, *arguments):
    """Press Ctrl-C once everything is submitted, and before any job has moved."""

    def poll(self):
        if self._running and not self._busy:
            raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(runner.Runner, "_poll", poll)
        outcome = site.run("parse", *arguments)
    assert outcome.status == 130
    return outcome


@both_servers
@pytest.mark.parametrize("progress", ["deferred", "reserved", "uploaded"])
def test_a_run_on_another_tier_does_not_pay_for_the_jobs_that_it_replaces(history, site, progress):
    defer(history, AGENTIC)
    if progress != "deferred":
        advance_until(history, is_in(site, "reserved"))
    if progress == "uploaded":
        advance_until(history, Attempt.select().where(Attempt.state == "open", Attempt.file_id.is_null(False)).exists)
    before = site.billed()

    outcome = history.parse(PLAIN)

    assert outcome.price == outcome.cost == site.billed() - before == 2 * PLAIN_CREDITS


@both_servers
def test_an_excluded_file_is_not_uploaded_until_a_run_wants_it_again(history, site):
    defer(history)
    before = site.billed()

    outcome = history.parse(WITHOUT_B)

    assert outcome.price == outcome.cost == site.billed() - before == PLAIN_CREDITS
    assert states(site) == [("a.pdf", "completed"), ("b.pdf", "cancelled")]
    outcome = history.parse(PLAIN)
    assert (outcome.status, outcome.price, outcome.cost) == (0, PLAIN_CREDITS, PLAIN_CREDITS)
    assert history.parse(Request(output="out2")).cost == 0


@both_servers
@pytest.mark.parametrize("progress", ["deferred", "reserved"])
def test_a_run_that_adds_routing_pays_only_for_the_hard_pages(history, site, progress):
    defer(history)
    advance_until(history, is_in(site, progress))
    before = site.billed()

    outcome = history.parse(Request(routing="auto"))

    assert outcome.cost == site.billed() - before == PLAIN_CREDITS


@both_servers
def test_a_replaced_job_that_was_sent_is_kept_and_counted(history, site):
    history.remove("in/b.pdf")
    before = site.billed()
    defer(history, AGENTIC)
    advance_until(history, is_in(site, "parsing"))

    outcome = history.parse(PLAIN)

    assert outcome.price == outcome.cost == site.billed() - before == AGENTIC_CREDITS + PLAIN_CREDITS
    assert states(site) == [("a.pdf", "completed")] * 2


def test_a_replaced_job_in_doubt_is_kept_and_counted(history, site):
    history.remove("in/b.pdf")
    before = site.billed()
    defer(history, AGENTIC)
    site.world.faults(create_500_after=1)
    site.world.drain()
    assert is_in(site, "in_doubt")()
    site.world.faults(create_500_after=0)

    outcome = site.run("parse", *PLAIN.arguments)

    assert outcome.price == outcome.cost == site.billed() - before == AGENTIC_CREDITS + PLAIN_CREDITS


def test_a_dry_run_cancels_nothing_and_shows_the_price_of_the_run(history, site):
    defer(history, AGENTIC)
    assert site.run("parse", *WITHOUT_B.arguments, "--dry-run").price == PLAIN_CREDITS
    assert site.run("parse", *AGENTIC.arguments, "--dry-run").price == 2 * AGENTIC_CREDITS
    assert is_in(site, "deferred")()


@pytest.mark.slow
@pytest.mark.parametrize("then", [AGENTIC, PLAIN, replace(AGENTIC, exclude="b.pdf")], ids=["same", "tier", "exclude"])
def test_a_job_that_a_killed_run_never_recorded_is_part_of_the_plan(site, tmp_path_factory, monkeypatch, then):
    for kill_at in itertools.count():
        monkeypatch.chdir(tmp_path_factory.mktemp("killed"))
        history = History(site, is_own_server=True)
        history.write("in/b.pdf")
        history.parse(AGENTIC, kill_at=kill_at)
        if is_in(site, "completed")():
            break
        history.write("in/a.pdf")
        outcome = history.parse(then)
        assert outcome.price == outcome.cost
        assert then != AGENTIC or states(site) == [("a.pdf", "completed"), ("b.pdf", "completed")]


def test_a_half_done_split_job_keeps_its_paid_pages_when_it_is_excluded(history, site):
    Path("in/b.pdf").write_bytes(mixed_pdf("p" * 14, str(Path.cwd())))
    arguments = ("parse", "in", "-o", "out", "--split")
    site.run(*arguments, "--exclude", "b.pdf")
    with site.budget(30):
        assert site.run(*arguments).cost == 30
    assert site.run(*arguments, "--dry-run").price == 12
    before = site.billed()

    assert site.run(*arguments, "--exclude", "b.pdf").cost == site.billed() - before == 0
    assert site.run(*arguments).cost == site.billed() - before == 12


def test_adding_split_replaces_a_deferred_job(history, site):
    defer(history)
    assert site.run("parse", *PLAIN.arguments, "--split").cost == 2 * PLAIN_CREDITS
    assert {(job["state"], job["split"]) for job in site.jobs()} == {("cancelled", False), ("completed", True)}


@pytest.mark.parametrize("excluded", ["a.pdf", "b.pdf"])
def test_excluding_one_of_two_copies_leaves_the_other_its_result(history, site, excluded):
    history.copy("in/a.pdf", "in/b.pdf")
    defer(history)
    advance_until(history, lambda: any(job["state"] == "reserved" for job in site.jobs()))
    outcome = history.parse(Request(exclude=excluded))
    assert (outcome.status, outcome.cost) == (0, PLAIN_CREDITS)
    assert (excluded, "cancelled") in states(site)


def test_a_file_that_was_moved_into_an_excluded_folder_is_not_uploaded(history, site):
    defer(history)
    history.rename("in/b.pdf", "in/hr/secret.pdf")
    assert site.run("parse", *PLAIN.arguments, "--exclude", "hr").cost == PLAIN_CREDITS
    assert ("b.pdf", "cancelled") in states(site)


def test_the_job_of_a_renamed_file_is_replaced_too(history, site):
    defer(history, AGENTIC)
    history.rename("in/b.pdf", "in/c.pdf")
    assert history.parse(PLAIN).cost == 2 * PLAIN_CREDITS


def test_the_job_of_an_input_that_the_run_does_not_name_is_continued_and_counted(history, site):
    defer(history, AGENTIC)
    outcome = history.parse(Request(path="in/a.pdf"))
    assert outcome.price == outcome.cost == PLAIN_CREDITS + AGENTIC_CREDITS


@pytest.mark.parametrize("history", ["running server"], indirect=True)
def test_a_run_cancels_and_prices_only_what_it_says(history, site):
    defer(history, AGENTIC)
    history.write("in/c.pdf")
    defer(history, replace(AGENTIC, path="in/c.pdf"))

    outcome = site.run("parse", "in/a.pdf", "in/c.pdf", "-o", "out", "--tier", "agentic", "--exclude", "c.pdf")

    assert "Cancelled 1 unsent job " in outcome.output
    assert "warning" not in outcome.output
    assert outcome.price == outcome.cost == AGENTIC_CREDITS
    assert [name for name, state in states(site) if state == "cancelled"] == ["c.pdf"]


@pytest.mark.parametrize("history", ["running server"], indirect=True)
def test_a_failed_job_is_not_retried_if_its_result_could_not_be_saved(history, site):
    defer(history)
    site.run("jobs", "cancel", "--folder", "out")
    Path("out/a.md").write_text("My own notes")
    before = site.billed()

    assert site.run("parse", *PLAIN.arguments).status == 1
    assert site.billed() - before == PLAIN_CREDITS


def test_a_run_that_excludes_everything_still_cancels(history, site):
    defer(history)
    with pytest.raises(RequestRejected):
        site.run("parse", *PLAIN.arguments, "--exclude", "*.pdf")
    assert is_in(site, "cancelled")()


@both_servers
@pytest.mark.parametrize("folders", [["out2"], ["out2", "out"], ["out", "out2"]], ids=" then ".join)
def test_a_job_that_another_output_folder_waits_for_is_not_cancelled(history, site, folders):
    for folder in folders:
        defer(history, Request(output=folder))

    outcome = history.parse(WITHOUT_B)

    assert re.search(r"^warning +in/b.pdf: ", outcome.output, re.MULTILINE)
    assert states(site) == [("a.pdf", "completed"), ("b.pdf", "completed")]
    if site.is_own_server:
        assert outcome.price == outcome.cost == 2 * PLAIN_CREDITS


def test_another_tenants_job_is_continued_counted_and_named_if_it_uploads_an_excluded_file(history, site):
    with Client(site.gateway.url, site.gateway.token(tenant="other")) as client:
        client.submit(Path("in/b.pdf").read_bytes(), filename="other name.pdf", tier="agentic")
        client.submit(Path("in/a.pdf").read_bytes(), filename="a.pdf", tier="agentic")
    before = site.billed()

    outcome = site.run("parse", *WITHOUT_B.arguments)

    assert outcome.price == outcome.cost == site.billed() - before == PLAIN_CREDITS + 2 * AGENTIC_CREDITS
    assert re.findall(r"^warning +(\S+): ", outcome.output, re.MULTILINE) == ["in/b.pdf"]


def test_a_run_with_nothing_to_submit_prices_what_its_server_continues(history, site):
    history.parse(PLAIN)
    defer(history, replace(AGENTIC, output="out2"))
    outcome = history.parse(PLAIN)
    assert outcome.price == outcome.cost == 2 * AGENTIC_CREDITS


@pytest.mark.parametrize("history", ["running server"], indirect=True)
def test_an_older_server_cancels_only_the_jobs_that_are_not_reserved(history, site, monkeypatch):
    def lacks_the_route(*_):
        raise NotFound("No such route.", status=404)

    with site.budget(AGENTIC_CREDITS):
        interrupt(site, monkeypatch, *AGENTIC.arguments)
        advance_until(history, lambda: [state for _, state in states(site)] == ["reserved", "deferred"])
    monkeypatch.setattr(Client, "cancel_unsent", lacks_the_route)
    before = site.billed()

    outcome = site.run("parse", *PLAIN.arguments)

    assert outcome.price == outcome.cost == site.billed() - before == AGENTIC_CREDITS + 2 * PLAIN_CREDITS


@both_servers
@pytest.mark.parametrize(("arguments", "number"), [(("in", "-o", "my results"), 2), (("in/a.pdf",), 1)])
def test_ctrl_c_cancels_nothing_and_gives_a_command_that_does(history, site, monkeypatch, arguments, number):
    output = interrupt(site, monkeypatch, *arguments).output
    assert f"{number} job" in output
    assert is_in(site, JobState.RECEIVED)()
    other = site.world.submit_sample()

    assert site.run(*shlex.split(re.search(r"parsegate (jobs cancel .*)", output)[1])).status == 0

    cancelled = [job["job_id"] for job in site.jobs() if job["state"] == "cancelled"]
    assert len(cancelled) == number
    assert str(other.job_id) not in cancelled


@both_servers
@pytest.mark.parametrize("flags", [(), ("--tier", "agentic", "--exclude", "b.pdf")], ids=["replaces", "excludes"])
def test_a_local_run_cancels_the_paid_job_that_it_replaces_or_excludes(history, site, flags):
    history.parse(replace(AGENTIC, exclude="b.pdf"))
    defer(history, AGENTIC)

    assert site.run("parse", "in", "-o", "out", "--mode", "local", *flags).status == 0

    assert ("b.pdf", "cancelled") in states(site)


@pytest.mark.parametrize("history", ["running server"], indirect=True)
def test_a_local_run_does_not_retry_a_cancelled_job_at_the_provider(history, site):
    defer(history)
    site.run("jobs", "cancel", "--folder", "out")
    before = site.billed()

    outcome = site.run("parse", *PLAIN.arguments, "--mode", "local")

    assert (outcome.status, site.billed() - before) == (0, 0)
    assert history.parse(PLAIN).cost == 2 * PLAIN_CREDITS


@pytest.mark.parametrize("history", ["running server"], indirect=True)
def test_a_local_run_with_a_document_id_does_not_retry_at_the_provider_either(history, site):
    arguments = ("parse", "in/a.pdf", "-o", "out", "--document-id", Path.cwd().name)
    with site.budget(0):
        site.run(*arguments)
    site.run("jobs", "cancel", "--folder", "out")
    before = site.billed()

    outcome = site.run(*arguments, "--mode", "local")

    assert (outcome.status, site.billed() - before) == (0, 0)


def test_a_server_without_a_key_neither_prices_nor_waits_for_the_providers_jobs(history, site, monkeypatch):
    defer(history)
    advance_until(history, is_in(site, "parsing"))
    history.write("in2/c.pdf")
    site.set_key(False)
    monkeypatch.setitem(vars(site.gateway.dependencies.settings), "api_key", None)
    monkeypatch.setattr(runner.Runner, "wait_for", lambda *_: pytest.fail("Only a server with a key can end them."))

    outcome = site.run("parse", "in2/c.pdf", "-o", "out2")

    assert (outcome.status, outcome.price) == (0, 0)
