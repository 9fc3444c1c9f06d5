"""Draws the steps of a history from a seed."""

import random
from contextlib import chdir
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from domain.money import page_limits
from tests.integration.folders.history import OPTIONS, History, Request, start_spending
from tests.integration.folders.outputs import read_outputs

PATHS = [Path(folder, f"{name}.pdf") for folder in ("in", "in", "in2") for name in "abc"]
MAX_WRITES = 30
"""About as many as a run makes that replaces two results."""
MAX_STEPS = 8
"""About as many messages as bring two jobs to the provider."""
BUDGETS = [1, 10, 25]
"""In credits: enough for no document, or for one on either tier."""
PAGE_CREDITS = {"cost_effective": 3, "agentic": 10}
RUNS_PER_SEQUENCE = 5
"""One run in so many is a sequence of runs that chance would rarely draw. A long history has each of them."""
FLAGS = {
    "path": ["in", "in", "in2"],
    "output": ["out", "out", "out", "out2"],
    "tier": ["cost_effective", "agentic"],
    "options": ["none", *OPTIONS],
    "formats": [("markdown",), ("json",), ("markdown", "json")],
    "routing": [None, "auto", "provider"],
    "setting": ["auto", "provider"],
    "exclude": [None, "a.pdf", "b.pdf"],
}
AFTER_A_STOP = ["pause", "same flags", "other flags"] * 2 + [
    "compare",
    "local mode",
    "move an input",
    "delete the folder",
]


