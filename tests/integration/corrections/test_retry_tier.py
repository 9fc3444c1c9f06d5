"""A retry uses the tier that it is given, and no route ignores a field that would change the price."""

import json
from uuid import uuid4

import pytest
from click.testing import CliRunner
from structlog.testing import capture_logs

from domain.job.states import JobState
from domain.wire.messages import MessageRefused, validate_message
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.tables import Job
from parsegate.cli import cli
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, result, run, submit


def rejected_job(site, **fields):
    daily_budget(site, 5)
    job_id = submit(site, 2, tier="agentic", **fields)
    assert run(site, job_id)["reason"] == "over_a_whole_window"
    return job_id


def post_retry(site, job_id, **request):
    return site.http.post(f"/v1/documents/{job_id}/retry", **request)


def test_a_retry_runs_on_the_tier_however_that_is_sent(site):
    job_id = rejected_job(site)
    requests = [
        {"json": {"tier": "fast"}},
        {"data": {"tier": "Fast"}},
        {"files": {"tier": (None, "fast")}},
        {"params": {"tier": "fast"}},
        {"content": '{"tier": "fast"}', "headers": {"Content-Type": "application/x-www-form-urlencoded"}},
    ]
    for request in requests:
        site.world.cancel(get_job(uuid_of(post_retry(site, job_id, json={"tier": "agentic"}).json()["job_id"])))
        retried = get_job(uuid_of(post_retry(site, job_id, **request).json()["job_id"]))
        assert retried.tier == "fast", request
        site.world.cancel(retried)
    job = run(site, post_retry(site, job_id, json={"tier": "fast"}).json()["job_id"])
    assert (job["state"], job["tier"], job["credits"]) == ("completed", "fast", 2)
    assert post_retry(site, job_id, json={"tier": "fast"}).json()["job_id"] == job["job_id"]
    assert post_retry(site, job_id, json={"tier": "cost_effective"}).status_code == 409


def test_a_retry_refuses_what_it_cannot_apply_and_accepts_what_changes_nothing(site):
    job_id = rejected_job(site, options={"processing_options": {"forms": "enrich"}})
    refused = [
        {"json": {"tier": "cheap"}},
        {"json": {"tier": ["agentic"]}},
        {"json": {"tier": "fast"}},  # It has no forms.
        {"json": {"tier": "agentic"}, "params": {"tier": "cost_effective"}},
        {"json": {"options": {"page_ranges": {"max_pages": 1}}}},
        {"data": {"split": "true"}},
        {"params": {"dry_run": "1"}},
        {"files": {"file": ("other.pdf", pdf(1))}},
    ]
    assert [post_retry(site, job_id, **request).status_code for request in refused] == [422] * len(refused)
    assert post_retry(site, job_id, content='{"tier": "fast"').status_code == 400
    assert Job.select().count() == 1
    harmless = [{"json": {}}, {"content": "null"}, {"json": {"note": "x", "split": False}}, {"params": {"trace": "1"}}]
    assert [post_retry(site, job_id, **request).status_code for request in harmless] == [202] * len(harmless)


def test_paid_pages_stay_on_their_tier_and_the_mixed_result_is_not_reused(site, asked):
    content = pdf(7)
    daily_budget(site, 4)
    job_id = submit(site, content, split="true")
    run(site, job_id)
    site.world.cancel(get_job(uuid_of(job_id)))
    daily_budget(site, None)
    job = run(site, post_retry(site, job_id, json={"tier": "cost_effective"}).json()["job_id"])
    assert (job["tier"], job["credits"], asked) == ("cost_effective", 9, ["1-4", "5-7"])
    assert [page["reason"] for page in result(site, job["job_id"])["pages"]] == ["parsed_on_fast"] * 4 + [None] * 3
    assert run(site, submit(site, content, tier="cost_effective"))["reused_from"] is None


