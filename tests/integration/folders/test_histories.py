"""Random histories keep the invariants in `history.py`, and each invariant finds a planted mistake."""

from dataclasses import replace
from uuid import uuid4

import pytest

from parsegate.cli.parse import command
from parsegate.cli.parse.decisions import decision
from parsegate.cli.parse.jobs import earlier_jobs, job_requests, runner
from parsegate.cli.parse.kept_local import local_only
from parsegate.cli.parse.plan import fingerprints
from parsegate.cli.parse.record.unreported_changes import UnreportedChanges
from parsegate.cli.parse.results import pruning
from tests.integration.folders.history import Broken, History, Request, start_spending
from tests.integration.folders.steps import run_history
from tests.tiers import seeds

RUNS = 6
WITH_JSON = Request(formats=("markdown", "json"))
WITHOUT_B = Request(exclude="b.pdf")


@pytest.mark.parametrize("seed", seeds(default=6, full=15))
def test_a_history_keeps_the_invariants(site, seed):
    run_history(site, seed, RUNS)


def ignore_the_files_name(patch):
    patch.setattr(fingerprints.Fingerprints, "_is_parsed_alike", lambda *_: True)


def let_the_local_parser_replace_paid_results(patch):
    patch.setattr(job_requests, "find_paid_results", lambda *_: [])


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
    preview = job_requests.Jobs.preview

    def wrong_preview(self, task):
        found = preview(self, task)
        return replace(found, action=decision.Action.COLLECT) if found.reason is decision.Reason.LOST else found

    patch.setattr(job_requests.Jobs, "preview", wrong_preview)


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


def leave_retries_unmarked(patch):
    patch.setattr(job_requests, "new_command_id", lambda: str(uuid4()))


def wait_for_no_bill(patch):
    patch.setattr(runner.Runner, "_wait_for_rest", lambda _: None)


def rename_to_match_a_rule(history):
    history.parse(Request(options="rule"))
    history.rename("in/b.pdf", "in/c.pdf")
    history.parse(Request(options="rule"))


def add_a_format_after_deletion(history, has_key=True):
    history.parse()
    history.delete_at_server()
    history.set_key(has_key)
    history.parse(WITH_JSON)


def add_a_format_without_a_key(history):
    add_a_format_after_deletion(history, has_key=False)


def renumber_after_deletion(history):
    history.parse()
    history.delete_at_server()
    history.rename("in/b.pdf", "in/c.pdf")
    history.rename("in/a.pdf", "in/b.pdf")
    history.parse()


def edit_and_copy_a_tagged_file(history):
    history.parse(Request(path="in/b.pdf", has_tag=True))
    history.write("in/b.pdf")
    history.copy("in/b.pdf", "in/a copy.pdf")
    history.parse()


def exclude_on_a_running_server(history):
    with history.running_server():
        history.parse(budget=0)
        history.parse(WITHOUT_B)


def resume(history):
    history.parse(budget=0)
    history.parse()


def replace_a_job_that_was_sent(history):
    history.parse(Request(tier="agentic"), budget=0)
    while all(job["state"] != "parsing" for job in history.site.jobs()):
        assert history.site.world.queue
        history.advance_jobs(1)
    history.parse()


def compare_after_a_stop(history):
    history.parse(budget=0)
    history.compare(WITHOUT_B)


def compare_after_a_resumed_stop(history):
    history.parse(budget=0)
    history.parse(WITHOUT_B, budget=0)
    compare_after_a_stop(history)


def prune_at_once(patch):
    patch.setattr(pruning.Pruner, "_why_it_stays", lambda *_: None)


def move_without_budget(history):
    history.parse()
    history.rename("in/a.pdf", "in/c.pdf")
    history.parse(Request(tier="agentic", prunes=True), budget=0)


def forget_changes_between_runs(patch):
    start = UnreportedChanges.start_recording
    patch.setattr(UnreportedChanges, "start_recording", lambda self: (start(self), self.clear()))


def change_without_json(history):
    history.parse(Request(as_json=True))
    history.write("in/a.pdf")
    history.parse()
    history.parse(Request(as_json=True))


def get_late_bills(history):
    history.site.has_late_bills = True
    history.remove("in/b.pdf")  # A poll for one job could bring the other's bill.
    history.parse()


@pytest.mark.parametrize(
    ("plant", "steps", "invariant"),
    [
        (ignore_the_files_name, rename_to_match_a_rule, 1),
        (let_the_local_parser_replace_paid_results, add_a_format_without_a_key, 2),
        (set_nothing_aside, renumber_after_deletion, 3),
        (overlook_the_copies_of_a_local_only_file, edit_and_copy_a_tagged_file, 4),
        (overlook_what_is_excluded, exclude_on_a_running_server, 4),
        (continue_the_jobs_of_other_commands, compare_after_a_stop, 4),
        (leave_retries_unmarked, compare_after_a_resumed_stop, 4),
        (leave_lost_documents_out_of_the_quote, add_a_format_after_deletion, 5),
        (leave_continued_jobs_out_of_the_price, resume, 5),
        (leave_continued_jobs_out_of_the_cost, replace_a_job_that_was_sent, 5),
        (wait_for_no_bill, get_late_bills, 5),
        (prune_at_once, move_without_budget, 6),
        (forget_changes_between_runs, change_without_json, 7),
    ],
)
def test_a_planted_mistake_is_found(site, tmp_path, monkeypatch, plant, steps, invariant):
    """The steps are written out, because a seed stands for other steps whenever the histories gain one."""
    monkeypatch.chdir(tmp_path)
    start_spending(site)
    history = History(site, is_own_server=True)
    history.write("in/a.pdf")
    history.write("in/b.pdf")
    plant(monkeypatch)
    with pytest.raises(Broken) as found:
        steps(history)
    assert found.value.invariant == invariant, history.log
