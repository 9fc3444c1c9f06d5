"""By a file's name, `parse` decides whether to ask the server if a result is outdated."""

import pytest

from domain.job.local_version import last_change_for


@pytest.mark.parametrize(
    "name", ["a.DOC", "a.odt", "a.rtf", "a.fods", "a.xml", "a.epub", "a.html", "a.eml", "page.php"]
)
def test_a_result_of_version_16_is_checked_if_its_reader_has_changed(name):
    assert last_change_for(name) > 16


@pytest.mark.parametrize("name", ["a.pdf", "a.png", "a.docx", "a.pptx", "a.xlsx", "a.csv", "a.txt"])
def test_other_results_of_version_16_need_no_request(name):
    assert last_change_for(name) <= 16


def test_of_the_results_of_version_17_only_those_of_ppt_are_checked():
    names = ["a.ppt", "a.PPS", "a.pptx", "a.odp", "a.doc", "a.rtf", "a.epub", "a.msg", "a.pdf"]
    assert [name for name in names if last_change_for(name) > 17] == ["a.ppt", "a.PPS"]
