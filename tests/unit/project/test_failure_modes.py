"""Every test that the docs name exists."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
PAGE = ROOT / "docs" / "contributors" / "failure-modes.md"
PAGES = [PAGE, ROOT / "docs" / "security.md", ROOT / "docs" / "phase3" / "TODOTVDb001_phase3_notes.md"]
_NAMED = re.compile(r"`(test_\w+\.py)(?:::(test_\w+))?`")


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_every_test_that_a_page_names_is_there(page: Path) -> None:
    named = _NAMED.findall(page.read_text())
    files: dict[str, str] = {}
    for path in (ROOT / "tests").rglob("test_*.py"):
        files[path.name] = files.get(path.name, "") + path.read_text()
    missing = [f"{file}::{test}" for file, test in named if f"def {test}(" not in files.get(file, "") and test]
    missing += [file for file, _ in named if file not in files]
    assert not missing
    assert len(named) > 12
