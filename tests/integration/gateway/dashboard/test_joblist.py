"""Actions on many jobs, and uploads of several files."""

import re
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import pytest

from domain.errors import DocumentRefused
from domain.job.local_version import FIRST_LOCAL_VERSION, LOCAL_VERSION
from domain.money.upper_bounds import MayCostMore
from gateway.dashboard.joblist import bulk, upload
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.tables import Job
from tests.browser.day import NOON, complete_job, failed_job
from tests.support import arrange
from tests.support.dashboard import detail_of
from tests.support.dashboard_visitor import send_files
from tests.support.money import create_job


def ticked(*jobs):
    return {f"job-{job.job_id}": "on" for job in jobs}


@pytest.fixture
def site_settings():
    return {"PARSEGATE_MODE": "real", "LLAMA_CLOUD_API_KEY": "llx-any"}


def confirmation(review):
    return dict(re.findall(r'type="hidden" name="([\w-]+)" value="([^"]*)"', review.text))


def heading(answer):
    return re.search(r"<h1>([^<]+)", answer.text)[1]


def retries():
    return list(Job.select().where(Job.redoes.is_null(False)))


def test_review_shows_the_cost_and_changes_nothing(site):
    jobs = (
        failed_job(pages=4, tier="agentic"),
        failed_job(pages=2, tier="fast"),
        failed_job(pages=None),
        create_job(NOON),
    )
    review = site.log_in(TokenScope.SUBMIT).send("jobs/bulk", do="retry", **ticked(*jobs))
    cost = re.search(r'<p id="cost">.*?</p>', review.text, re.DOTALL)[0]
    assert ("42 credits" in cost, "plus 1 job " in cost) == (True, True)
    assert {name for name in confirmation(review) if name.startswith("job-")} == set(ticked(*jobs[:3]))
    assert retries() == []


@pytest.mark.parametrize(("version", "is_offered"), [(FIRST_LOCAL_VERSION, True), (LOCAL_VERSION - 1, False)])
def test_review_offers_a_whole_result_only_if_it_is_outdated(site, version, is_offered):
    job = create_job(NOON)
    complete_job(job, NOON, local=2)
    Job.update(local_version=version, local_pages=2).execute()

    review = site.log_in(TokenScope.SUBMIT).send("jobs/bulk", do="retry", **ticked(job))

    assert (heading(review) != "Nothing to retry") == is_offered


def test_review_says_that_estimated_pages_can_cost_more(site):
    job, user = failed_job(pages=4), site.log_in(TokenScope.SUBMIT)
    assert MayCostMore.CONTINUES not in user.send("jobs/bulk", do="retry", **ticked(job)).text
    Job.update(pages_guessed=True).execute()
    assert MayCostMore.CONTINUES in user.send("jobs/bulk", do="retry", **ticked(job)).text


@pytest.mark.both_databases
def test_concurrent_and_repeated_confirmations_retry_each_job_once(site):
    jobs, user = [failed_job() for _ in range(3)], site.log_in(TokenScope.SUBMIT)
    form = confirmation(user.send("jobs/bulk", do="retry", all="on", state="failed"))
    with ThreadPoolExecutor(3) as pool:
        answers = list(pool.map(lambda _: user.send("jobs/bulk", **form), range(3)))
    assert {answer.status_code for answer in answers} == {200}
    for job in retries():
        arrange.fail(job, DocumentRefused("Still broken."), now=NOON)
    assert heading(user.send("jobs/bulk", **form)) == "0 of 3 jobs retried"
    assert sorted(job.redoes for job in retries()) == sorted(job.job_id for job in jobs)
    assert heading(user.send("jobs/bulk", do="retry", **ticked(*jobs))) == "Nothing to retry"


