"""What text with Base64 is quoted and billed, if it is uploaded."""

import pytest

from domain.settings import Mode
from models.admin.tokens import TokenScope
from models.jobs.records import get_job
from tests.support.gateway_harness import uuid_of
from tests.support.page_ranges import billed, run, select, submit
from tests.support.samples.encoded_text import PICTURE, mail, priced_as_ordinary_text
from tests.support.serving_site import site_of


@pytest.fixture
def site(simulator, tmp_path):
    with site_of(simulator, tmp_path, kind="sqlite") as site:
        yield site


@pytest.mark.parametrize("name", ["a.txt", "a.json", "a.xml"])
def test_the_quote_covers_the_bill(site, name):
    content = mail(attachment=PICTURE * 10)
    quote = site.http.post("/v1/quote", files={"file": (name, content)}).raise_for_status().json()
    job = run(site, submit(site, content, name))
    assert not job["truncated"]
    assert billed(site) <= quote["pages"]


def test_the_quote_of_a_redo_covers_a_file_that_an_earlier_release_estimated(site):
    site.http.headers["Authorization"] = f"Bearer {site.gateway.token(TokenScope.ADMIN)}"
    with priced_as_ordinary_text():
        run(site, submit(site, mail(attachment=PICTURE * 10), "a.txt", mode=Mode.LOCAL.value))

    request = {"provenance": "mock", "upload_local": True, "since": "1d"}
    redo = site.http.post("/v1/redo", json=request).raise_for_status().json()
    run(site, redo["jobs"][0]["job_id"])

    assert 0 < billed(site) <= redo["credits"]


@pytest.mark.parametrize(("name", "kind"), [("a.txt", "text"), ("a.doc", "text"), ("a.xls", "csv")])
def test_a_job_that_is_priced_already_keeps_its_estimate_and_its_parser(site, name, kind):
    with priced_as_ordinary_text(kind):
        leader = select(site, mail(), "1", name=name)
        follower = submit(site, mail(), name)
        site.world.drain()
    run(site, leader)
    assert run(site, follower)["state"] == "completed"
    assert get_job(uuid_of(follower)).page_count["pages"] == 1
    assert not run(site, follower)["is_encoded_text"]
