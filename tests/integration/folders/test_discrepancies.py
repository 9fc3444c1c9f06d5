"""``parse`` names the open billing discrepancies of its jobs."""

from pathlib import Path
from uuid import uuid4

import pytest

from models.admin.tokens import TokenScope
from parsegate_client import Client
from tests.support.samples.mixed_pdfs import mixed_pdf

NEXT_COMMAND = "parsegate drifts list"


@pytest.fixture(autouse=True)
def doubled_bills(history, site):
    site.world.faults(usage_wrong=1)
    yield
    site.world.faults(usage_wrong=0)


def parse_new_file(site):
    name = f"{uuid4().hex}.pdf"
    Path(name).write_bytes(mixed_pdf("pp", name))
    return site.run("parse", name, "-o", "out")


@pytest.mark.parametrize("is_own_server", [False, True])
def test_a_run_names_only_the_discrepancies_of_its_own_jobs(site, is_own_server):
    site.is_own_server = is_own_server
    outcome = parse_new_file(site)
    assert (outcome.status, outcome.cost) == (0, 2 * outcome.price)
    [line] = [line for line in outcome.output.splitlines() if NEXT_COMMAND in line]
    assert " 1 open" in line

    site.world.faults(usage_wrong=0)
    assert NEXT_COMMAND not in parse_new_file(site).output


def test_a_token_that_is_no_admin_learns_of_its_discrepancy(site, monkeypatch):
    monkeypatch.setattr(site, "token", site.gateway.token(TokenScope.SUBMIT))
    outcome = parse_new_file(site)
    assert (outcome.status, NEXT_COMMAND in outcome.output) == (0, True)


def test_a_run_succeeds_if_the_server_does_not_list_discrepancies(site, monkeypatch):
    request = Client.request

    def without_route(client, method, path, **options):
        return request(client, method, path.replace("/drifts", "/unknown"), **options)

    monkeypatch.setattr(Client, "request", without_route)
    outcome = parse_new_file(site)
    assert (outcome.status, outcome.cost) == (0, 2 * outcome.price)
