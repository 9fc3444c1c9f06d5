"""`scripts/bench quality --since` names the pages whose result changed."""

import pytest

from bench import page_changes
from tests.support.samples.local_parsing import pdf_of


def test_only_the_pages_that_changed_since_a_saved_run_are_shown(tmp_path) -> None:
    (tmp_path / "a.pdf").write_bytes(pdf_of(("Same",), ("Due on Friday",), ("Prose",)))
    page_changes.save(page_changes.read_folder(tmp_path), tmp_path / "run.json")
    (tmp_path / "a.pdf").write_bytes(pdf_of(("Same",), ("Due on Monday",), ("y = 2 x",), ("New",)))
    report = page_changes.describe_changes(page_changes.load(tmp_path / "run.json"), page_changes.read_folder(tmp_path))
    assert list(report) == [
        "a.pdf, page 2: plain_text",
        "    - Due on Friday",
        "    + Due on Monday",
        "a.pdf, page 3: plain_text -> formula",
        "2 of 3 results changed. Pages kept: 3 before, 2 now.",
        "Results in only one of the runs: 1.",
    ]


@pytest.mark.parametrize("content", ["", "[]", '{"a": 1}', '{"a": {"b": 1}}'])
def test_a_file_that_is_no_saved_run_is_refused(tmp_path, content) -> None:
    (tmp_path / "run.json").write_text(content)
    with pytest.raises(ValueError, match="--save"):
        page_changes.load(tmp_path / "run.json")
