"""Draws reorganizations of a drive, with runs that are killed or lack budget, and checks these invariants:

1. No version of a file that was local, tagged, or saved in the tagged or a marked folder is uploaded, under any name.
2. No content is bought twice as the same type of file.
3. After a last run with budget, the guide's index holds each current file's text exactly once, and nothing else that
   the run did not name. The output folder then hides no earlier result.

The manual names three limits, which the steps respect: a file never moves to a path that another one has had, a file
leaves the tagged folder only after a run has seen it there, and a protected file that was once both moved and edited
keeps its name from then on. Only an output folder knows that a file has moved, so a run into the old one comes before
each change to a new one.
"""

import os
import random
import re
from collections import Counter
from contextlib import chdir
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.integration.folders.drives import edit, write
from tests.integration.folders.history import History, require, start_spending
from tests.integration.folders.marked_folders import MarkedFolders
from tests.integration.folders.outputs import names

MAX_WRITES = 60
"""About as many as a run makes that follows four files."""
SHARED_NAMES = ["index", "notes"]


@dataclass
class File:
    """`was_moved` and `was_edited` count from the last run that ended. The home directory knows `listed_path`."""

    path: Path
    is_protected: bool = False
    was_seen: bool = False
    was_moved: bool = False
    was_edited: bool = False
    keeps_name: bool = False
    listed_path: Path | None = None


def words_of(text):
    return tuple(re.findall(r"text[0-9a-f]{32}", text))


