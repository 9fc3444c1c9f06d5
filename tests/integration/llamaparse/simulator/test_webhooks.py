"""Simulated provider webhooks: event subscriptions, both body formats, signatures and retries."""

import json
from collections.abc import Callable
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
from llama_cloud import LlamaCloud

from tests.support.provider.simulator_control import (
    Provider,
    Receiver,
    finished,
    make_pdf,
    parse,
    upload,
)
from tests.support.provider.simulator_webhooks import hook, settled, signature_of

pytest_plugins = ["tests.support.provider.simulator_fixtures"]


@pytest.mark.parametrize(("output_format", "is_string"), [(None, True), ("string", True), ("json", False)])
def test_a_delivery_in_both_body_formats(
    sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path, output_format: str | None, is_string: bool
) -> None:
    options: dict[str, Any] = {"webhook_events": ["parse.success"], "webhook_headers": {"X-Ours": "kept", "X-N": 3}}
    if output_format is not None:
        options["webhook_output_format"] = output_format
    job = parse(sdk, upload(sdk, pdf), webhook_configurations=[hook(receiver, **options)])
    settled(provider, 1)
    (received,) = receiver.received
    assert isinstance(json.loads(received.body), str) is is_string
    event = received.event()
    assert event == {
        "event_id": received.headers["x-webhook-event-id"],
        "event_type": "parse.success",
        "timestamp": event["timestamp"],
        "data": {"id": job, "job_id": job},
    }
    assert received.headers["lc-signature"] == signature_of(received)
    assert received.headers["content-type"] == "application/json"
    assert received.headers["user-agent"] == "llamaindex-webhook-service/1.0"
    assert received.headers["x-webhook-event-type"] == "parse.success"
    assert (received.headers["x-ours"], received.headers["x-n"]) == ("kept", "3")


def test_no_signature_without_a_secret_and_reserved_headers_cannot_be_overridden(
    sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path
) -> None:
    headers = {"X-Webhook-Event-Type": "forged", "User-Agent": "forged"}
    configuration = {"webhook_url": receiver.url, "webhook_events": ["parse.success"], "webhook_headers": headers}
    parse(sdk, upload(sdk, pdf), webhook_configurations=[configuration])
    settled(provider, 1)
    (received,) = receiver.received
    assert "lc-signature" not in received.headers
    assert received.headers["x-webhook-event-type"] == "parse.success"
    assert received.headers["user-agent"] == "llamaindex-webhook-service/1.0"


def test_all_events_are_sent_in_order_by_default(
    sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path
) -> None:
    parse(sdk, upload(sdk, pdf), webhook_configurations=[hook(receiver)])
    settled(provider, 3)
    assert receiver.types() == ["parse.pending", "parse.running", "parse.success"]
    assert len({received.event()["event_id"] for received in receiver.received}) == 3


def test_several_webhooks_each_with_its_own_events(
    sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path
) -> None:
    configurations = [
        hook(receiver, "/a", webhook_events=["parse.success"]),
        hook(receiver, "/b", webhook_events=["parse.running", "parse.error"]),
    ]
    parse(sdk, upload(sdk, pdf), webhook_configurations=configurations)
    settled(provider, 2)
    event_by_path = {received.path: received.event()["event_type"] for received in receiver.received}
    assert event_by_path == {"/a": "parse.success", "/b": "parse.running"}


def test_failure_partial_success_and_cancellation_have_events_of_their_own(
    sdk: LlamaCloud, provider: Provider, receiver: Receiver, tmp_path: Path
) -> None:
    terminal = ["parse.success", "parse.error", "parse.partial_success", "parse.cancelled"]
    webhooks = [hook(receiver, webhook_events=terminal)]
    half = upload(sdk, make_pdf(tmp_path / "half.pdf", ["text", None]))
    parse(sdk, half, webhook_configurations=webhooks)
    settled(provider, 1)
    allowed = {"job_failure_conditions": {"allowed_page_failure_ratio": 1}}
    parse(sdk, half, webhook_configurations=webhooks, processing_control=allowed)
    settled(provider, 2)
    provider.faults(job_stuck=1)
    sdk.parsing.cancel(parse(sdk, half, webhook_configurations=webhooks))
    settled(provider, 3)
    assert receiver.types() == ["parse.error", "parse.partial_success", "parse.cancelled"]


def test_upload_endpoint_accepts_webhooks(sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path) -> None:
    webhooks: Any = [hook(receiver, webhook_events=["parse.success"])]
    sdk.parsing.create(upload_file=pdf, tier="fast", version="latest", webhook_configurations=webhooks)
    settled(provider, 1)
    assert receiver.types() == ["parse.success"]


def test_cache_hit_skips_the_running_event(sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path) -> None:
    file = upload(sdk, pdf)
    finished(sdk, parse(sdk, file))
    parse(sdk, file, webhook_configurations=[hook(receiver)])
    settled(provider, 2)
    assert receiver.types() == ["parse.pending", "parse.success"]


def test_three_attempts_with_waits_of_one_and_two_seconds(
    start: Callable[..., Provider], receiver: Receiver, pdf: Path
) -> None:
    """Uses the provider's real retry delays. Every attempt sends the same event, and any 2xx counts as delivered."""
    provider = start(webhook_retry_waits=(1.0, 2.0))
    receiver.statuses[:] = [500, 302, 204]
    with provider.sdk() as sdk:
        parse(sdk, upload(sdk, pdf), webhook_configurations=[hook(receiver, webhook_events=["parse.success"])])
    counts = settled(provider, 1)
    assert (counts["sent"], counts["attempts"], counts["delivered"], counts["failed_attempts"]) == (1, 3, 1, 2)
    first, second, third = receiver.received
    assert first.body == second.body == third.body
    waits = [later.at - earlier.at for earlier, later in pairwise(receiver.received)]
    assert waits[0] >= 1.0
    assert waits[1] >= 2.0
    assert sum(waits) < 6.0


def test_after_three_failed_attempts_the_event_is_lost(
    sdk: LlamaCloud, provider: Provider, receiver: Receiver, pdf: Path
) -> None:
    receiver.statuses[:] = [500, 404, 503]
    parse(sdk, upload(sdk, pdf), webhook_configurations=[hook(receiver, webhook_events=["parse.success"])])
    counts = settled(provider, 1)
    assert len(receiver.received) == 3
    assert (counts["delivered"], counts["failed"], counts["failed_attempts"]) == (0, 1, 3)


def test_unreachable_receiver_does_not_affect_the_job(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    webhooks = [{"webhook_url": "http://127.0.0.1:1/"}, {"webhook_url": "http://[broken"}, {"webhook_url": "http://"}]
    job = parse(sdk, upload(sdk, pdf), webhook_configurations=webhooks)
    assert finished(sdk, job).job.status == "COMPLETED"
    assert settled(provider, 9)["failed"] == 9
