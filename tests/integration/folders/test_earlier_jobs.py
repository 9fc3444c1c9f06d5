"""What ``parse`` and ``compare`` do with the jobs that earlier runs left waiting. `History` checks the bills too."""

import itertools
import re
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from uuid import uuid4

import pytest

from domain.errors import RequestRejected
from domain.job.states import FINAL
from llamaparse.simulator.provider.job import Job as ProviderJob
from models.db.database import server_now
from models.tables import Attempt
from parsegate.cli.parse.jobs import runner
from parsegate_client import Client
from tests.integration.folders.history import History, Request, start_spending
from tests.support.commands.earlier_runs import AGENTIC_CREDITS, PAGE_CREDITS, PLAIN_CREDITS, interrupt, states
from tests.support.samples.mixed_pdfs import mixed_pdf

PLAIN = Request()
AGENTIC = Request(tier="agentic")
WITHOUT_B = Request(exclude="b.pdf")
both_servers = pytest.mark.parametrize("history", ["own server", "running server"], indirect=True)
running_server = pytest.mark.parametrize("history", ["running server"], indirect=True)


@pytest.fixture
def history(site, tmp_path, monkeypatch, request):
    """Has two inputs."""
    monkeypatch.chdir(tmp_path)
    start_spending(site)
    history = History(site, is_own_server=getattr(request, "param", "own server") == "own server")
    history.write("in/a.pdf")
    history.write("in/b.pdf")
    return history


def defer(history, request=PLAIN):
    assert "deferred." in history.parse(request, budget=0).output


def advance_until(history, holds):
    while not holds():
        assert history.site.world.queue
        history.advance_jobs(1)


def is_in(site, state):
    return lambda: {job["state"] for job in site.jobs()} == {state}


def has_uploaded_file():
    return Attempt.select().where(Attempt.state == "open", Attempt.file_id.is_null(False)).exists()


@both_servers
@pytest.mark.parametrize("progress", ["deferred", "reserved", "uploaded"])
def test_a_run_on_another_tier_does_not_pay_for_the_jobs_that_it_replaces(history, site, progress):
    defer(history, AGENTIC)
    if progress != "deferred":
        advance_until(history, is_in(site, "reserved"))
    if progress == "uploaded":
        advance_until(history, has_uploaded_file)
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


@pytest.mark.parametrize("output", ["out", "another"])
@pytest.mark.parametrize(("hours", "bills"), [(24, 1), (49, 2)])
def test_the_price_includes_the_assumed_bill_of_a_job_that_is_long_in_doubt(history, site, output, hours, bills):
    history.remove("in/b.pdf")
    defer(history)
    site.world.faults(create_500_before=1)
    site.world.drain()
    assert is_in(site, "in_doubt")()
    site.world.faults(create_500_before=0)
    Attempt.update(submitted_at=server_now() - timedelta(hours=hours)).where(Attempt.state == "in_doubt").execute()

    dry_run = site.run("parse", "in", "-o", output, "--dry-run")
    outcome = site.run("parse", "in", "-o", output)

    assert dry_run.price == outcome.price == outcome.cost == bills * PLAIN_CREDITS
    assert ("assumed" in outcome.output) == (bills == 2)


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


def test_a_runs_own_server_withdraws_the_job_of_an_input_that_it_does_not_name(history, site):
    defer(history, AGENTIC)
    outcome = history.parse(Request(path="in/a.pdf"))
    assert outcome.price == outcome.cost == PLAIN_CREDITS
    assert history.parse(replace(AGENTIC, path="in/b.pdf")).cost == AGENTIC_CREDITS


@running_server
def test_a_loop_over_files_keeps_all_its_jobs_on_a_running_server(history, site):
    outcomes = [history.parse(Request(path=f"in/{name}.pdf"), budget=0) for name in "ab"]
    assert is_in(site, "deferred")()
    assert [outcome.leaves_out_other_jobs for outcome in outcomes] == [False, True]


def test_compare_sends_none_of_the_jobs_that_parse_left(history, site):
    defer(history, AGENTIC)
    outcome = history.compare(WITHOUT_B)
    assert outcome.price == outcome.cost == PAGE_CREDITS
    assert history.parse(AGENTIC).cost == 2 * AGENTIC_CREDITS


def test_compare_keeps_its_own_waiting_jobs_and_parse_withdraws_them(history, site, monkeypatch):
    interrupt(site, monkeypatch, "in", "-o", "report.html", command="compare")
    assert site.run("compare", "in", "--exclude", "b.pdf", "-o", "report.html").cost == PAGE_CREDITS
    assert states(site) == [("a.pdf", "completed"), ("b.pdf", "cancelled")]

    interrupt(site, monkeypatch, "in", "-o", "report.html", command="compare")
    assert site.run("parse", *WITHOUT_B.arguments).cost == PAGE_CREDITS
    assert ("b.pdf", "completed") not in states(site)


