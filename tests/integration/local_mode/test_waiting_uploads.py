"""``--mode local`` cancels the jobs of ``parse`` that would upload its files later."""

import pytest

from models.admin.tokens import TokenScope
from tests.integration.local_mode.installation import LOCAL_SETTING, write

CHOICES = [("parse", "in/a.pdf"), ("parse", "in/a.pdf", "-o", "other"), ("submit", "in/a.pdf")]


@pytest.fixture(autouse=True)
def _has_spent(site):
    """Only a budget that has paid for something defers a job instead of rejecting it."""
    write("first.pdf", pages=3)
    site.command("parse", "first.pdf")
    site.reset()


@pytest.mark.parametrize("command", CHOICES, ids=str)
def test_a_deferred_job_of_another_output_folder_is_cancelled(any_site, command):
    write("in/a.pdf")
    other = write("in/b.pdf")
    with any_site.budget(0):
        any_site.parse(status=1)
        assert "Cancelled 1 waiting job" in any_site.command(*command, "--mode=local").output

    any_site.assert_bought(other)
    any_site.parse()
    any_site.assert_bought(other)


@pytest.mark.parametrize("flags", [(), ("--mode=local", "--dry-run")], ids=["setting", "dry run"])
def test_a_setting_or_a_dry_run_cancels_nothing(site, flags):
    content = write("in/a.pdf")
    with site.budget(0):
        site.parse(status=1)
        site.command("parse", "in/a.pdf", *flags, **({} if flags else LOCAL_SETTING))

    site.assert_bought(content)


def test_another_callers_job_is_named_with_a_command_that_cancels_it(site):
    write("a.pdf")
    with site.budget(0):
        job_id = site.post("a.pdf").json()["job_id"]
        output = site.command("parse", "a.pdf", "--mode=local").output
        assert site.job(job_id)["state"] != "cancelled"
        assert f"parsegate jobs cancel --unsent {job_id}" in output
        site.command("jobs", "cancel", "--unsent", job_id)

    site.assert_nothing_was_sent()


def test_another_tenants_job_goes_on(site):
    content = write("in/a.pdf")
    with site.budget(0):
        site.parse(status=1, PARSEGATE_TOKEN=site.gateway.token(TokenScope.SUBMIT, "other"))
        site.command("parse", "in/a.pdf", "--mode=local")

    site.assert_bought(content)
