"""Parsed documents: pages, joined text and the stored format."""

import json

import pytest

from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.states import Provenance
from domain.result.stored import decode_pages, encode_pages

FAILED = ParsedPage(3, markdown="# not this", text="nor this", success=False, error="it is blurred")
PARSED = ParsedDocument(
    (
        ParsedPage(1, "\n# Größe\n", "Größe\n"),
        ParsedPage(2, text="  plain"),
        FAILED,
        ParsedPage(4),
        ParsedPage(5, "end"),
    )
)


def test_joined_text_includes_every_readable_page() -> None:
    assert PARSED.markdown == "# Größe\n\n  plain\n\nend"
    assert PARSED.text == "Größe\n\n  plain"
    assert PARSED.failed_pages == (FAILED,)
    assert (ParsedPage(1).success, ParsedPage(1).markdown, ParsedPage(1).text) == (True, "", "")


def test_stored_result_round_trips() -> None:
    stored = encode_pages(PARSED, Provenance.CACHED, True)
    assert decode_pages(stored) == PARSED
    payload = json.loads(stored)
    assert (payload["provenance"], payload["truncated"], len(payload["pages"])) == ("cached", True, 5)
    assert payload["pages"][2] == {
        "page_number": 3,
        "markdown": "# not this",
        "text": "nor this",
        "success": False,
        "error": "it is blurred",
    }
    assert "Größe".encode() in stored, "readable, and not larger than it must be"
    assert b": " not in encode_pages(ParsedDocument(()), Provenance.REAL, False)


@pytest.mark.parametrize(
    ("stored", "why"),
    [
        (b"{}", "'pages'"),
        (b'{"pages": [{"page_number": 1}]}', "'markdown'"),
        (b"[]", "TypeError"),
        (b"cut", "char 0"),
    ],
)
def test_malformed_stored_result_raises_value_error(stored: bytes, why: str) -> None:
    with pytest.raises(ValueError) as refused:
        decode_pages(stored)
    assert why in str(refused.value)
