"""The ways in which a page's result can fail verification."""

from enum import Enum
from typing import Final


class Doubt(Enum):
    """Why a result may differ from what a reader sees. Each value completes "Page 3 may be wrong: ..."."""

    OCR_LAYER = "its text comes from an earlier OCR, and was not compared with the picture"
    WRONG_CHARACTERS = "some characters do not match their printed shapes"
    UNCLEAR_TEXT = "some text is faint, cut off, crossed, overprinted or mixed with drawn signs"
    TURNED_TEXT = "it has sideways or right-to-left text"
    VERTICAL_TEXT = "it has vertical lines of text, which were not read in their order"
    READING_ORDER = "it has text side by side, in an uncertain order"
    NUMBERS_LEFT_OUT = "a column of numbers beside its text was taken for line numbers, and left out"
    NUMBERS_IN_TEXT = "its text includes numbers that may only count its lines"
    SPACING = "it has a gap that may or may not be a space between words"
    LINE_END = "a word or web address at the end of a line could be joined in two ways"
    STRUCK_CODE = "its listing has struck-out code, which Markdown can only put between ~~ and ~~"
    ANNOTATION = "it has a comment or a redaction mark that could not be drawn"
    TABLE = "it has a table whose cells could not be verified"


LINE_NUMBER_DOUBTS: Final = frozenset({Doubt.NUMBERS_LEFT_OUT, Doubt.NUMBERS_IN_TEXT})
"""These say what an arrangement did with a page's numbers, however its words were read."""
