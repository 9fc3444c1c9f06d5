"""The stored shapes of known characters."""

import pytest

from parsegate_local.pdf.ink.shapes import LATIN, LIGATURES, shapes_of
from tests.support.samples.known_shapes import draw_shapes


@pytest.mark.parametrize("text", ["a", "7", '"', "€", "ffi", "Ω", "✓"])
def test_stored_shapes_match_the_fonts_that_they_were_drawn_from(text) -> None:
    distances = [stored.distance(drawn) for stored, drawn in zip(shapes_of(text), draw_shapes(text), strict=True)]
    assert max(distances) < 0.1


def test_every_character_that_is_compared_has_stored_shapes() -> None:
    assert [text for text in (*LATIN, *LIGATURES) if not shapes_of(text)] == []
