"""Changes a drive of text files as its users would, and reads the results as an index would."""

import os
from pathlib import Path
from uuid import uuid4


def write(*paths):
    """Write files whose text no other has."""
    for path in map(Path, paths):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"This is text{uuid4().hex}.\n")


def edit(path):
    with open(path, "a") as file:
        file.write(f"\nThis is text{uuid4().hex}.\n")


def move(source, target):
    """Move a file or a folder, and remove the folders that this leaves empty."""
    os.renames(source, target)


def files(folder="out"):
    paths = (path for path in Path(folder).rglob("*") if path.is_file() and ".parsegate" not in path.parts)
    return sorted(str(path.relative_to(folder)) for path in paths)


def statuses(outcome):
    return {line["source"]: line["status"] for line in outcome.lines}
