"""Compose pages at random: their text, and how it is to be set."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import Final, Literal

from bench.typeset.languages import LANGUAGES, TEX_FONTS, TEX_PATTERNS, FontSet, Language

PROGRAMS: Final = ("chromium", "libreoffice", "pdftex")
BULLET: Final = "•"
MAY_WRAP: Final = "\u200b"
"""Marks a place inside an address where a line may end. It is not printed."""
_SENTENCES_PER_PAGE: Final = 13
"""So many fit on a page in every style. None is used twice, which would show the parser how its words are spelled."""

Emphasis = Literal["", "bold", "italic"]


@dataclass(frozen=True)
class Span:
    """Text in one style."""

    text: str
    emphasis: Emphasis = ""


@dataclass(frozen=True)
class Paragraph:
    """A paragraph, or with a `marker` a list item or clause. `level` is that of a heading, from 1.

    A newline in its text ends a line.
    """

    spans: tuple[Span, ...]
    marker: str = ""
    level: int = 0

    @property
    def text(self) -> str:
        return "".join(span.text for span in self.spans).replace(MAY_WRAP, "")


@dataclass(frozen=True)
class Grid:
    """A table with a rule around each cell. A newline ends a line of a cell.

    Args:
        column_width_mm: by default, the program chooses it.
    """

    rows: tuple[tuple[str, ...], ...]
    column_width_mm: int | None = None


@dataclass(frozen=True)
class Listing:
    """Source code, in a monospaced font."""

    text: str


Block = Paragraph | Grid | Listing


@dataclass(frozen=True)
class Design:
    """How a page is set.

    Args:
        leading: the distance between baselines, in ems.
        is_indented: paragraphs begin with an indent, and have no space between them.
        keeps_words: Korean lines break only at spaces.
    """

    font: str
    size_pt: float
    leading: float
    weight: int
    is_slanted: bool
    is_justified: bool
    is_hyphenated: bool
    is_indented: bool
    keeps_words: bool
    columns: int
    margin_mm: int

    def heading_size_pt(self, level: int) -> float:
        return round(self.size_pt * {1: 1.7, 2: 1.3}[level], 1)


@dataclass(frozen=True)
class Page:
    """One page to be typeset. It `is_lined` if it comes from `lined_pages`."""

    language: Language
    program: str
    design: Design
    blocks: tuple[Block, ...]
    is_lined: bool = False

    @property
    def is_plain_prose(self) -> bool:
        """Whether it has only paragraphs and headings."""
        return not self.is_lined and all(isinstance(block, Paragraph) and not block.marker for block in self.blocks)


def compose(count: int, seed: int, fonts: FontSet, programs: Sequence[str] = PROGRAMS) -> list[Page]:
    """Return pages in each language in turn. A larger count begins with the pages of a smaller one."""
    # English has three turns, because most documents are in English.
    turns = (*LANGUAGES, LANGUAGES[0], LANGUAGES[0])
    return [
        compose_page(Random(f"{seed}/{index}"), turns[index % len(turns)], fonts, programs) for index in range(count)
    ]


def compose_page(random: Random, language: Language, fonts: FontSet, programs: Sequence[str]) -> Page:
    """Return one page, with its program, design and text chosen at random."""
    program = random.choice([name for name in programs if name != "pdftex" or language.code in TEX_PATTERNS])
    design = Design(
        font=random.choice(TEX_FONTS[fonts] if program == "pdftex" else language.fonts[fonts]),
        size_pt=random.choice((8, 9, 10, 10.5, 11, 12, 13)),
        leading=random.choice((1.3, 1.5, 1.8) if language.is_east_asian else (1.15, 1.25, 1.4, 1.6)),
        weight=random.choices((300, 400, 700), (2, 7, 1))[0],
        is_slanted=random.random() < 0.12,
        is_justified=random.random() < 0.5,
        is_hyphenated=random.random() < 0.35 and not language.is_east_asian,
        is_indented=random.random() < 0.35,
        keeps_words=random.random() < 0.5,
        columns=random.choices((1, 2, 3), (14, 5, 1))[0],
        margin_mm=random.randint(18, 32),
    )
    return Page(language, program, design, _Writer(random, language).blocks(has_room_for_table=design.columns == 1))


class _Writer:
    """Draws the text of one page."""

    def __init__(self, random: Random, language: Language) -> None:
        self._random = random
        self._language = language
        lines = random.sample(language.lines, len(language.lines))
        self._headings = [line.removeprefix("# ") for line in lines if line.startswith("# ")]
        self._sentences = [line for line in lines if not line.startswith("# ")][:_SENTENCES_PER_PAGE]
        self._space_beside_latin = random.choice(("", "", " "))

    def blocks(self, *, has_room_for_table: bool) -> tuple[Paragraph | Grid, ...]:
        blocks: list[Paragraph | Grid] = []
        if self._random.random() < 0.5:
            blocks.append(self._heading(1))
        blocks.append(self._paragraph(self._random.randint(2, 4)))
        extra = self._random.choices(("none", "list", "table"), (5, 4, has_room_for_table))[0]
        if extra == "list":
            blocks += [self._paragraph(self._random.randint(1, 2), marker) for marker in self._markers()]
        elif extra == "table":
            blocks.append(Grid(tuple(self._row() for _ in range(3))))
        while self._sentences:
            if self._headings and self._random.random() < 0.25:
                blocks.append(self._heading(2))
            blocks.append(self._paragraph(self._random.randint(2, 5)))
        return tuple(blocks)

    def _heading(self, level: int) -> Paragraph:
        return Paragraph((Span(self._headings.pop()),), level=level)

    def _markers(self) -> list[str]:
        first = self._random.randint(1, 17)
        choices = (
            [BULLET] * 3,
            [f"{first + index}." for index in range(3)],
            [f"{number}." for number in (first, first + 2, first + 11)],
            [f"{first}.{index}" for index in (1, 2, 3)],
            ["(a)", "(b)", "(c)"],
        )
        return self._random.choice(choices)

    def _row(self) -> tuple[str, ...]:
        label = self._random.choice([line for line in self._language.lines if line.startswith("# ")])
        return label.removeprefix("# "), self._filled("{amount}"), self._filled("{negative}"), self._filled("{decimal}")

    def _paragraph(self, length: int, marker: str = "") -> Paragraph:
        separator = "" if self._language.code in {"zh", "ja"} else " "
        sentences = [self._filled(self._sentences.pop()) for _ in range(min(length, len(self._sentences)))]
        spans = []
        for sentence in sentences:
            emphasis: Emphasis = self._random.choices(("", "bold", "italic"), (18, 1, 1))[0]
            spans += (Span(separator), Span(sentence, emphasis))
        return Paragraph(tuple(span for span in spans[1:] if span.text), marker)

    def _filled(self, sentence: str) -> str:
        random = self._random
        is_english_style = self._language.code == "en" or self._language.is_east_asian
        point, comma = ".," if is_english_style else ",."
        numbers = {
            "count": random.randint(2, 90),
            "decimal": f"{random.randint(0, 19)}{point}{random.randint(1, 99)}",
            "negative": f"-{random.randint(1, 25)}",
            "amount": f"{random.randint(1, 99)}{comma}{random.randint(100, 999)}",
        }
        sentence = re.sub("(?<=[、，])~", "", sentence)
        return sentence.format_map(numbers).replace("~", self._space_beside_latin)
