"""After a switch to local mode and back, one list and one review buy what the switch left without a paid result."""

import re
import time
from datetime import timedelta
from pathlib import Path
from uuid import uuid4

import pytest

from domain.money import page_limits
from domain.reach import EVERYTHING
from models.admin.runtime_settings import Cached, read_flags
from models.jobs.unbought import LISTED_DAYS, count_unbought
from parsegate.cli.local_memory.home import HomeLog
from parsegate.cli.local_memory.log import Fact
from tests.integration.local_mode import ways_in
from tests.integration.local_mode.installation import (
    CREDITS,
    LOCAL,
    LOCAL_SETTING,
    PAGE_CREDITS,
    REFUSED_LOCALLY,
    sha256_of,
    write,
    write_long_page,
)


def post(site, name, **fields):
    """Submit a file with the admin's token, and return the job's id. Unlike a command, this moves no other job."""
    files = {"file": (Path(name).name, Path(name).read_bytes())}
    return site.http.post("/v1/documents", files=files, data=fields).raise_for_status().json()["job_id"]


def switch(site):
    """Switch to local mode, and let the local parser take the waiting jobs."""
    site.set_mode("mock")
    site.run_one_round()
    site.finish_jobs()


def listed(site):
    """The ids that the button on the status page sends."""
    return re.findall(r'name="job-([^"]+)"', site.visit("service").text)


def review(site):
    """Press that button, and return the ids that the review's own button sends."""
    page = site.send_form("jobs/bulk", do="buy", **{f"job-{job_id}": "on" for job_id in listed(site)}).text
    return re.findall(r'name="job-([^"]+)"', page)


def switch_back_and_buy(site):
    site.set_mode("real")
    site.send_bulk("buy", *review(site))
    site.finish_jobs()


def cancelled_redo(site):
    """Return the id of a redo of a chosen file, which the switch has cancelled."""
    job_id = site.submit("a.pdf", "--mode", "local")
    site.finish_jobs()
    site.http.post("/v1/redo", json={"provenance": "mock", "upload_local": True, "job_ids": [job_id]})
    site.set_mode("mock")
    assert site.jobs()[0]["state"] == "cancelled"
    return site.jobs()[0]["job_id"]


def test_the_list_has_parsed_failed_and_cancelled_documents_until_they_are_bought(site):
    contents = [write("parsed.pdf"), write("cancelled.pdf")]
    Path("failed.doc").write_bytes(REFUSED_LOCALLY)
    job_ids = [post(site, "parsed.pdf"), post(site, "failed.doc"), post(site, "cancelled.pdf", mode="real")]
    switch(site)
    assert [site.job(job_id)["state"] for job_id in job_ids] == ["completed", "failed", "cancelled"]

    assert "3 waiting jobs" in site.command("mode", "set", "real").output
    assert "service#taken" in site.visit("").text
    assert sorted(listed(site)) == sorted(review(site)) == sorted(job_ids)
    assert 'id="taken"' not in site.visit("service", tenant="other").text

    switch_back_and_buy(site)
    assert sorted(site.uploads) == sorted([*contents, sha256_of("failed.doc")])
    assert (listed(site), "service#taken" in site.visit("").text) == ([], False)


@pytest.mark.parametrize("has_parse_between", [False, True], ids=["no run", "a run under the switch"])
@pytest.mark.parametrize("mode", [(), ("--mode", "real")], ids=["taken", "cancelled"])
@pytest.mark.parametrize("name", ["counted.pdf", "estimated.html"])
def test_the_review_buys_only_the_rest_of_a_partly_paid_document(site, monkeypatch, name, mode, has_parse_between):
    monkeypatch.setattr(page_limits, "MIN_SPLIT_PAGES", 1)
    write("counted.pdf", pages=8)
    write_long_page("estimated.html")
    with site.budget(5 * PAGE_CREDITS):
        site.submit(name, "--split", *mode)
        assert site.bill == 5 * PAGE_CREDITS
        switch(site)
        if has_parse_between:
            site.command("parse", name, "-o", "out")

    switch_back_and_buy(site)

    job = site.jobs()[0]
    assert (job["parsed_pages"], job["fallback_pages"], job["truncated"]) == (8, None, False)
    assert (site.bill, listed(site)) == (8 * PAGE_CREDITS, [])


