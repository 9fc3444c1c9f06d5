"""Prose in frames is no table of one column."""

import textwrap

from tests.support.samples.drawn_pages import lines, pdf
from tests.support.samples.local_parsing import one_page

LEFT = "Tools are lent for a week at a time, and must come back as clean as they were when they left the shed."
RIGHT = "Seeds may be taken from the drawer by the door, as long as a few of next year's are put back there."


def test_sentences_that_stand_side_by_side_in_frames_stay_whole():
    drawing = b""
    for top in range(80, 380, 50):
        drawing += b"60 %d 480 50 re S " % (750 - top)
        drawing += lines(66, top + 14, textwrap.wrap(LEFT, 40), size=11, pitch=13)
        drawing += lines(304, top + 18, textwrap.wrap(RIGHT, 40), size=11, pitch=13)
    markdown = one_page(pdf(drawing), "a.pdf").markdown
    assert (markdown.count(LEFT), markdown.count(RIGHT)) == (6, 6)
    assert "|" not in markdown
