"""Random histories of ``parse`` keep the invariants in `history.py`, and find a planted mistake for each."""

from dataclasses import replace

import pytest

from parsegate.cli.parse import command, decision, earlier_jobs, fingerprints, jobs, local_only, runner
from tests.integration.folders.history import Broken
from tests.integration.folders.steps import run_history

RUNS = 6
MAX_SEEDS = 100


@pytest.mark.parametrize("seed", range(15))
def test_a_history_keeps_the_invariants(site, seed):
    run_history(site, seed, RUNS)


def ignore_the_files_name(patch):
    patch.setattr(fingerprints.Fingerprints, "_is_parsed_alike", lambda *_: True)


def let_the_local_parser_replace_paid_results(patch):
    patch.setattr(jobs, "has_paid_files", lambda *_: False)


def set_nothing_aside(patch):
    patch.setattr(command, "set_aside", lambda *_: None)


def overlook_the_copies_of_a_local_only_file(patch):
    add = local_only.LocalOnly._add

    def add_without_copies(self, known):
        contents, self._contents = self._contents, {item: self._content(item) for item in known}
        add(self, known)
        self._contents = contents

    patch.setattr(local_only.LocalOnly, "_add", add_without_copies)


def leave_lost_documents_out_of_the_quote(patch):
    preview = jobs.Jobs.preview

    def wrong_preview(self, task):
        found = preview(self, task)
        return replace(found, action=decision.Action.COLLECT) if found.reason is decision.Reason.LOST else found

    patch.setattr(jobs.Jobs, "preview", wrong_preview)


def overlook_what_is_excluded(patch):
    init = earlier_jobs.EarlierJobs.__init__
    patch.setattr(earlier_jobs.EarlierJobs, "__init__", lambda *arguments, **named: init(*arguments[:-1], (), **named))


def leave_continued_jobs_out_of_the_price(patch):
    patch.setattr(earlier_jobs.EarlierJobs, "prices", lambda *_: [])


def leave_continued_jobs_out_of_the_cost(patch):
    run = runner.Runner.run
    patch.setattr(runner.Runner, "run", lambda self, tasks, _: run(self, tasks, ()))


def continue_the_jobs_of_other_commands(patch):
    patch.setattr(earlier_jobs.EarlierJobs, "_is_of_any_command", lambda *_: False)


def wait_for_no_bill(patch):
    patch.setattr(runner.Runner, "_wait_for_rest", lambda _: None)


@pytest.mark.parametrize(
    ("plant", "invariant", "known_seed"),
    [
        (ignore_the_files_name, 1, 40),
        (let_the_local_parser_replace_paid_results, 2, 326),
        (set_nothing_aside, 3, 4),
        (overlook_the_copies_of_a_local_only_file, 4, 1094),
        (leave_lost_documents_out_of_the_quote, 5, 4),
        (overlook_what_is_excluded, 4, 28),
        (leave_continued_jobs_out_of_the_price, 5, 23),
        (leave_continued_jobs_out_of_the_cost, 5, 19),
        (continue_the_jobs_of_other_commands, 4, 1),
        (wait_for_no_bill, 5, 0),
    ],
)
def test_a_planted_mistake_is_found(site, monkeypatch, plant, invariant, known_seed):
    """A change to ``parse`` can change the histories. Other seeds are then searched, which is slower."""
    plant(monkeypatch)
    with pytest.raises(Broken) as found:
        for seed in [known_seed, *range(MAX_SEEDS)]:
            run_history(site, seed, RUNS)
    assert found.value.invariant == invariant, found.value.__notes__
