"""Draws reorganizations of marked folders, for the drives of `reorganizations.py`."""

import os
import random
import shutil
from itertools import count
from pathlib import Path

import pytest

from tests.integration.folders.drives import edit, write

MAX_FOLDERS = 3
"""Each makes every later run longer."""


class MarkedFolders:
    """The subfolders of a drive's folder ``shared``. Each has a mark, and `protect` is called with each new text."""

    def __init__(self, drive, seed, protect):
        self._drive = drive
        self._protect = protect
        self._lots = random.Random(f"marked {seed}")
        self._numbers = count()
        self._backup = Path("backup")

    @property
    def top(self):
        return self._drive.root / "shared"

    def files(self):
        return sorted(self.top.rglob("*.txt"))

    def begin(self):
        self._make(self.top / "hr")
        shutil.copytree(self.top / "hr", self._backup)

    def change(self):
        """Reorganize one folder, and then change its files, so that only the mark still tells what they are."""
        folders = sorted(self.top.iterdir())
        if len(folders) > MAX_FOLDERS:
            shutil.rmtree(folders.pop(self._lots.randrange(len(folders))))
        folder = self._lots.choice(folders)
        step = self._lots.choice([self._rename, self._copy, self._restore, self._restore_in_place, self._make_again])
        self._drive.log.append(f"{step.__name__.lstrip('_')} the marked {folder}")
        changed = step(folder)
        for path in sorted(changed.rglob("*.txt")):
            edit(path)
            self._protect(path)
        self._add_file(changed)

    def parse_as_colleague(self):
        """Run with a fresh home directory and output folder."""
        name = f"colleague{next(self._numbers)}"
        self._drive.log.append(f"{name} parses {self.top}")
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("XDG_STATE_HOME", os.path.abspath(f"{name}/home"))
            outcome = self._drive.site.run("parse", str(self.top), "-o", f"{name}/out", "--upload-local")
        assert outcome.status == 0, outcome.output

    def _rename(self, folder):
        return folder.rename(self._new_path())

    def _copy(self, folder):
        return shutil.copytree(folder, self._new_path())

    def _restore(self, _):
        return shutil.copytree(self._backup, self._new_path())

    def _restore_in_place(self, folder):
        shutil.rmtree(folder)
        return shutil.copytree(self._backup, folder)

    def _make_again(self, folder):
        archive = self._rename(folder)
        self._make(folder)
        return archive

    def _make(self, folder):
        self._add_file(folder)
        outcome = self._drive.site.run("local", "add", str(folder))
        assert outcome.status == 0, outcome.output

    def _add_file(self, folder):
        path = folder / self._lots.choice([".", "2026"]) / f"marked{next(self._numbers)}.txt"
        write(path)
        self._protect(path)

    def _new_path(self):
        return self.top / f"people{next(self._numbers)}"