class User:
    """Changes one or two things at a time and runs the command again, as people do."""

    def __init__(self, history, seed):
        self.history = history
        self.lots = random.Random(seed)
        self.request = Request(**{name: self.lots.choice(FLAGS[name]) for name in ("options", "setting")})
        self.has_tag = False
        # Each history favours other steps. Otherwise the tag would soon make every input local.
        steps = [self.write, self.copy, self.rename, self.swap, self.remove, self.edit_output, self.remove_output]
        steps += [self.renumber, self.edit_and_copy, self.copy_to_other_folder]
        steps += [self.change_flag] * 3 + [self.delete_at_server] * 2 + [self.add_tag, self.toggle_key, self.redo]
        steps += [self.move_away, self.remove_output_folder, self.compare]
        self.steps = self.lots.sample(steps, 8)

    def act(self, runs):
        self.history.write("in/a.pdf")
        self.history.write("in/b.pdf")
        sequences = [self.split_in_two_folders, self.withdraw_resume_and_exclude]
        self.lots.shuffle(sequences)
        turns = sequences[: runs // RUNS_PER_SEQUENCE]
        turns += [self.parse] * (runs - len(turns))
        self.lots.shuffle(turns)
        for take_turn in turns:
            take_turn()
            for step in self.lots.choices(self.steps, k=self.lots.randint(1, 3)):
                step()
        self.history.finish_jobs()

    def parse(self):
        request = replace(self.request, has_tag=self.has_tag, is_local=self.lots.random() < 0.05)
        request = replace(request, prunes=self.lots.random() < 0.5, as_json=self.lots.random() < 0.7)
        self.has_tag = False
        if not self.history.inputs(request.path):
            self.history.write(Path(request.path, "a.pdf"))
        if self.lots.random() < (0.7 if request.has_tag else 0.1):
            request = replace(request, path=str(self.an_input(request.path)), exclude=None)
        if self.lots.random() < 0.5:
            then = self.lots.choice(AFTER_A_STOP)
            if then in {"pause", "same flags", "other flags"}:
                self.stop_a_run(request)
            else:
                self.leave_jobs_waiting(request)
            if then == "pause":
                return
            if then == "compare":
                self.compare(replace(request, exclude=self.lots.choice(FLAGS["exclude"])))
                return
            if then == "local mode":
                request = replace(request, is_local=True)
            if then == "move an input":
                self.move_away(keep=request.path)
            if then == "delete the folder":
                self.history.remove_folder(request.output)
            if then in {"other flags", "delete the folder"}:
                name = self.lots.choice(["tier", "routing", "exclude", "exclude", "output"])
                others = [value for value in FLAGS[name] if value != getattr(request, name)]
                request = replace(request, **{name: self.lots.choice(others)})
        self.history.parse(request)

    def split_in_two_folders(self):
        """Two folders share a budget that covers one page a night."""
        first = Request(tier=self.request.tier, is_split=True)
        second = replace(first, path="in2", output="out2")
        for request in (first, second):
            self.history.write(Path(request.path, "b.pdf"))
        for request in (first, second, self.lots.choice([first, second])):
            self.history.parse(request, budget=PAGE_CREDITS[request.tier])
        self.history.parse(self.lots.choice([first, second]))

    def withdraw_resume_and_exclude(self):
        """The job that is excluded in the end is a retry, and may be half paid."""
        request = Request(tier=self.request.tier, is_split=self.lots.random() < 0.5)
        only_b = replace(request, path="in/b.pdf")
        without_b = replace(request, exclude="b.pdf")
        self.history.write("in/a.pdf")
        self.history.write("in/b.pdf")
        self.history.parse(only_b, budget=PAGE_CREDITS[request.tier])
        self.history.parse(without_b, budget=0)
        self.history.parse(only_b, budget=0)
        self.history.advance_jobs(self.lots.randrange(3))
        output = self.lots.choice(["out", "out2", None])
        if output is None:
            self.compare(without_b)
        else:
            self.history.parse(replace(without_b, output=output))

    def compare(self, request=None):
        request = request or self.request
        if not self.history.site.has_key or not self.history.inputs(request.path):
            return
        stop = self.lots.choice([{}, {}, {"budget": 1}, {"kill_at": self.lots.randrange(MAX_WRITES)}])
        self.history.compare(request, **stop)

    def stop_a_run(self, request):
        if self.lots.random() < 0.4:
            self.history.parse(request, budget=self.lots.choice(BUDGETS))
        else:
            self.history.parse(request, kill_at=self.lots.randrange(MAX_WRITES))
        advance = partial(self.history.advance_jobs, self.lots.randrange(MAX_STEPS))
        self.lots.choice([self.history.finish_jobs, self.history.delete_at_server, advance, advance, lambda: None])()

    def leave_jobs_waiting(self, request):
        """Stop a run that has something to submit, and let its jobs get no further than their upload."""
        for path in self.history.inputs(request.path):
            if self.lots.random() < 0.7:
                self.history.write(path.relative_to(Path.cwd()))
        self.history.parse(request, budget=0)
        self.history.advance_jobs(self.lots.randrange(3))

    def an_input(self, folder=None):
        return self.lots.choice(list(self.history.inputs(folder))).relative_to(Path.cwd())

    def two_paths(self):
        source = self.an_input()
        return source, self.lots.choice([path for path in PATHS if path != source])

    def write(self):
        self.history.write(self.lots.choice(PATHS))

    def copy(self):
        self.history.copy(*self.two_paths())

    def rename(self):
        self.history.rename(*self.two_paths())

    def swap(self):
        first, second = self.two_paths()
        if second.exists():
            for source, target in ((first, "spare"), (second, first), ("spare", second)):
                self.history.rename(source, target)

    def renumber(self):
        for source, target in (("b", "c"), ("a", "b")):
            if Path(f"in/{source}.pdf").exists():
                self.history.rename(f"in/{source}.pdf", f"in/{target}.pdf")
        self.history.write("in/a.pdf")

    def edit_and_copy(self):
        source, target = self.two_paths()
        self.history.write(source)
        self.history.copy(source, target)

    def copy_to_other_folder(self):
        source = self.an_input()
        other = "in2" if source.parent.name == "in" else "in"
        self.history.copy(source, Path(other, source.name))
        self.request = replace(self.request, path=other)

    def remove(self):
        if len(self.history.inputs()) > 1:
            self.history.remove(self.an_input())

    def move_away(self, keep=None):
        """Move an input out of every run's reach, but not the last one of the path `keep`."""
        if len(self.history.inputs(keep)) > 1:
            path = self.an_input(keep)
            self.history.rename(path, Path("away", path.name))

    def remove_output_folder(self):
        self.history.remove_folder(self.request.output)

    def edit_output(self):
        if outputs := read_outputs(self.request.output):
            self.history.edit_output(self.lots.choice(list(outputs)))

    def remove_output(self):
        folder = Path(self.request.output)
        if paths := [*read_outputs(folder), *sorted(folder.glob("*_files/*"))[:1]]:
            self.history.remove(self.lots.choice(paths))

    def change_flag(self):
        name = self.lots.choice(list(FLAGS))
        self.request = replace(self.request, **{name: self.lots.choice(FLAGS[name])})

    def delete_at_server(self):
        share = self.lots.choice([0.5, 1])
        self.history.delete_at_server(lambda jobs: [job for job in jobs if self.lots.random() < share])

    def add_tag(self):
        self.has_tag = True

    def toggle_key(self):
        self.history.set_key(not self.history.site.has_key)

    def redo(self):
        if self.history.site.has_key:
            self.history.redo()


def run_history(site, seed, runs):
    """Raise `Broken`, with the steps so far as a note, if an invariant does not hold."""
    with TemporaryDirectory(prefix="parsegate-history-") as folder, chdir(folder):
        start_spending(site)
        history = History(site, is_own_server=seed % 2 == 1, has_late_bills=seed % 3 == 0)
        try:
            with patch.object(page_limits, "MIN_SPLIT_PAGES", 1):  # A document has only two pages.
                User(history, seed).act(runs)
        except Exception as error:
            error.add_note("\n".join([f"Seed {seed}, {runs} runs:", *history.log]))
            raise
