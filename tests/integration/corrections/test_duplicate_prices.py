"""A price for many retries or redos counts identical files once, and only where the bill does."""

import json

import pytest
from click.testing import CliRunner

from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from models.tables import Job
from parsegate.cli import cli
from tests.support.gateway_harness import uuid_of
from tests.support.provider.simulator_control import make_pdf

SECOND_FILES = pytest.mark.parametrize(
    ("tenant", "fields", "credits", "billed"),
    [
        ("default", {}, 9, {9}),
        ("other", {}, 18, {9, 18}),  # The provider's own cache answers if the first job has ended.
        ("default", {"tier": "fast"}, 12, {12}),
        ("default", {"options": json.dumps({"disable_cache": True})}, 18, {18}),
    ],
    ids=["duplicate", "other tenant", "other tier", "without the cache"],
)


def submit_twice(site, tenant, second_fields, **fields):
    content = make_pdf(site.folder / "a.pdf", ["One.", "Two.", "Three."]).read_bytes()
    jobs = []
    for name, owner, own_fields in (("a.pdf", "default", {}), ("copy.pdf", tenant, second_fields)):
        response = site.http.post(
            "/v1/documents",
            files={"file": (name, content)},
            data={"tier": "cost_effective", **fields, **own_fields},
            headers={"Authorization": f"Bearer {site.gateway.token(TokenScope.SUBMIT, tenant=owner)}"},
        )
        jobs.append(get_job(uuid_of(response.raise_for_status().json()["job_id"])))
    return jobs


def credits_billed(site):
    later = list(Job.select().where(Job.redoes.is_null(False)).order_by(Job.created_at))
    return sum(site.world.run_until(job).cost for job in later) / 1000


@SECOND_FILES
def test_the_price_of_jobs_retry_covers_the_bill(site, tenant, fields, credits, billed):
    for job in submit_twice(site, tenant, fields):
        site.world.cancel(job)
    environment = {"PARSEGATE_URL": site.gateway.url, "PARSEGATE_TOKEN": site.gateway.token(TokenScope.ADMIN)}

    outcome = CliRunner().invoke(cli, ["jobs", "retry", "--state", "cancelled", "--yes"], env=environment)

    assert f"about {credits} credits" in outcome.output
    assert credits_billed(site) in billed


@SECOND_FILES
def test_the_price_of_a_redo_covers_the_bill(site, tenant, fields, credits, billed):
    for job in submit_twice(site, tenant, fields, keep_local="true"):
        site.world.run_until(job)

    body = {"provenance": "mock", "upload_local": True, "since": "1d"}
    headers = {"Authorization": f"Bearer {site.gateway.token(TokenScope.ADMIN)}"}
    redo = site.http.post("/v1/redo", json=body, headers=headers).raise_for_status().json()

    assert (redo["documents"], redo["credits"]) == (2, credits)
    assert credits_billed(site) in billed
