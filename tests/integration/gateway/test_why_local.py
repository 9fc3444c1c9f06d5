"""A job's event and the client's `Job` say why a result is `mock`, as the API does."""

import json

import pytest
from pydantic import TypeAdapter

from domain.settings import Mode
from domain.wire.events import DocumentData
from parsegate_client import Job
from tests.support.page_ranges import daily_budget, run, submit
from tests.support.samples.encoded_text import mail
from tests.support.samples.long_sheets import csv_of
from tests.support.serving_site import site_of


@pytest.mark.parametrize(
    ("mode", "budget", "name", "expected"),
    [
        (Mode.REAL, None, "a.pdf", (False, False)),
        (Mode.LOCAL, None, "a.pdf", (False, False)),
        (Mode.REAL, 0, "a.pdf", (True, False)),
        (Mode.REAL, None, "a.eml", (False, True)),
    ],
)
def test_the_event_and_the_client_agree_with_the_api(simulator, tmp_path, mode, budget, name, expected):
    with site_of(simulator, tmp_path, PARSEGATE_ON_BUDGET_EXHAUSTED="mock") as site:
        site.world.mode = mode
        daily_budget(site, budget)
        job = Job.from_json(run(site, submit(site, mail() if name == "a.eml" else 1, name)))
        [event] = [json.loads(body)["data"] for kind, body in site.world.events if kind == "document.parsed"]

    assert (event["is_fallback"], event["is_encoded_text"]) == expected
    assert (job.is_fallback, job.is_encoded_text) == expected


def test_the_event_names_a_long_sheet_and_a_non_document(simulator, tmp_path):
    with site_of(simulator, tmp_path) as site:
        run(site, submit(site, csv_of(100), "orders.csv"))
        run(site, submit(site, b"TOKEN=1", "prod.env", documents_only="true"))
        events = [json.loads(body)["data"] for kind, body in site.world.events if kind == "document.parsed"]

    assert [(event["has_long_sheet"], event["is_non_document"]) for event in events] == [(True, False), (False, True)]


def test_a_stored_event_may_omit_the_reasons():
    schema = TypeAdapter(DocumentData).json_schema()
    optional = set(schema["properties"]) - set(schema["required"])
    assert optional == {"is_fallback", "is_encoded_text", "is_non_document", "has_long_sheet"}

    job = Job.from_json({"job_id": "j", "document_id": "d", "state": "completed"})
    assert (job.is_fallback, job.is_encoded_text) == (None, None)
