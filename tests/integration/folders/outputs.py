"""Reads an output folder as its user would: which document and which parser each file shows."""

import re
import sqlite3
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import unquote

SUFFIXES = {"markdown": ".md", "json": ".json"}
EDIT = b"\nCorrected by the user."
PAGES = 2


@dataclass(frozen=True)
class Output:
    """A result in one format. `stamp` is None if no page is the provider's."""

    content: bytes
    document: str
    stamp: str | None
    is_all_paid: bool
    has_images: bool

    @property
    def is_edited(self):
        return self.content.endswith(EDIT)


def read_outputs(folder):
    """Return the visible results by path."""
    paths = (path for path in sorted(Path(folder).rglob("*")) if ".parsegate" not in path.parts)
    return {path: _read(path) for path in paths if path.suffix in SUFFIXES.values() and "_files" not in str(path)}


def _read(path):
    content = path.read_bytes()
    text = content.decode()
    [document] = set(re.findall(r"of the (doc\w+)", text))
    stamps = re.findall(r"Parsed on \w+ with \w+ as \w+", text)
    per_page = 2 if path.suffix == ".json" else 1
    images = list(path.with_name(f"{path.stem}_files").glob("*"))
    has_images = "with images" not in text or len(images) == PAGES
    if path.suffix == ".md":
        has_images &= all((path.parent / unquote(link)).exists() for link in re.findall(r"!\[.*?\]\((.+?)\)", text))
    return Output(content, document, next(iter(stamps), None), len(stamps) == PAGES * per_page, has_images)


def recorded(folder, query):
    """Query the folder's record. Only it says which name an input has."""
    path = Path(folder, ".parsegate/manifest.db")
    if not path.exists():
        return []
    with closing(sqlite3.connect(path)) as database:
        return database.execute(query).fetchall()


def names(folder):
    """Return the path of each input's outputs, without a suffix."""
    rows = recorded(folder, "SELECT source, name FROM entries")
    return {Path(source.decode()): Path(folder, name) for source, name in rows}
