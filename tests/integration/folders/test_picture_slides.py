"""A slide that is only a picture gets a warning, and does not fail a run."""

import io
from pathlib import Path
from uuid import uuid4

import pptx
import pytest
from PIL import Image

from domain.job.documents import ParsedDocument, ParsedPage
from domain.job.local_version import LOCAL_VERSION
from models.tables import Job
from parsegate.cli.parse.record.manifest import open_manifest
from parsegate_local.pool import ParserPool
from tests.integration.folders.history import start_spending

PARSE = ("parse", "in", "-o", "out", "--json")
LOCAL = ("--mode", "local")

pytestmark = pytest.mark.usefixtures("history")


def write_deck(slides):
    """Write a slide of text for each "t", and one with only a small picture for each "p"."""
    picture = io.BytesIO()
    Image.new("RGB", (8, 8)).save(picture, "PNG")
    deck = pptx.Presentation()
    for kind in slides:
        if kind == "t":
            deck.slides.add_slide(deck.slide_layouts[5]).shapes.title.text = f"Plan {uuid4().hex}"
        else:
            deck.slides.add_slide(deck.slide_layouts[6]).shapes.add_picture(picture, 0, 0)
    Path("in").mkdir(exist_ok=True)
    deck.save("in/deck.pptx")


def assert_only_warned(outcome, slides):
    [line] = outcome.lines
    [warning] = line["warnings"]
    assert (outcome.status, line["missing_pages"], outcome.cost) == (0, [], 0)
    assert f"{slides}," in warning
    assert warning in outcome.output.replace(outcome.stdout, "")
    assert "retry" not in outcome.output


def test_every_run_names_the_slides_and_exits_with_0(site):
    write_deck("tptp")
    for flags in ((), (), ("--retry-failed",)):
        assert_only_warned(site.run(*PARSE, *LOCAL, *flags), "slides 2, 4")
    assert len(site.jobs()) == 1


@pytest.mark.parametrize("has_job", [True, False], ids=["same server", "job deleted"])
def test_a_result_that_has_the_slide_as_a_failed_page_is_treated_alike(site, has_job):
    write_deck("tp")
    as_in_0_15 = ParsedDocument((ParsedPage(1, "Plan", "Plan"), ParsedPage(2, success=False, error="Only images.")))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ParserPool, "parse", lambda *_, **__: as_in_0_15)
        patch.setattr("models.storage.completeness.is_word_or_slides", lambda _: False)
        assert site.run(*PARSE, *LOCAL).status == 1
    Job.update(local_version=15).where(Job.local_version == LOCAL_VERSION).execute()
    with open_manifest(Path("out"), print) as manifest:
        entry = manifest.by_name("deck")
        entry.local_version = 15
        manifest.save(entry)
    if not has_job:
        site.delete(site.jobs())

    for _ in range(2):
        assert_only_warned(site.run(*PARSE, *LOCAL), "slide 2")


def test_a_deck_without_any_text_still_fails(site):
    write_deck("pp")
    outcome = site.run(*PARSE, *LOCAL)
    [line] = outcome.lines
    assert (outcome.status, line["status"]) == (1, "failed")
    assert "NO_DATA_FOUND_IN_FILE" in line["message"]
    assert "OCR" in line["message"]


def test_routing_still_pays_for_slides_that_have_only_a_logo(site):
    start_spending(site)
    write_deck("tpp")
    outcome = site.run(*PARSE, "--routing", "auto")
    assert (outcome.status, outcome.lines[0]["provenance"]) == (0, "real")
