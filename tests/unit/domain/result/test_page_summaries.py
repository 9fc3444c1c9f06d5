"""The summary of the pages' warnings."""

from domain.job.documents import ParsedDocument, ParsedPage
from domain.result.page_warnings import may_be_wrong, summarize, with_current_summary

PAGES = tuple(ParsedPage(number, warnings=(may_be_wrong("it has a table."),)) for number in (1, 2, 3))


def test_several_pages_get_the_plural():
    assert summarize(PAGES) == ("Pages 1, 2, 3 may be wrong, each for this reason: it has a table.",)
    assert summarize(PAGES[:1]) == ("Page 1 may be wrong: it has a table.",)


def test_a_cut_result_drops_the_summary_that_an_earlier_release_stored():
    cut = ParsedDocument(PAGES[1:2], warnings=("Page 1, 2, 3 may be wrong: it has a table.", "Another warning."))
    assert with_current_summary(cut, [PAGES]).warnings == ("Another warning.", "Page 2 may be wrong: it has a table.")
