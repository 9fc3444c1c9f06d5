"""The demo's five steps. Each prints what the running system reports, and raises `DemoFailed` if that is wrong."""

import json
import re
import textwrap
from http import HTTPStatus
from typing import Final

from demo.deployment import DAILY_BUDGET_USD
from demo.pipeline import DemoFailed, Event, Pipeline
from domain.wire.messages import SUBMIT_EXCHANGE
from domain.wire.signatures import EVENT_ROUTE, lc_signature
from parsegate.cli.tables import describe_provenance
from parsegate.demo.documents import SAMPLES, Sample

PARSED, FAILED, DEFERRED = "document.parsed", "document.failed", "document.deferred"
LETTER: Final = SAMPLES[0]
CONTRACT: Final = max(SAMPLES, key=lambda sample: sample.pages)
TIGHT_BUDGET_USD: Final = "0.20"
"""The contract costs $0.18, so it fits this limit, but not what the other samples have left of it."""
MESSAGE_COLUMNS: Final = 80
ORDINARY_PATH: Final = ("submit_document", "check_budget", "upload_file", "start_parse", "ingest_result")


def tell_story(pipeline: Pipeline) -> None:
    """Run all steps."""
    letter = submit_samples(pipeline)
    show_path(pipeline, letter)
    show_webhooks(pipeline, letter)
    show_duplicate(pipeline)
    show_budget_wait(pipeline)


def submit_samples(pipeline: Pipeline) -> Event:
    """Submit every sample but the contract, and return the letter's event."""
    samples = [sample for sample in SAMPLES if sample != CONTRACT]
    failing = sum(sample.expected_state == "failed" for sample in samples)
    print(
        f"\n1. {len(samples)} messages go to {SUBMIT_EXCHANGE}, and their events come back. {failing} fail on purpose."
    )
    document_ids = {sample: pipeline.submit(sample) for sample in samples}
    events = {sample: _finish(pipeline, sample, document_id) for sample, document_id in document_ids.items()}
    return events[LETTER]


def show_path(pipeline: Pipeline, letter: Event) -> None:
    """Show the actors that handled the letter."""
    print(f"\n2. {LETTER.filename} went through these Dramatiq actors:")

    def recorded_path() -> list[str] | None:
        actors = pipeline.actors_of(letter["data"]["job_id"])
        return actors if set(actors) >= set(ORDINARY_PATH) else None

    # The worker writes the timeline once a second.
    actors = pipeline.wait_for(recorded_path, what="every actor to appear in the job's timeline")
    print(f"   {' > '.join(actors)}")


def show_webhooks(pipeline: Pipeline, letter: Event) -> None:
    """Show the simulator's webhook that completed the letter, and send a forged one."""
    print("\n3. The gateway verifies each webhook's LC-Signature.")
    history = json.dumps(pipeline.job_of(letter)["history"])
    accepted = re.search(r"reported by webhook ([\w-]+)", history)
    if accepted is None:
        raise DemoFailed(f"No webhook completed {LETTER.filename}.")
    print(f"   signed by the simulator: accepted, and event {accepted[1]} completed the job")

    job_id = letter["data"]["job_id"]
    body = json.dumps({"event_id": "forged", "event_type": "parse.success"}).encode()
    status = pipeline.post_webhook(EVENT_ROUTE.format(job_id=job_id), body, lc_signature("a wrong secret", body))
    _require(status == HTTPStatus.UNAUTHORIZED, f"A forged webhook got the status {status}.")
    rejections = pipeline.call("GET", "/v1/webhooks/rejected")["items"]
    reasons = [rejection["reason"] for rejection in rejections if rejection["job_id"] == job_id]
    _require(bool(reasons), "The forged webhook was not recorded.")
    print(f"   forged: refused with {status}, and recorded as {reasons[0]}")


def show_duplicate(pipeline: Pipeline) -> None:
    """Submit the letter again, as a new document."""
    print("\n4. A duplicate costs nothing, and does not reach the provider.")
    jobs_before = pipeline.provider_stats()["jobs_created"]
    duplicate = _finish(pipeline, LETTER, pipeline.submit(LETTER))
    _require(duplicate["data"]["credits"] == 0, "The duplicate was charged.")
    _require(pipeline.provider_stats()["jobs_created"] == jobs_before, "The duplicate was sent to the provider.")


def show_budget_wait(pipeline: Pipeline) -> None:
    """Lower the budget so that the contract must wait, and then raise it."""
    print(f"\n5. With a daily budget of ${TIGHT_BUDGET_USD}, a job waits. It continues when the budget is raised.")
    _set_budget(pipeline, TIGHT_BUDGET_USD)
    document_id = pipeline.submit(CONTRACT)
    event = pipeline.wait_for_event(document_id, DEFERRED, PARSED, FAILED)
    print_event(event, CONTRACT.filename)
    _require(event["type"] == DEFERRED, f"{CONTRACT.filename} did not wait for budget.")
    print(textwrap.indent(textwrap.fill(event["data"]["message"], MESSAGE_COLUMNS), "     "))
    was_sent = event["data"]["job_id"] in pipeline.provider_stats()["by_parsegate_job"]
    _require(not was_sent, f"{CONTRACT.filename} was sent to the provider without budget.")
    _set_budget(pipeline, DAILY_BUDGET_USD)
    _finish(pipeline, CONTRACT, document_id)


def print_event(event: Event, filename: str) -> None:
    """Print an event on one line."""
    job = event["data"]
    outcome = job["reason"] or job["state"]
    if event["type"] == PARSED:
        outcome = f"{job['credits']:g} credits, {describe_provenance(job)}"
    print(f"   {event['type']:18} {filename:24} {outcome}")


def _finish(pipeline: Pipeline, sample: Sample, document_id: str) -> Event:
    """Wait for a sample's last event, print it, and check the job's outcome."""
    event = pipeline.wait_for_event(document_id, PARSED, FAILED)
    print_event(event, sample.filename)
    job = event["data"]
    is_expected = (job["state"], job["reason"]) == (sample.expected_state, sample.expected_reason)
    _require(is_expected, f"{sample.filename} ended unexpectedly as {job['state']}: {job['message']}")
    if event["type"] == PARSED:
        _require(sample.snippet in pipeline.text_of(event), f"The result of {sample.filename} lacks its text.")
    return event


def _set_budget(pipeline: Pipeline, usd: str) -> None:
    pipeline.call("PUT", "/v1/budget", {"budget": "global/day", "limit_usd": usd})


def _require(condition: bool, problem: str) -> None:
    if not condition:
        raise DemoFailed(problem)
