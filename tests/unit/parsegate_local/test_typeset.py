"""A small sample of `scripts/bench typeset`: pages that Chromium set are either exact or paid for."""

import pytest

from bench.typeset.check import route
from bench.typeset.compare import compare
from bench.typeset.languages import LANGUAGES
from bench.typeset.lined_pages import compose_lined
from bench.typeset.pages import Paragraph, compose


def test_kept_pages_equal_their_source(tmp_path):
    outcomes = list(route(compose(48, seed=1, fonts="tests", programs=["chromium"]), tmp_path))
    assert [difference for outcome in outcomes for difference in outcome.differences] == []
    kept = {outcome.page.language.name for outcome in outcomes if outcome.comparison}
    assert kept == {language.name for language in LANGUAGES}


def test_cells_listings_and_addresses_keep_their_lines(tmp_path):
    outcomes = list(route(compose_lined(16, seed=1, fonts="tests", programs=["chromium"]), tmp_path))
    assert [difference for outcome in outcomes for difference in outcome.differences] == []
    assert sum(outcome.comparison is not None for outcome in outcomes) >= 12


@pytest.mark.parametrize("damage", [lambda text: text.replace(" ", "", 1), lambda text: text.replace(".", "", 1)])
def test_the_comparison_finds_one_lost_space_or_sign(damage):
    page = next(page for page in compose(48, seed=1, fonts="tests") if page.is_plain_prose)
    markdown = "\n\n".join(block.text for block in page.blocks if isinstance(block, Paragraph))
    assert compare(page, markdown).differences == []
    assert len(compare(page, damage(markdown)).differences) == 1
