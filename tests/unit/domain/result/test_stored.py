"""The stored form of a result."""

from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.states import Provenance
from domain.result import stored


def test_a_long_page_is_written_in_slices_with_the_same_bytes(monkeypatch):
    text = 'a "größer" 😀\\\n' * 50
    page = ParsedPage(2, text, text.upper(), provenance=Provenance.ROUTED, reason="plain_text")
    parsed = ParsedDocument((ParsedPage(1, "short"), page))
    at_once = stored.encode_pages(parsed, Provenance.MIXED, False)
    monkeypatch.setattr(stored, "SLICE_CHARACTERS", 7)

    chunks = list(stored.page_chunks(parsed, Provenance.MIXED, False))

    assert b"".join(chunks) == at_once
    assert max(map(len, chunks)) < 100