class Drive:
    """Takes steps in the current directory. The paths of files are within `root`."""

    def __init__(self, site, seed, patch):
        self.site = site
        self.output = "out"
        self.private = Path("private")
        self._patch = patch
        self.lots = random.Random(seed)
        self.log = []
        self.root = Path("drive")
        self.files = []
        self.index = {}
        self._numbers = count()
        self._folders = ["hr", "sales"]
        self._used_paths = set()
        self._secrets = set()
        self._marked = MarkedFolders(self, seed, self._protect)
        self._jobs_before = len(site.provider_jobs())

    def act(self, runs):
        self.change_home()
        for protect in self.lots.sample([self._choose_local_mode, self._tag_files], self.lots.randint(1, 2)):
            protect([self.add(is_protected=True) for _ in range(2)])
        self.add_to_private()
        self.site.run("parse", str(self.root / self.private), "-o", "elsewhere", "--tag", "local-only")
        self._marked.begin()
        for _ in range(4):
            self.add()
        self._parse()
        steps = [self.add, self.edit, self.move, self.move, self.move_and_edit, self.move_and_edit, self.delete]
        steps += [self.rename_folder, self.rename_root, self.add_to_private, self.add_to_private, self.rename_private]
        steps += [self.change_output, self.change_home]
        for _ in range(runs):
            for step in self.lots.choices(steps, k=self.lots.randint(1, 4)):
                step()
            self._marked.change()
            self._marked.parse_as_colleague()
            self.run()
        self.site.finish_jobs()
        self._check_index(self._parse("--prune"))

    def _choose_local_mode(self, files):
        self._parse("--mode", "local")
        for file in files if self.site.is_own_server else ():
            file.listed_path = self.root / file.path

    def _tag_files(self, files):
        self._parse("--tag", "local-only", pattern="**/*.*")
        for file in files:
            file.listed_path = self.root / file.path

    def add(self, is_protected=False, folder=None):
        path = self._new_path(self._a_name()) if folder is None else folder / f"file{next(self._numbers)}.txt"
        file = File(path, is_protected)
        self.log.append(f"add {file}")
        write(self.root / file.path)
        self.files.append(file)
        if is_protected:
            self._protect(self.root / file.path)
        return file

    def _protect(self, path):
        self._secrets.update(words_of(path.read_text()))

    def add_to_private(self):
        self.add(is_protected=True, folder=self.private)

    def rename_private(self):
        """The place follows its folder, because that has an unchanged file."""
        self.add_to_private()
        self._parse()
        renamed = Path(f"private{next(self._numbers)}")
        self._rename(self.private, renamed)
        self.private = renamed
        self.add_to_private()
        self._parse()

    def change_output(self):
        """Meanwhile, files change where the home directory knows them."""
        self._parse()
        for file in self.files:
            if file.listed_path == self.root / file.path or file.path.parent == self.private:
                self.edit(file)
        self.add_to_private()
        self.output = f"out{next(self._numbers)}"
        self.log.append(f"change the output folder to {self.output}")
        self.index.clear()
        self._parse()

    def change_home(self):
        self.log.append("change the home directory")
        self._patch.setenv("XDG_STATE_HOME", os.path.abspath(f"home{next(self._numbers)}"))
        for file in self.files:
            file.listed_path = None

    def edit(self, file=None):
        file = file or self.lots.choice(self.files)
        self.log.append(f"edit {file.path}")
        edit(self.root / file.path)
        file.was_edited = True

    def move(self, file=None):
        file = file or self.lots.choice(self.files)
        if file.path.parent == self.private and not file.was_seen:
            self._parse()
        keeps_name = file.keeps_name or self.lots.random() < 0.5
        target = self._new_path(file.path.stem if keeps_name else self._a_name())
        self.log.append(f"move {file.path} to {target}")
        (self.root / target).parent.mkdir(exist_ok=True)
        (self.root / file.path).rename(self.root / target)
        self._perhaps_remove_folder(file.path)
        file.path, file.was_moved = target, True

    def move_and_edit(self):
        file = self.lots.choice(self.files)
        self.move(file)
        self.edit(file)

    def delete(self):
        if len(self.files) > 2:
            file = self.files.pop(self.lots.randrange(len(self.files)))
            self.log.append(f"delete {file.path}")
            (self.root / file.path).unlink()
            self._perhaps_remove_folder(file.path)

    def rename_folder(self):
        old = self.lots.choice(self.files).path.parent
        if old != self.private:
            self._rename(old, Path(self._new_folder()))

    def _rename(self, old, new):
        self.log.append(f"rename {old} to {new}")
        (self.root / old).rename(self.root / new)
        for file in self.files:
            if file.path.parent == old:
                file.path, file.was_moved = new / file.path.name, True
                self._used_paths.add(file.path)

    def rename_root(self):
        self.root = self.root.rename(f"drive{next(self._numbers)}")
        self.log.append(f"rename the root to {self.root}")
        for file in self.files:
            file.was_moved = True

    def run(self):
        flags = ["--prune"] * (self.lots.random() < 0.7)
        kind = self.lots.choice(["whole", "whole", "killed", "killed", "without budget", "dry"])
        if kind == "killed":
            self._parse(*flags, kill_at=self.lots.randrange(MAX_WRITES))
        elif kind == "without budget":
            with self.site.budget(0):
                self._parse(*flags)
        else:
            self._parse(*flags, *["--dry-run"] * (kind == "dry"))

    def _parse(self, *flags, kill_at=None, pattern=""):
        self.log.append(f"parse {self.root} {' '.join(flags)}, kill_at={kill_at}")
        outcome = self.site.run("parse", str(self.root / pattern), "-o", self.output, "--json", *flags, kill_at=kill_at)
        self.log += [f"    # {line}" for line in outcome.output.splitlines() if not line.startswith("{")]
        is_dry_run = "--dry-run" in flags
        for file in self.files:
            file.keeps_name |= file.is_protected and file.was_moved and file.was_edited
            if outcome.status is not None and not is_dry_run:
                file.was_seen = True
                file.was_moved = file.was_edited = False
        if not is_dry_run:
            self._follow(outcome.lines)
        self._check_uploads()
        return outcome

    def _follow(self, lines):
        """This is the guide's script."""
        for line in lines:
            for path in line["removed"]:
                self.index.pop(path, None)
            for path in line["outputs"] if line["status"] in {"new", "changed"} else ():
                self.index[path] = Path(path).read_text()

    def _check_uploads(self):
        self.site.world.settle_simulator()
        sent = self.site.provider_jobs()[self._jobs_before :]
        for job in sent:
            text = "".join(page.text for page in job.result.document.pages)
            require(1, words_of(text) and self._secrets.isdisjoint(words_of(text)), f"{job.name} was uploaded")
        require(
            2, len({(job.source.sha256, Path(job.name).suffix) for job in sent}) == len(sent), "a file was bought twice"
        )

    def _check_index(self, outcome):
        named = {path for line in outcome.lines if line["status"] == "stale" for path in line["outputs"]}
        for folder in re.findall(r"results? of (.+), which is missing", outcome.output):
            named |= {f"{name}.md" for source, name in names(self.output).items() if source.is_relative_to(folder)}
        indexed = Counter(words_of(text) for path, text in self.index.items() if path not in named)
        paths = [*(self.root / file.path for file in self.files), *self._marked.files()]
        current = Counter(words_of(path.read_text()) for path in paths)
        require(3, indexed == current, f"the index lacks {current - indexed}, and has {indexed - current} too many")
        hidden = list(Path(self.output, ".parsegate/kept").rglob("*.md"))
        require(3, named or not hidden, f"{hidden} were left behind")

    def _a_name(self):
        return self.lots.choice([*SHARED_NAMES, *[f"file{next(self._numbers)}"] * 4])

    def _new_folder(self):
        self._folders.append(f"folder{next(self._numbers)}")
        return self._folders[-1]

    def _new_path(self, name):
        path = Path(self.lots.choice(self._folders), name + self.lots.choice([".txt", ".txt", ".md"]))
        if path in self._used_paths:
            path = Path(self._new_folder(), path.name)
        self._used_paths.add(path)
        return path

    def _perhaps_remove_folder(self, path):
        folder = self.root / path.parent
        if path.parent != self.private and not os.listdir(folder) and self.lots.random() < 0.7:
            folder.rmdir()


def run_reorganizations(site, seed, runs):
    """Raise `Broken`, with the steps so far as a note, if an invariant does not hold."""
    with TemporaryDirectory(prefix="parsegate-drive-") as folder, chdir(folder), pytest.MonkeyPatch.context() as patch:
        start_spending(site)
        History(site, is_own_server=seed % 2 == 1)
        drive = Drive(site, seed, patch)
        try:
            drive.act(runs)
        except Exception as error:
            error.add_note("\n".join([f"Seed {seed}, {runs} runs:", *drive.log]))
            raise