def test_repeating_an_action_on_all_matches_reaches_the_rest(site, monkeypatch):
    monkeypatch.setattr(bulk, "MAX_JOBS", 2)
    jobs, user = [failed_job(tenant="acme") for _ in range(3)], site.log_in()
    failed_job(tenant="other")
    for expected in ("2 jobs retried", "1 job retried"):
        review = user.send("jobs/bulk", do="retry", all="on", tenant="acme")
        assert heading(user.send("jobs/bulk", **confirmation(review))) == expected
    assert {job.redoes for job in retries()} == {job.job_id for job in jobs}
    assert heading(user.send("jobs/bulk", do="cancel", all="on", state="failed")) == "Nothing to cancel"


def test_each_job_has_its_own_outcome(site):
    own, ended = create_job(NOON, user_id="ada"), failed_job(user_id="ada")
    colleague, foreign = (
        create_job(NOON, user_id="bob", filename="bob.pdf"),
        create_job(NOON, tenant="x", filename="x.pdf"),
    )
    unknown = {f"job-{uuid4()}": "on" for _ in range(bulk.MAX_JOBS - 4)}
    ada, jobs = site.log_in(TokenScope.SUBMIT, user_id="ada"), (colleague, foreign, ended, own)
    answer = ada.send("jobs/bulk", do="cancel", confirmed="yes", **ticked(*jobs), **unknown)
    assert heading(answer) == f"1 of {bulk.MAX_JOBS} jobs cancelled"
    assert [get_job(job.job_id).state for job in jobs] == ["received", "received", "failed", "cancelled"]
    assert not re.search(r"(bob|x)\.pdf", answer.text)
    assert ada.send("jobs/bulk", do="cancel", **{"job-1": "on"}).status_code == 400
    assert site.log_in(TokenScope.READ).send("jobs/bulk", do="cancel", all="on").status_code == 403


def test_bad_files_do_not_stop_the_rest_and_a_repeated_form_adds_nothing(site):
    user = site.log_in(TokenScope.SUBMIT)
    files = [("big.txt", b"x" * 3_000_000), ("a.txt", b"One"), ("empty.txt", b""), ("a.txt", b"Another")]
    assert {heading(send_files(user, files)) for _ in range(2)} == {"2 of 4 files submitted"}
    jobs = list(Job.select())
    assert sorted((job.tier, job.document.raw_bytes) for job in jobs) == [("fast", 3), ("fast", 7)]
    assert site.gateway.files() == {job.document.raw_path for job in jobs}


def test_refused_upload_leaves_no_files_and_keeps_the_tier(site, monkeypatch):
    monkeypatch.setattr(upload, "MAX_FILES", 2)
    user, files = site.log_in(TokenScope.SUBMIT), [("a.txt", b"One"), ("b.txt", b"Two")]
    assert send_files(user, files, form_key="another session's").status_code == 403
    assert "more than 2 files" in detail_of(send_files(user, files * 2))
    assert '<option value="agentic" selected>' in send_files(user, [("a.txt", b"")], tier="agentic").text
    assert (Job.select().count(), site.gateway.files()) == (0, set())


@pytest.mark.parametrize("site_settings", [{"PARSEGATE_STORAGE_QUOTA": "5B"}])
def test_only_the_files_that_exceed_the_storage_quota_are_refused(site):
    answer = send_files(site.log_in(TokenScope.SUBMIT), [("a.txt", b"One"), ("b.txt", b"Two"), ("c.txt", b"3")])
    assert "uses 3 B of 5 B" in answer.text
    assert sorted(job.document.filename for job in Job.select()) == ["a.txt", "c.txt"]
    assert len(site.gateway.files()) == 2


def test_a_bulk_retry_refuses_a_tier_and_a_single_retry_uses_it(site):
    job, user = failed_job(tier="agentic"), site.log_in(TokenScope.SUBMIT)
    assert user.send("jobs/bulk", do="retry", confirmed="on", tier="fast", **ticked(job)).status_code == 422
    assert retries() == []
    user.send(f"jobs/{job.job_id}/retry", tier="fast")
    assert [retry.tier for retry in retries()] == ["fast"]