def test_a_plain_retry_that_could_add_no_page_is_refused(site):
    write_long_page("a.html")
    with site.budget(5 * PAGE_CREDITS):
        job_id = site.submit("a.html")
        site.finish_jobs()
        switch(site)
    site.set_mode("real")

    assert "--upload-local" in site.command("jobs", "retry", job_id, status=1).output
    assert (len(site.jobs()), "upload_local" in site.visit(f"jobs/{job_id}").text) == (1, True)

    site.command("jobs", "retry", job_id, "--upload-local")
    assert site.bill == 8 * PAGE_CREDITS


def test_a_document_stays_listed_for_seven_days_unless_it_is_bought_or_deleted(site):
    bought = write("retried.pdf")
    write("cancelled.pdf")
    write("deleted.pdf")
    Path("failed.doc").write_bytes(REFUSED_LOCALLY)
    names = ("failed.doc", "retried.pdf", "cancelled.pdf", "deleted.pdf")
    failed, retried, cancelled, deleted = (post(site, name) for name in names)
    switch(site)
    site.set_mode("real")

    site.command("jobs", "retry", failed)
    site.delete([site.job(deleted)])
    site.send_bulk("buy", cancelled)
    site.cancel(site.jobs()[0]["job_id"])
    site.command("jobs", "retry", retried, "--upload-local")
    site.assert_bought(bought)

    assert sorted(site.job(job_id)["filename"] for job_id in review(site)) == ["cancelled.pdf", "failed.doc"]
    last_day = site.world.now() + timedelta(days=LISTED_DAYS)
    assert [count_unbought(EVERYTHING, last_day + timedelta(hours=hours)) for hours in (-12, 12)] == [2, 0]


CHOICES = {
    "parse --mode local": lambda site: site.command("parse", "in/a.pdf", "--mode", "local"),
    "parse --mode local, into the same folder": lambda site: site.parse("--mode", "local"),
    "parse with the setting": lambda site: site.parse(**LOCAL_SETTING),
    "submit --mode local": lambda site: site.submit("in/a.pdf", "--mode", "local"),
    "submit with the setting": lambda site: site.submit("in/a.pdf", **LOCAL_SETTING),
    "a program's mode": lambda site: site.post("in/a.pdf", mode="mock"),
    "a program's keep_local": lambda site: site.post("in/a.pdf", keep_local="true"),
    "the tag": lambda site: site.post("in/a.pdf", tags="local-only"),
}


@pytest.mark.parametrize("is_back", [False, True], ids=["under the switch", "after it"])
@pytest.mark.parametrize("mode", [{}, {"mode": "real"}], ids=["taken", "cancelled"])
@pytest.mark.parametrize("choice", CHOICES)
def test_the_review_never_uploads_a_file_that_was_chosen_or_tagged_since(site, choice, mode, is_back):
    write("in/a.pdf")
    public = write("public.pdf")
    for name in ("in/a.pdf", "public.pdf"):
        post(site, name, **mode)
    switch(site)
    site.parse()
    if is_back:
        site.set_mode("real")

    CHOICES[choice](site)
    switch_back_and_buy(site)

    site.assert_bought(public)


@pytest.mark.parametrize("is_back", [False, True], ids=["under the switch", "after it"])
@pytest.mark.parametrize("mode", [{}, {"mode": "real"}], ids=["taken", "cancelled"])
@pytest.mark.parametrize("choice", [{"keep_local": "true"}, {"mode": "mock"}], ids=["keep_local", "mode"])
def test_a_choice_holds_although_its_request_repeats_the_document(site, choice, mode, is_back):
    write("a.pdf")
    document_id = str(uuid4())
    post(site, "a.pdf", document_id=document_id, **mode)
    switch(site)
    if is_back:
        site.set_mode("real")

    post(site, "a.pdf", document_id=document_id, **choice)
    switch_back_and_buy(site)

    site.assert_nothing_was_sent()