@pytest.mark.parametrize("dry_run", [(), ("--dry-run",)], ids=["real", "dry"])
def test_compare_continues_and_prices_a_submitted_job(history, site, dry_run):
    with Client(site.gateway.url, site.token) as client:
        client.submit(Path("in/b.pdf").read_bytes(), filename="b.pdf", tier="agentic")
    before = site.billed()

    outcome = site.run("compare", "in", "--exclude", "b.pdf", "-o", "report.html", *dry_run)

    assert outcome.price == PAGE_CREDITS + AGENTIC_CREDITS
    assert outcome.cost == site.billed() - before == (0 if dry_run else outcome.price)
    assert re.search(r"^warning +in/b.pdf: ", outcome.output, re.MULTILINE)


@both_servers
@pytest.mark.parametrize("has_other_work", [False, True])
def test_a_local_run_replaces_the_unsent_paid_jobs_of_the_same_request(history, site, has_other_work):
    """With other work for the provider, the run's own server is a scratch server."""
    defer(history)
    if has_other_work:
        history.write("in2/other.pdf")
        with history.running_server():
            defer(history, Request(path="in2", output="out2"))

    outcome = history.parse(Request(is_local=True), budget=0)

    assert (outcome.status, outcome.price, outcome.cost) == (0, 0, 0)
    waiting = [name for name, state in states(site) if state not in FINAL]
    assert waiting == ["other.pdf"] * has_other_work
    assert history.parse(Request(uploads_local=True)).cost == 2 * PLAIN_CREDITS


@both_servers
@pytest.mark.parametrize("names", ["b", "ab"])
def test_the_job_of_a_file_that_was_moved_away_is_withdrawn(history, site, names):
    defer(history)
    for name in names:
        history.rename(f"in/{name}.pdf", f"away/{name}.pdf")
    history.parse(PLAIN)
    assert [name[0] for name, state in states(site) if state == "cancelled"] == list(names)


@both_servers
def test_the_jobs_of_inputs_that_moved_together_are_collected(history, site):
    defer(history)
    Path("in").rename("moved")
    assert site.run("parse", "moved", "-o", "out").cost == 2 * PLAIN_CREDITS
    assert is_in(site, "completed")()


def test_a_runs_own_server_needs_no_record_to_keep_and_withdraw_jobs(history, site):
    defer(history)
    history.remove_folder("out")
    outcome = history.parse(WITHOUT_B)
    assert outcome.price == outcome.cost == PLAIN_CREDITS
    assert states(site) == [("a.pdf", "completed"), ("b.pdf", "cancelled")]


def test_a_commands_job_stays_if_a_program_waits_for_it_too(history, site):
    with site.budget(0):
        site.run("parse", "in/b.pdf", "-o", "out", "--document-id", Path.cwd().name)
    with Client(site.gateway.url, site.token) as client:
        client.submit(Path("in/b.pdf"), document_id=Path.cwd().name, correlation_id=str(uuid4()))

    outcome = site.run("parse", "in/a.pdf", "-o", "out")

    assert outcome.price == outcome.cost == 2 * PLAIN_CREDITS


@both_servers
@pytest.mark.parametrize("run", [History.parse, History.compare])
def test_the_cost_waits_for_late_bills(history, site, run):
    site.has_late_bills = True
    outcome = run(history)
    assert outcome.cost == outcome.price > 0


@both_servers
def test_the_cost_says_that_it_leaves_out_a_bill_that_does_not_come(history, site, monkeypatch):
    monkeypatch.setattr(runner, "BILL_WAIT_S", 0)
    with monkeypatch.context() as patch:
        patch.setattr(ProviderJob, "reported_credits", lambda *_: None)
        outcome = site.run("parse", "in/a.pdf", "-o", "out")
    assert (outcome.status, outcome.cost) == (0, 0)
    assert "leaves out 1 job whose bill" in outcome.output


@both_servers
def test_a_job_that_starts_once_a_late_bill_frees_the_budget_is_written_and_counted(history, site):
    """A text file reserves more than it costs, so the budget has room for only one reservation at a time."""
    Path("notes").mkdir()
    for name in "ab":
        Path(f"notes/{name}.txt").write_text(f"{Path.cwd()} {name}")
    site.has_late_bills = True
    before = site.billed()

    with site.budget(3 * PAGE_CREDITS):
        outcome = site.run("parse", "notes", "-o", "out")

    assert "2 parsed." in outcome.output
    assert outcome.cost == site.billed() - before == 2 * PAGE_CREDITS


@both_servers
@pytest.mark.parametrize("command", [("parse", *WITHOUT_B.arguments), ("jobs", "cancel", "--folder", "out")])
@pytest.mark.parametrize("is_uploaded", [False, True])
def test_a_warning_names_a_withdrawn_file_that_the_provider_has(history, site, command, is_uploaded):
    defer(history, Request(path="in/b.pdf"))
    advance_until(history, has_uploaded_file if is_uploaded else is_in(site, "reserved"))
    output = site.run(*command).output
    assert ("b.pdf", "cancelled") in states(site)
    assert bool(re.search(r"^warning +b.pdf: .*may have it", output, re.MULTILINE)) == is_uploaded


