"""The summary at the end of `parsegate parse`."""

from decimal import Decimal
from pathlib import Path

from domain.job.states import JobState
from parsegate.cli.parse.record.manifest import Entry, Origin
from parsegate.cli.parse.report.progress import Report
from parsegate.cli.parse.server.records import Job


def test_a_warning_alone_does_not_call_a_result_incomplete(capsys):
    report = Report(Path("parsed"), ["markdown"])
    report.unchanged("a.pdf", Entry("a", "a.pdf", "a.pdf", warnings=["Page 2 failed verification."]))
    report.summary(Decimal(1), is_server_temporary=True)
    notes = capsys.readouterr().err
    assert "See the warnings above for 1 result." in notes
    assert "incomplete" not in notes


def test_a_result_that_routing_kept_local_is_not_called_simulated(capsys):
    report = Report(Path("parsed"), ["markdown"])
    report.unchanged("a.pdf", Entry("a", "a.pdf", "a.pdf", origin=Origin.SIMULATOR, is_all_local=True))
    report.unchanged("b.pdf", Entry("b", "b.pdf", "b.pdf", origin=Origin.SIMULATOR))
    report.summary(Decimal(1), is_server_temporary=True)
    assert "1 result came from the simulator" in capsys.readouterr().err


def test_the_advice_for_a_deferred_job_names_what_it_lacks(capsys):
    def advice_for(waits_for):
        report = Report(Path("parsed"), ["markdown"])
        report.deferred(
            "a.pdf", Job(job_id="job", document_id="document", state=JobState.DEFERRED, waits_for=waits_for)
        )
        report.summary(Decimal(1), is_server_temporary=True)
        notes = capsys.readouterr().err
        return "buy credits" in notes, "more budget" in notes

    assert advice_for("credits") == (True, False)
    assert advice_for("budget") == (False, True)
    assert advice_for("duplicate") == advice_for(None) == (False, False)
