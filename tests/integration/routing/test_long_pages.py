"""A routed job whose paid page may be cut keeps its routing, and keeps its warning when it is renewed."""

from dataclasses import replace

from domain.job.local_version import FIRST_LOCAL_VERSION
from domain.result.long_pages import LONG_PAGE_WARNING
from llamaparse.simulator.formats.documents import DocumentReader
from models.tables import Job
from tests.support.page_ranges import retry, run
from tests.support.routed_jobs import LOCAL, PAID, origins, routed


def test_the_warning_changes_no_routing_and_outlasts_a_renewal(site, asked, monkeypatch):
    monkeypatch.setattr(
        DocumentReader, "_truncate", lambda self, page: replace(page, text=page.text.ljust(65_536, "x"))
    )
    first = run(site, routed(site, "pT"))
    assert origins(site, first["job_id"]) == [LOCAL, PAID]
    duplicate = run(site, routed(site, "pT"))
    Job.update(local_version=FIRST_LOCAL_VERSION).execute()
    renewed = run(site, retry(site, first["job_id"]))
    assert [job["warnings"] for job in (first, duplicate, renewed)] == 3 * [[LONG_PAGE_WARNING]]
    assert (renewed["is_outdated"], renewed["local_pages"], asked) == (False, 1, ["2"])
