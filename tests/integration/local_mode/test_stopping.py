"""Ctrl-C, a restart of the server during a run, and a selection of pages over a paid result."""

import os
import re
import signal
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest

from domain.money import page_limits
from parsegate.cli.parse.command import _Steps
from parsegate.cli.parse.jobs import runner
from tests.integration.local_mode.installation import (
    CREDITS,
    PAGE_CREDITS,
    before_submission,
    is_paid,
    stopping,
    write,
)


def states(site):
    return sorted(job["state"] for job in site.jobs())


@contextmanager
def handling_sighup(handler):
    """Start a command as a shell or ``nohup`` would, however the tests were started."""
    before = signal.signal(signal.SIGHUP, handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGHUP, before)


def press_ctrl_c(*_):
    raise KeyboardInterrupt


@pytest.fixture
def contents(site):
    return [write(f"in/{name}.pdf") for name in "abc"]


@pytest.fixture
def spending(site):
    """Only a budget that has paid for something defers a job instead of rejecting it."""
    write("first.pdf", pages=4)
    site.submit("first.pdf")
    site.finish_jobs()
    site.reset()


@pytest.mark.parametrize("command", [("parse", "in", "-o", "out"), ("compare", "in", "-o", "report.html")])
def test_ctrl_c_cancels_the_unsent_jobs_and_resuming_pays_once(any_site, contents, command):
    with stopping():
        any_site.command(*command, status=130)
    any_site.restart()
    any_site.assert_nothing_was_sent()
    assert set(states(any_site)) == {"cancelled"}

    outcome = any_site.command(*command)

    assert outcome.price == outcome.cost == any_site.bill == 3 * CREDITS


def test_ctrl_c_cancels_the_job_of_a_printed_result(any_site, contents):
    with stopping():
        any_site.command("parse", "in/a.pdf", status=130)
    any_site.assert_nothing_was_sent()


def test_ctrl_c_cancels_a_job_whose_submission_was_not_answered(any_site, contents, monkeypatch):
    request = httpx.Client.send

    def lose_the_answer(client, sent, **named):
        response = request(client, sent, **named)
        if (sent.method, sent.url.path) == ("POST", "/v1/documents"):
            raise RuntimeError
        return response

    monkeypatch.setattr(httpx.Client, "send", lose_the_answer)
    monkeypatch.setattr(runner.Runner, "_fail", press_ctrl_c)
    any_site.parse(status=130)

    assert set(states(any_site)) == {"cancelled"}


def test_ctrl_c_leaves_a_job_that_was_sent_and_resuming_collects_it(any_site, contents):
    def send_one():
        while "parsing" not in states(any_site):
            any_site.world.handle(any_site.world.queue.pop())

    with stopping(first=send_one):
        any_site.parse(status=130)
    assert (any_site.bill, states(any_site)) == (CREDITS, ["cancelled", "cancelled", "completed"])

    assert any_site.parse().price == 2 * CREDITS
    any_site.assert_bought(*contents)


def test_ctrl_c_leaves_the_jobs_of_other_callers(any_site, contents):
    other = write("other.pdf")
    any_site.submit("other.pdf")
    any_site.world.queue.clear()

    with stopping():
        any_site.parse(status=130)

    any_site.assert_bought(other)


def test_ctrl_c_leaves_a_job_for_which_another_caller_waits(site):
    content = write("in/a.pdf")

    with stopping(first=lambda: site.post("in/a.pdf", document_id="shared").raise_for_status()):
        site.parse("--document-id", "shared", status=130)

    assert len(site.jobs()) == 1
    site.assert_bought(content)


def test_ctrl_c_leaves_a_job_for_which_another_folder_waits(spending, site):
    content = write("in/a.pdf")
    with site.budget(0):
        site.command("parse", "in", "-o", "other", status=1)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(runner.Runner, "_wait_for_rest", press_ctrl_c)
            site.parse(status=130)
    site.assert_bought(content)


def leave_waiting(site, folder, *, stop=False):
    """Run into a folder without budget. With `stop`, press Ctrl-C while the run waits."""
    with pytest.MonkeyPatch.context() as patch:
        if stop:
            patch.setattr(runner.Runner, "_wait_for_rest", press_ctrl_c)
        return site.command("parse", "in", "-o", folder, status=130 if stop else 1)


def withdraw(site, folder, how):
    if how == "Ctrl-C":
        return leave_waiting(site, folder, stop=True)
    return site.command("jobs", "cancel", "--folder", folder)


