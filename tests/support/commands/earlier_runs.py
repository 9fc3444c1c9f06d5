"""Interrupts a run over a folder, and gives the states and prices of the jobs that it leaves."""

from parsegate.cli.parse import runner

PAGE_CREDITS = 3
PLAIN_CREDITS = 6
AGENTIC_CREDITS = 20


def states(site):
    return sorted((job["filename"], job["state"]) for job in site.jobs())


def interrupt(site, monkeypatch, *arguments, command="parse"):
    """Press Ctrl-C once everything is submitted, and before any job has moved."""

    def poll(self):
        if self._running and not self._busy:
            raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(runner.Runner, "_poll", poll)
        outcome = site.run(command, *arguments)
    assert outcome.status == 130
    return outcome
