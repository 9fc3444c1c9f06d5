"""The warnings about an incomplete result, and their headers."""

import json

from domain.result.completeness import completeness
from gateway.v1.results.completeness import completeness_headers


def test_failed_pages_are_named_as_ranges_that_can_be_submitted():
    described = completeness(truncated=False, parsed_pages=9, failed_pages=[2, 5, 6, 7])
    assert '"2,5-7"' in described["warnings"][0]
    assert completeness_headers(described)["Parsegate-Failed-Pages"] == "2,5-7"


def test_headers_stay_small_and_printable_whatever_the_result_lacks():
    described = completeness(
        truncated=True,
        parsed_pages=10_000,
        failed_pages=range(1, 10_000, 2),
        stored_warnings=["Größe\r\nX-Injected: 1", "long " * 1000],
    )
    headers = completeness_headers(described)
    values = "".join(headers.values())
    assert len(values) < 2500
    assert values.isascii()
    assert values.isprintable()
    assert json.loads(headers["Parsegate-Warnings"])[:3] == described["warnings"][:3]
    assert len(described["failed_pages"]) == 5000