def test_a_retry_does_not_take_the_late_result_of_another_tier(site):
    job_id = submit(site, 2)
    job = site.world.run_until(get_job(uuid_of(job_id)), JobState.PARSING)
    site.world.wait_for_provider_completion()
    site.world.cancel(job)
    site.world.run_until(get_job(uuid_of(submit(site, 1))))
    retried = run(site, post_retry(site, job_id, json={"tier": "agentic"}).json()["job_id"])
    assert (retried["provenance"], retried["credits"]) == ("real", 20)


def test_the_command_line_retries_on_a_tier(site):
    settings = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": site.sdk.api_key}
    arguments = ["jobs", "retry", rejected_job(site), "--tier", "fast", "--json"]
    with capture_logs():
        done = CliRunner().invoke(cli, arguments, env=settings, catch_exceptions=False)
    assert run(site, json.loads(done.stdout)[0]["job_id"])["tier"] == "fast"


def test_no_route_ignores_a_price_field_in_its_query(site):
    file, url = {"file": ("a.pdf", pdf(1))}, "http://127.0.0.1:9/a.pdf"
    create = {"tier": "agentic", "version": "latest"}
    admin = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    requests = [
        ("/v1/documents", {"files": file, "data": {"tier": "agentic"}}),
        ("/v1/documents", {"json": {"source_url": url, "tier": "agentic"}}),
        ("/v1/batches", {"json": {"documents": [url], "tier": "agentic"}}),
        ("/api/v2/parse", {"json": {**create, "source_url": url}}),
        ("/api/v2/parse/upload", {"files": file, "data": {"configuration": json.dumps(create)}}),
        ("/api/parsing/upload", {"files": file, "data": {"tier": "agentic"}}),
    ]
    others = [
        ("/v1/redo", {"json": {"provenance": "mock"}, "headers": admin}),
        (f"/v1/dead-letters/{uuid4()}/replay", {"headers": admin}),
    ]
    for path, request in requests + others:
        for query in ({"tier": "fast"}, {"max_pages": "1"}, {"dry_run": "true"}):
            assert site.http.post(path, params=query, **request).status_code == 422, (path, query)
    assert Job.select().count() == 0
    harmless = {"tier": "agentic", "split": "false", "max_pages": "", "project_id": str(uuid4())}
    for path, request in requests:
        assert site.http.post(path, params=harmless, **request).is_success, path


def test_the_reader_refuses_two_values_for_the_tier(site):
    data = {"tier": ["fast", "agentic"]}
    assert site.http.post("/api/parsing/upload", files={"file": ("a.pdf", pdf(1))}, data=data).status_code == 422


def submit_message(**envelope):
    kwargs = {"document_id": "a", "source": "file:///a.pdf", "tier": "agentic"}
    body = {"queue_name": "submit", "actor_name": "submit_document", "kwargs": kwargs, **envelope}
    return json.dumps(body).encode()


@pytest.mark.parametrize("envelope", [{"tier": "fast"}, {"options": {"page_ranges": {"max_pages": 1}}}])
def test_a_submit_message_with_a_price_field_outside_its_kwargs_is_refused(envelope):
    assert validate_message(submit_message(tier="agentic", options={"retries": 3}), "submit")
    with pytest.raises(MessageRefused):
        validate_message(submit_message(**envelope), "submit")


def test_the_pages_that_a_retry_on_the_same_tier_takes_over_name_no_tier_and_are_reused(site, asked):
    content = pdf(7)
    daily_budget(site, 4)
    job_id = submit(site, content, split="true")
    run(site, job_id)
    site.world.cancel(get_job(uuid_of(job_id)))
    daily_budget(site, None)

    retried = run(site, post_retry(site, job_id).json()["job_id"])
    duplicate = run(site, submit(site, content))

    assert [page["reason"] for page in result(site, retried["job_id"])["pages"]] == [None] * 7
    assert (duplicate["reused_from"], asked) == (retried["job_id"], ["1-4", "5-7"])
