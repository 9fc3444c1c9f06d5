"""Which pages get the warning that the provider may have cut them."""

import pytest

from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.states import Provenance
from domain.result.long_pages import LONG_PAGE_WARNING, may_be_cut, with_long_page_warning


@pytest.mark.parametrize("form", ["text", "markdown"])
@pytest.mark.parametrize(
    ("letter", "count", "expected"),
    [
        ("a", 61_999, False),
        ("a", 62_000, True),
        ("a", 67_000, True),
        ("a", 67_001, False),
        ("語", 21_845, True),
        ("語", 65_536, False),
    ],
)
def test_a_page_is_measured_in_bytes(form, letter, count, expected):
    assert may_be_cut(ParsedPage(1, **{form: letter * count})) is expected


@pytest.mark.parametrize(
    ("provenance", "is_paid"),
    [(Provenance.REAL, True), (Provenance.CACHED, True), (Provenance.ROUTED, False), (Provenance.STAND_IN, False)],
)
def test_only_paid_pages_get_the_warning_and_only_once(provenance, is_paid):
    pages = tuple(ParsedPage(number, text="a" * 65_536, provenance=provenance) for number in (1, 2))
    parsed = ParsedDocument(pages)
    for _ in range(2):
        parsed = with_long_page_warning(parsed, Provenance.MIXED)
    assert parsed.warnings == ((LONG_PAGE_WARNING,) if is_paid else ())


def test_the_wording_is_that_of_stored_jobs():
    assert LONG_PAGE_WARNING == (
        "A page has about 64 KB of text, which is LlamaParse's limit, so its end may be missing. "
        "The local parser reads the whole page."
    )
