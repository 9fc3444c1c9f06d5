"""Interrupts a run over a folder, and gives the states and prices of the jobs that it leaves."""

from parsegate.cli.parse.jobs import runner
from parsegate.cli.parse.planned_run import PlannedRun

PAGE_CREDITS = 3
PLAIN_CREDITS = 6
AGENTIC_CREDITS = 20


def states(site):
    return sorted((job["filename"], job["state"]) for job in site.jobs())


REDO_ALL = {"provenance": "mock", "upload_local": True, "since": "1d"}


def interrupt(site, monkeypatch, *arguments, command="parse"):
    """Stop a run as a crash would, once everything is submitted and before any job has moved."""

    def poll(self):
        if self._running and not self._busy:
            raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(runner.Runner, "_poll", poll)
        patch.setattr(PlannedRun, "cancel_unsent_jobs", lambda *_: "")
        outcome = site.run(command, *arguments)
    assert outcome.status == 130
    return outcome