@pytest.mark.parametrize("command", ["parse", "submit"])
def test_a_command_under_the_servers_own_local_setting_makes_a_choice(site, command):
    write("a.pdf")
    post(site, "a.pdf")
    switch(site)
    site.set_mode("real")

    site.restart(LOCAL)
    site.command(command, "a.pdf")
    site.finish_jobs()
    site.restart()
    switch_back_and_buy(site)

    site.assert_nothing_was_sent()


@pytest.mark.parametrize("is_back", [False, True], ids=["under the switch", "after it"])
@pytest.mark.parametrize("command", ["parse", "submit"])
def test_a_plain_command_tells_the_review_of_a_choice_that_only_the_home_directory_has(
    site, use_home, command, is_back
):
    content = write("a.pdf")
    post(site, "a.pdf", mode="real")
    switch(site)
    if is_back:
        site.set_mode("real")
    HomeLog().save_facts({content: Fact(is_on=True, time_ns=time.time_ns())})

    site.command(command, "a.pdf")
    switch_back_and_buy(site)

    site.assert_nothing_was_sent()


def test_a_choice_between_the_review_and_its_confirmation_holds(site):
    write("a.pdf")
    site.submit("a.pdf")
    switch(site)
    site.set_mode("real")
    [job_id] = review(site)

    site.command("parse", "a.pdf", "--mode", "local")
    site.send_bulk("buy", job_id)
    site.assert_nothing_was_sent()

    site.send_form(f"jobs/{job_id}/retry", upload_local="true")
    site.assert_bought(sha256_of("a.pdf"))


def test_the_review_obeys_an_earlier_choice_unless_the_waiting_job_had_lifted_it(site):
    write("posted.pdf")
    lifted = write("lifted.pdf")
    site.submit("posted.pdf", "lifted.pdf", "--mode", "local")
    site.finish_jobs()
    site.submit("lifted.pdf", "--upload-local")
    site.post("posted.pdf")
    switch(site)

    switch_back_and_buy(site)

    site.assert_bought(lifted)


@pytest.mark.parametrize("mode", [{}, {"mode": "real"}], ids=["taken", "cancelled"])
def test_the_review_never_uploads_a_programs_non_document(site, mode):
    Path("prod.env").write_text("PASSWORD=secret\n")
    job_id = post(site, "prod.env", **mode)
    switch(site)
    site.set_mode("real")

    assert review(site) == []
    site.send_bulk("buy", job_id)
    site.assert_nothing_was_sent()


NO_OTHER_CHOICES = {
    "a plain parse": lambda site: site.parse(),
    "a parse on another tier": lambda site: site.parse("--tier", "agentic"),
    "a plain submit": lambda site: site.submit("in/a.pdf"),
    "an upload on the dashboard": lambda site: site.upload("in/a.pdf"),
    "a program's copy": lambda site: site.post("in/a.pdf"),
    "another tenant's choice": lambda site: site.post("in/a.pdf", tenant="other", mode="mock"),
}


@pytest.mark.parametrize("is_repeated", [False, True], ids=["under the switch", "also after it"])
@pytest.mark.parametrize("mode", [(), ("--mode", "real")], ids=["taken", "cancelled"])
@pytest.mark.parametrize("request_name", NO_OTHER_CHOICES)
def test_a_request_that_only_follows_the_switch_does_not_stop_the_purchase(site, request_name, mode, is_repeated):
    content = write("in/a.pdf")
    site.submit("in/a.pdf", *mode)
    switch(site)

    NO_OTHER_CHOICES[request_name](site)
    site.set_mode("real")
    if is_repeated:
        NO_OTHER_CHOICES[request_name](site)
    switch_back_and_buy(site)

    assert listed(site) == []
    site.assert_bought(content)


