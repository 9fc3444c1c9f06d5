"""The generated reference is up to date, and the docs site builds without broken links."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from domain import errors
from domain.errors import ParsegateError
from domain.wire.events import EventType
from tests.support.docs.error_reference import ADVICE_BY_CLASS, DESCRIPTIONS, WEBHOOKS
from tests.support.docs.message_reference import EVENTS
from tests.support.docs.reasons import reasons
from tests.support.docs.reference import FOLDER, pages
from tests.support.docs.reference_tables import NOTE
from tests.support.system.servers import ROOT


def test_generated_reference_is_up_to_date() -> None:
    written = pages()
    assert [name for name, text in written.items() if (FOLDER / name).read_text() != text] == [], (
        "run scripts/reference"
    )
    generated = {path for path in FOLDER.glob("*.md") if path.read_text().startswith(NOTE)}
    assert generated <= {FOLDER / name for name in written}, "delete the pages that are no longer generated"
    assert set(EVENTS) == set(EventType)
    roots = {kind.__name__ for kind in ParsegateError.__subclasses__() if kind.__module__ == "domain.errors"}
    assert roots <= set(ADVICE_BY_CLASS) <= set(vars(errors))


def test_every_reason_of_a_rejected_webhook_is_explained() -> None:
    kept = re.findall(
        r'record_rejected_event\(.+, "(\w+)"\)', "".join(map(Path.read_text, (ROOT / "actors").rglob("*.py")))
    )
    faults = re.findall(r'"(signature_\w+)"', (ROOT / "domain" / "wire" / "signatures.py").read_text())
    assert len({*kept, *faults}) > 8
    assert {*kept, *faults} <= set(WEBHOOKS)


def test_every_reason_code_has_a_description() -> None:
    assert [name for name, one in reasons().items() if not one.words and name not in DESCRIPTIONS] == []


@pytest.mark.slow
def test_the_site_is_built_and_every_link_leads_somewhere(tmp_path: Path) -> None:
    build = [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", str(tmp_path)]
    done = subprocess.run(build, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert (tmp_path / "index.html").exists()