@pytest.mark.parametrize("is_retry", [False, True], ids=["first job", "retry"])
@pytest.mark.parametrize("how", ["Ctrl-C", "jobs cancel"])
@pytest.mark.parametrize("folders", [("first", "second"), ("second", "first")], ids=str)
def test_the_last_folder_to_withdraw_cancels_the_job(spending, site, folders, how, is_retry):
    content = write("in/a.pdf")
    with site.budget(0):
        if is_retry:
            leave_waiting(site, "first", stop=True)
        leave_waiting(site, "first")
        leave_waiting(site, "second")

        for _ in range(2):
            withdraw(site, folders[0], how)
            assert "deferred" in states(site)
        withdraw(site, folders[1], how)

    site.assert_nothing_was_sent()
    for folder in folders:
        site.command("parse", "in", "-o", folder)
    site.assert_bought(content)


@pytest.mark.parametrize("how", ["Ctrl-C", "jobs cancel"])
def test_the_advised_command_cancels_a_job_that_another_folder_claims(spending, any_site, how):
    write("in/a.pdf")
    with any_site.budget(0):
        leave_waiting(any_site, "first")
        leave_waiting(any_site, "second")
        advice = re.search(r"'parsegate (jobs cancel .*?)'", withdraw(any_site, "first", how).output)
        assert states(any_site) == ["deferred"]

        any_site.command(*advice[1].split())

    any_site.assert_nothing_was_sent()


def test_a_folder_that_resumes_has_its_claim_again(spending, site):
    content = write("in/a.pdf")
    with site.budget(0):
        leave_waiting(site, "first")
        leave_waiting(site, "second", stop=True)
        leave_waiting(site, "second")
        leave_waiting(site, "first", stop=True)
    site.assert_bought(content)


def test_a_job_is_cancelled_once_both_folders_exclude_its_file(spending, site):
    write("in/a.pdf")
    with site.budget(0):
        leave_waiting(site, "first")
        leave_waiting(site, "second")
        for folder, state in (("first", "deferred"), ("second", "cancelled")):
            site.command("parse", "in", "-o", folder, "--exclude", "a.pdf", status=1)
            assert states(site) == [state]
    site.assert_nothing_was_sent()


def test_an_ended_run_without_a_folder_keeps_no_job_on_the_commands_own_server(spending, site):
    site.is_own_server = True
    write("in/a.pdf")
    with site.budget(0):
        site.command("parse", "in/a.pdf", status=1)
        leave_waiting(site, "out", stop=True)
    site.assert_nothing_was_sent()


def test_a_job_has_a_limited_number_of_well_formed_claims(site, monkeypatch):
    monkeypatch.setattr("models.jobs.claims.MAX_CLAIMS", 2)
    write("a.pdf")
    job_id = site.submit("a.pdf")

    answers = [site.http.put(f"/v1/documents/{job_id}/claims/{claim}") for claim in ("a", "a", "b c", "b", "c")]

    assert [answer.status_code for answer in answers] == [204, 204, 422, 204, 409]
    assert site.job(job_id)["claims"] == ["a", "b"]


@pytest.mark.parametrize("command", [("parse", "in", "-o", "out"), ("compare", "in", "-o", "report.html")])
def test_sighup_cancels_like_ctrl_c(any_site, contents, command):
    with handling_sighup(signal.SIG_DFL), stopping(AssertionError, first=lambda: signal.raise_signal(signal.SIGHUP)):
        any_site.command(*command, status=130)
    assert set(states(any_site)) == {"cancelled"}
    any_site.assert_nothing_was_sent()


def test_under_nohup_a_run_goes_on(site, contents):
    with handling_sighup(signal.SIG_IGN), before_submission(2, lambda: os.kill(os.getpid(), signal.SIGHUP)):
        site.parse()
    site.assert_bought(*contents)


def test_ctrl_c_at_the_price_cancels_what_an_earlier_run_left_waiting(spending, any_site, contents, monkeypatch):
    with any_site.budget(0):
        any_site.parse(status=1)
        monkeypatch.setattr(_Steps, "show_price", press_ctrl_c)
        any_site.parse("--dry-run", status=130)
        assert states(any_site) == ["deferred"] * 3
        any_site.parse(status=130)
    any_site.assert_nothing_was_sent()