@pytest.mark.parametrize("is_back", [False, True], ids=["under the switch", "after it"])
@pytest.mark.parametrize("settings", [{}, LOCAL_SETTING], ids=["plain", "with the setting"])
@pytest.mark.parametrize("flags", [("--retry-failed",), ("--tier", "agentic")], ids=["a retry", "a new job"])
def test_a_new_job_of_parse_stops_the_purchase_only_if_the_run_chooses_local_mode(site, flags, settings, is_back):
    Path("in").mkdir()
    Path("in/letter.doc").write_bytes(REFUSED_LOCALLY + f"<!-- {uuid4()} -->".encode())  # A choice outlasts its test.
    post(site, "in/letter.doc")
    switch(site)
    site.parse(status=1)
    if is_back:
        site.set_mode("real")

    site.parse(*flags, status=1, **settings)
    switch_back_and_buy(site)

    assert site.uploads == ([] if settings else [sha256_of("in/letter.doc")])


@pytest.mark.parametrize("way", ways_in.RETRIES)
def test_the_retry_of_a_redo_that_the_switch_cancelled_buys(site, way):
    content = write("a.pdf")
    job_id = cancelled_redo(site)
    site.set_mode("real")
    ways_in.RETRIES[way](site, job_id)
    site.assert_bought(content)


@pytest.mark.parametrize("choice", [("--mode", "local"), ("--tag", "local-only")], ids=["chosen", "tagged"])
def test_that_retry_is_local_if_the_file_was_chosen_or_tagged_since(site, choice):
    write("a.pdf")
    job_id = cancelled_redo(site)
    site.set_mode("real")
    site.command("parse", "a.pdf", *choice)
    site.command("jobs", "retry", job_id)
    site.assert_nothing_was_sent()


def test_the_retry_of_a_redo_that_a_person_cancelled_is_local(site):
    write("a.pdf")
    job_id = site.submit("a.pdf", "--mode", "local")
    site.finish_jobs()
    site.http.post("/v1/redo", json={"provenance": "mock", "upload_local": True, "job_ids": [job_id]})
    redo_id = site.jobs()[0]["job_id"]
    site.cancel(redo_id)

    site.command("jobs", "retry", redo_id)

    site.assert_nothing_was_sent()


def test_copies_and_a_repeated_confirmation_are_paid_once_and_skip_another_tenants_job(site):
    content = write("a.pdf")
    foreign = write("b.pdf")
    job_ids = [post(site, "a.pdf"), post(site, "a.pdf"), post(site, "a.pdf", mode="real")]
    foreign_id = site.post("b.pdf", tenant="other").json()["job_id"]
    switch(site)
    site.set_mode("real")
    assert sorted(review(site)) == sorted(job_ids)

    for _ in range(2):
        site.send_bulk("buy", *job_ids, foreign_id)
        site.finish_jobs()

    assert (site.bill, listed(site), foreign in site.uploads) == (CREDITS, [], False)
    assert site.uploads == [content]
    assert foreign_id in site.visit("service", tenant="other").text


def test_a_second_switch_puts_a_waiting_purchase_back_on_the_list(site):
    content = write("a.pdf")
    site.submit("a.pdf")
    switch(site)
    site.set_mode("real")
    site.send_bulk("buy", *review(site))
    switch(site)
    assert site.bill == 0

    switch_back_and_buy(site)

    assert (site.bill, site.uploads, listed(site)) == (CREDITS, [content], [])


def test_a_job_that_the_switch_admitted_is_listed_although_it_is_parsed_after_the_switch_back(site):
    content = write("a.pdf")
    job_id = post(site, "a.pdf")
    site.set_mode("mock")
    site.advance_jobs(1)
    assert site.job(job_id)["state"] == "reserved"
    site.set_mode("real")
    site.assert_nothing_was_sent()

    assert (listed(site), site.job(job_id)["is_kept_local"]) == ([job_id], True)
    switch_back_and_buy(site)
    site.assert_bought(content)


def test_a_worker_that_has_not_seen_the_switch_back_does_not_take_the_purchase(site, monkeypatch):
    content = write("a.pdf")
    post(site, "a.pdf")
    switch(site)
    never_expiring = Cached(read_flags, monotonic=lambda: 0)
    never_expiring()
    monkeypatch.setitem(vars(site.world.services), "flags", never_expiring)

    switch_back_and_buy(site)

    site.assert_bought(content)
