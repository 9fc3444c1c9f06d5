"""The summary at the end of `parsegate parse`."""

from pathlib import Path

from parsegate.cli.parse.manifest import Entry
from parsegate.cli.parse.report import Report


def test_a_warning_alone_does_not_call_a_result_incomplete(capsys):
    report = Report(Path("parsed"), ["markdown"])
    report.unchanged("a.pdf", Entry("a", "a.pdf", "a.pdf", warnings=["Page 2 failed verification."]))
    report.summary(is_server_temporary=True)
    notes = capsys.readouterr().err
    assert "See the warnings above for 1 result." in notes
    assert "incomplete" not in notes