def test_a_half_paid_job_keeps_its_pages(spending, any_site, monkeypatch):
    write("in/long.pdf", pages=4)
    monkeypatch.setattr(page_limits, "MIN_SPLIT_PAGES", 1)
    with any_site.budget(CREDITS), monkeypatch.context() as patch:
        patch.setattr(runner.Runner, "_wait_for_rest", press_ctrl_c)
        any_site.parse("--split", status=130)
    assert (any_site.bill, states(any_site)) == (CREDITS, ["cancelled"])

    any_site.parse("--split")

    assert any_site.bill == 4 * PAGE_CREDITS
    assert Path("out/long.md").read_text().count("Parsed on") == 4


def test_resuming_an_interrupted_upload_needs_the_flag_again(any_site):
    content = write("in/a.pdf")
    any_site.parse("--mode", "local")
    with stopping():
        any_site.parse("--upload-local", status=130)

    any_site.parse()
    any_site.assert_nothing_was_sent()

    any_site.parse("--upload-local")
    any_site.assert_bought(content)


def test_resuming_an_interrupted_local_run_uploads_nothing(any_site, contents):
    with stopping():
        any_site.parse("--mode", "local", status=130)

    assert "3 parsed" in any_site.parse().output
    any_site.assert_nothing_was_sent()


@pytest.mark.parametrize("flags", [[], ["--mode=local"]], ids=["paid", "local"])
def test_a_run_goes_on_if_its_server_stops_right_after_a_submission(site, contents, monkeypatch, flags):
    send = httpx.HTTPTransport.handle_request
    refusals = []

    def refuse_to_describe_a_job(transport, request):
        if refusals and re.fullmatch(r"/v1/documents/[\w-]+", request.url.path):
            raise refusals.pop()
        return send(transport, request)

    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", refuse_to_describe_a_job)
    monkeypatch.setattr("parsegate.cli.parse.server.opening.MAX_RETRIES", 0)
    with before_submission(2, lambda: refusals.append(httpx.ConnectError("refused"))):
        outcome = site.parse(*flags)

    assert "3 parsed" in outcome.output
    assert refusals == []
    site.assert_bought(*([] if flags else contents))


@pytest.mark.parametrize("selection", [("--pages", "2"), ("--max-pages", "1"), ("--pages", "2", "--mode", "local")])
def test_a_selection_does_not_replace_a_whole_paid_result(site, selection):
    content = write("in/a.pdf")
    site.parse()
    whole = Path("out/a.md").read_text()

    site.parse(*selection, status=1)
    assert Path("out/a.md").read_text() == whole
    assert "1 unchanged" in site.parse().output

    site.command("parse", "in", "-o", "other", *selection)
    site.assert_bought(content)


def test_a_selection_does_not_replace_a_paid_result_that_the_server_has_deleted(site):
    content = write("in/a.pdf")
    site.parse()
    site.delete(site.jobs())
    other = write("in/b.pdf")

    outcome = site.parse("--pages", "2", status=1)

    assert outcome.price == PAGE_CREDITS
    assert Path("out/a.md").read_text().count("Parsed on") == 2
    assert site.uploads == [content, other]


@pytest.mark.parametrize(
    ("first", "second", "pages"),
    [
        ((), ("--max-pages", "5"), 2),
        ((), ("--pages", "1-2"), 2),
        (("--pages", "1"), ("--pages", "2"), 1),
        (("--pages", "2"), (), 2),
        (("--max-pages", "1"), ("--max-pages", "2"), 2),
    ],
)
def test_a_selection_that_loses_no_whole_result_is_written(site, first, second, pages):
    write("in/a.pdf")
    site.parse(*first)
    site.parse(*second)
    assert (Path("out/a.md").read_text().count("Parsed on"), site.bill) == (pages, CREDITS)


def test_a_result_that_stayed_under_its_limit_is_whole(site):
    write("in/a.pdf")
    site.parse("--max-pages", "5")
    site.parse("--pages", "2", status=1)


def test_a_selection_replaces_a_local_result(site):
    write("in/a.pdf")
    site.parse("--mode", "local")
    site.parse("--pages", "2", "--upload-local")
    assert (is_paid("out/a.md"), site.bill) == (True, PAGE_CREDITS)


@pytest.mark.parametrize("change", ["edit the input", "remove the output"])
def test_a_selection_is_written_once_the_whole_result_is_stale_or_gone(site, change):
    write("in/a.pdf")
    site.parse()
    if change == "edit the input":
        write("in/a.pdf")
    else:
        Path("out/a.md").unlink()
    site.parse("--pages", "2")
    assert Path("out/a.md").read_text().count("Parsed on") == 1
