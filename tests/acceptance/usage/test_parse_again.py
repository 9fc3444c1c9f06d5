"""A later run of ``parsegate parse`` pays only for what the output folder lacks."""

import json
import sqlite3
from contextlib import closing
from pathlib import Path
from uuid import uuid4

import pytest

from tests.support.commands.parse import pdf
from tests.support.commands.parse_fixtures import in_tmp_path, shared_site, site
from tests.support.waiting import until

__all__ = ["in_tmp_path", "shared_site", "site"]

ADDED_FIELDS = ("result_fingerprint", "parsed_pages", "remaining_pages", "rest_job_id")


class User:
    """A user with a daily budget of its own, who parses on a tier that costs one credit a page."""

    def __init__(self, site, credits):
        self.site, self.user_id = site, uuid4().hex
        self.set_budget(credits)

    def set_budget(self, credits):
        budget = {"budget": f"user:{self.user_id}/day", "limit_credits": credits}
        self.site.http.put("/v1/budget", json=budget).raise_for_status()

    def set_budget_only_today(self, credits):
        """Later days have none, so that a document which needs more ends truncated."""
        self.set_budget(0)
        increase = {"budget": f"user:{self.user_id}/day", "extra_credits": credits, "until": "today"}
        self.site.http.put("/v1/budget", json=increase).raise_for_status()

    def parse(self, *flags, status=0):
        return self.site.parse("in", "-o", "out", "--tier", "fast", "--user-id", self.user_id, *flags, status=status)

    def jobs(self):
        return self.site.http.get("/v1/documents", params={"user_id": self.user_id}).json()["items"]

    def credits(self):
        return sum(job["credits"] for job in self.jobs())


def as_released():
    """Remove from the record what the previous release did not write."""
    with closing(sqlite3.connect("out/.parsegate/manifest.db")) as database, database:
        paths = [f"$.{name}" for name in ADDED_FIELDS]
        database.execute("UPDATE entries SET entry = json_remove(entry, ?, ?, ?, ?)", paths)


def long_text():
    """Write a web page of eight pages. It is estimated at fewer, because its estimate skips inline pictures."""
    Path("in").mkdir()
    pages = [f"<p>url(data:image/png;base64,{uuid4().hex * 80})" for _ in range(8)]
    Path("in/a.html").write_text("\n".join([*pages, "<p>The end"]))


@pytest.mark.parametrize("is_paid_meanwhile", [False, True])
def test_a_truncated_result_warns_and_a_later_run_delivers_the_rest(site, is_paid_meanwhile):
    long_text()
    user = User(site, 5)
    user.set_budget_only_today(5)
    assert "truncated" in user.parse(status=1)
    as_released()
    if is_paid_meanwhile:
        user.set_budget(100)
        site.http.post(f"/v1/documents/{user.jobs()[0]['job_id']}/retry").raise_for_status()
        until(lambda: user.jobs()[0]["state"] == "completed", 60)
    else:
        assert "missing pages" in user.parse("--dry-run")
        output = user.parse(status=1)
        assert ("truncated" in output, "unchanged" in output) == (True, False)
        assert "The end" not in Path("out/a.md").read_text()
        user.set_budget(100)
    assert "truncated" not in user.parse()
    assert "The end" in Path("out/a.md").read_text()
    assert "1 unchanged" in user.parse()
    assert user.credits() == 8


def test_a_truncated_result_that_the_server_has_deleted_is_not_paid_for_again(site):
    long_text()
    user = User(site, 5)
    user.set_budget_only_today(5)
    user.parse(status=1)
    site.http.delete(f"/v1/documents/{user.jobs()[0]['job_id']}").raise_for_status()
    user.set_budget(100)
    assert ("truncated" in user.parse(status=1), user.jobs()) == (True, [])


def test_a_document_that_is_longer_than_estimated_waits_and_a_later_run_delivers_it_whole(site):
    long_text()
    user = User(site, 5)
    output = user.parse(status=1)
    assert ("1 deferred" in output, "so far for deferred documents" in output) == (True, True)
    assert not Path("out/a.md").exists()
    user.set_budget(100)
    user.parse()
    assert "The end" in Path("out/a.md").read_text()
    assert (user.credits(), len(user.jobs())) == (8, 1)


def test_a_file_that_exceeds_a_lowered_limit_is_promised_no_start(site):
    pdf("in/a.pdf", 4)
    user = User(site, 5)
    user.parse()
    pdf("in/b.pdf", 3)
    assert "Expected to start" in user.parse(status=1)
    user.set_budget(2)
    output = user.parse(status=1)
    assert ("Expected to start" in output, "after their start" in output) == (False, False)
    assert "Waiting will not help 1 deferred document" in output


def test_adding_split_pays_only_for_the_document_that_needs_it(site):
    pdf("in/short.pdf", 2)
    pdf("in/long.pdf", 12)
    user = User(site, 10)
    user.parse(status=1)
    as_released()
    assert "1 unchanged, 1 deferred" in user.parse("--split", status=1)
    user.set_budget(100)
    user.parse()
    assert "2 unchanged" in user.parse("--split")
    assert (user.credits(), len(user.jobs())) == (14, 3)


def test_flags_that_cannot_change_a_result_pay_nothing(site):
    pdf("in/short.pdf", 2)
    pdf("in/long.pdf", 5)
    user = User(site, 100)
    user.parse("--max-pages", "3")
    defaults = {"version": "latest", "crop_box": None, "processing_control": {"timeouts": {"base_in_seconds": 600}}}
    assert "2 unchanged" in user.parse("--max-pages", "3", "--routing", "auto", "--options", json.dumps(defaults))
    assert "1 parsed, 1 unchanged" in user.parse("--max-pages", "9")
    assert "2 unchanged" in user.parse()
    assert "use another output folder" in user.parse("--max-pages", "1", status=1)
    assert len(user.jobs()) == 3


def test_going_back_to_an_earlier_tier_cancels_the_waiting_job(site):
    pdf("in/a.pdf")
    user = User(site, 10)
    user.parse()
    user.parse("--tier", "agentic", status=1)
    user.parse()
    assert [job["state"] for job in user.jobs()] == ["cancelled", "completed"]