@running_server
def test_a_run_cancels_and_prices_only_what_it_says(history, site):
    defer(history, AGENTIC)
    history.write("in/c.pdf")
    defer(history, replace(AGENTIC, path="in/c.pdf"))

    outcome = site.run("parse", "in/a.pdf", "in/c.pdf", "-o", "out", "--tier", "agentic", "--exclude", "c.pdf")

    assert "Cancelled 1 unsent job " in outcome.output
    assert "warning" not in outcome.output
    assert outcome.price == outcome.cost == AGENTIC_CREDITS
    assert [name for name, state in states(site) if state == "cancelled"] == ["c.pdf"]


@running_server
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
def test_a_job_that_another_output_folder_waits_for_stays_only_on_a_running_server(history, site, folders):
    for folder in folders:
        defer(history, Request(output=folder))

    outcome = history.parse(WITHOUT_B)

    has_warning = bool(re.search(r"^warning +in/b.pdf: ", outcome.output, re.MULTILINE))
    expected = ("cancelled", False) if site.is_own_server else ("completed", True)
    assert (dict(states(site))["b.pdf"], has_warning) == expected
    assert history.parse(Request(output="out2")).status == 0


@running_server
def test_cancelling_a_folders_jobs_leaves_those_that_another_folder_waits_for(history, site):
    defer(history)
    defer(history, replace(WITHOUT_B, output="out2"))
    assert site.run("jobs", "cancel", "--folder", "out").status == 0
    assert states(site) == [("a.pdf", "deferred"), ("b.pdf", "cancelled")]


def test_another_tenants_job_is_continued_counted_and_named_if_it_uploads_an_excluded_file(history, site):
    with Client(site.gateway.url, site.gateway.token(tenant="other")) as client:
        client.submit(Path("in/b.pdf").read_bytes(), filename="other name.pdf", tier="agentic")
        client.submit(Path("in/a.pdf").read_bytes(), filename="a.pdf", tier="agentic")
    before = site.billed()

    outcome = site.run("parse", *WITHOUT_B.arguments)

    assert outcome.price == outcome.cost == site.billed() - before == PLAIN_CREDITS + 2 * AGENTIC_CREDITS
    assert re.findall(r"^warning +(\S+): ", outcome.output, re.MULTILINE) == ["in/b.pdf"]


def test_a_run_with_nothing_to_submit_continues_and_prices_only_the_jobs_that_were_sent(history, site):
    history.parse(PLAIN)
    defer(history, replace(AGENTIC, output="out2"))
    advance_until(history, lambda: any(state == "parsing" for _, state in states(site)))
    outcome = history.parse(PLAIN)
    assert outcome.price == outcome.cost == AGENTIC_CREDITS


@both_servers
@pytest.mark.parametrize("flags", [(), ("--tier", "agentic", "--exclude", "b.pdf")], ids=["replaces", "excludes"])
def test_a_local_run_cancels_the_paid_job_that_it_replaces_or_excludes(history, site, flags):
    history.parse(replace(AGENTIC, exclude="b.pdf"))
    defer(history, AGENTIC)

    assert site.run("parse", "in", "-o", "out", "--mode", "local", *flags).status == 0

    assert ("b.pdf", "cancelled") in states(site)


@running_server
def test_a_local_run_does_not_retry_a_cancelled_job_at_the_provider(history, site):
    defer(history)
    site.run("jobs", "cancel", "--folder", "out")
    before = site.billed()

    outcome = site.run("parse", *PLAIN.arguments, "--mode", "local")

    assert (outcome.status, site.billed() - before) == (0, 0)
    assert history.parse(Request(uploads_local=True)).cost == 2 * PLAIN_CREDITS


@running_server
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
    monkeypatch.setattr(runner, "MAX_OUTAGE_S", 0)

    outcome = site.run("parse", "in2/c.pdf", "-o", "out2")

    assert (outcome.status, outcome.price, outcome.cost) == (0, 0, 0)


def test_local_only_in_a_list_with_semicolons_protects_an_earlier_job(history, site):
    history.write("listed/a.pdf")
    with site.budget(0):
        site.run("parse", "listed", "-o", "out")
    before = site.billed()

    outcome = site.run("parse", "listed", "-o", "out", "--tag", "hr;local-only")

    assert "1 parsed" in outcome.output
    assert site.billed() == before


@both_servers
def test_a_run_warns_of_its_waiting_jobs_only_if_their_server_stops(history, site):
    output = history.parse(PLAIN, budget=0).output
    assert ("stops now, with 2 jobs waiting" in output) is site.is_own_server


@pytest.mark.parametrize(("options", "may_fit"), [("none", True), ("images", False)])
def test_a_quote_says_that_routing_may_fit_the_budget_only_if_the_options_allow_routing(history, options, may_fit):
    output = history.parse(Request(routing="auto", options=options), budget=0).output
    assert ("they may fit" in output) is may_fit
    assert ("budget may not cover 2" in output) is not may_fit
