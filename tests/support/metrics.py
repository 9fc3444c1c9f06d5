"""Reads a gateway's Prometheus metrics."""

import httpx
from prometheus_client.parser import text_string_to_metric_families

from tests.support.gateway_harness import Gateway


def numbers(gateway: Gateway) -> dict[tuple[str, ...], float]:
    answer = httpx.get(f"{gateway.url}/metrics")
    assert answer.status_code == 200
    assert answer.headers["Content-Type"].startswith("text/plain")
    return {
        (sample.name, *sample.labels.values()): sample.value
        for family in text_string_to_metric_families(answer.text)
        for sample in family.samples
    }
