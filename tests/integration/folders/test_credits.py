"""The job, the client and the commands blame the budget only if it is the budget that is used up."""

import pytest

from models.admin.credit_outage import end_outage
from parsegate_client import Client, JobDeferred
from tests.integration.folders.history import History, start_spending

PARSE = ("parse", "in", "-o", "out")


@pytest.fixture
def history(site, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    start_spending(site)
    history = History(site)
    history.write("in/a.pdf")
    site.world.faults(payment_required=1)
    yield history
    site.world.faults(payment_required=0)
    end_outage(site.world.now())
    site.world.services.flags.invalidate()


@pytest.mark.parametrize(("budget", "cause"), [(0, "budget"), (1000, "credits")])
def test_every_message_names_what_the_job_lacks(history, site, budget, cause):
    with site.budget(budget), Client(site.gateway.url, site.token) as client:
        messages = [site.run(*PARSE).output]
        [job] = site.jobs()
        with pytest.raises(JobDeferred) as caught:
            client.wait(job["job_id"], timeout=0)
        messages.append(str(caught.value))
        history.write("in/b.pdf")
        messages.append(site.run(*PARSE, "--dry-run").output)
        messages.append(site.run("quote", "in/b.pdf").output)
        [file] = client.quote(pages=1).files
        cancelled = client.cancel(job["job_id"])

    for message in messages:
        assert ("budget" in message) == (cause == "budget"), message
        assert ("credit limit" in " ".join(message.split())) == (cause == "credits"), message
    assert job["waits_for"] == caught.value.job.waits_for == file.waits_for == cause
    assert cancelled.waits_for is None


def test_a_quote_names_the_budget_if_that_is_short_as_well_as_the_credits(history, site):
    with Client(site.gateway.url, site.token) as client:
        with site.budget(1000):
            site.run(*PARSE)
            [within_budget] = client.quote(pages=1).files
            [over_budget] = client.quote(pages=2000).files
        client.cancel(site.jobs()[0]["job_id"])

    assert (within_budget.waits_for, over_budget.waits_for) == ("credits", "budget")
