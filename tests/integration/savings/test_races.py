"""Equal requests that complete at the same moment share one direct bill."""

import pytest

from models.db.database import transaction
from models.jobs.records import get_job
from models.money.direct_bills import record_job
from models.service_tables import DirectBill
from tests.support.gateway_harness import uuid_of
from tests.support.page_ranges import run, submit
from tests.support.races import overtaken
from tests.support.samples.mixed_pdfs import mixed_pdf


@pytest.mark.both_databases
@pytest.mark.parametrize("has_earlier_bill", [False, True])
def test_concurrent_equal_requests_claim_one_saving(both, has_earlier_bill):
    site, content = both.site, mixed_pdf("pp")

    def completed_job():
        return get_job(uuid_of(run(site, submit(site, content, routing="auto"))["job_id"]))

    if has_earlier_bill:
        completed_job()
        both.wait(hours=50)
    jobs = [completed_job(), completed_job()]
    DirectBill.delete().where(DirectBill.job_id == jobs[0].job_id).execute()
    now = site.world.now()

    def complete(job):
        with transaction():
            record_job(job, cost_change=0, prices=site.world.services.settings.prices_at(now), now=now)

    overtaken(lambda: complete(jobs[1]), lambda: complete(jobs[0]))
    assert [bill.routing_saved for bill in DirectBill.select()] == [2_000] * (1 + has_earlier_bill)
