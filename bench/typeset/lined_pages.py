"""Compose pages whose line ends carry meaning: ruled cells with several lines, listings, addresses and references."""

from collections.abc import Sequence
from dataclasses import replace
from random import Random
from typing import Final

from bench.typeset.languages import LANGUAGES, FontSet
from bench.typeset.pages import BULLET, MAY_WRAP, PROGRAMS, Block, Grid, Listing, Page, Paragraph, Span, compose_page

_RISKS: Final = ("Fire", "Storm", "Flood", "Theft", "Frost", "Broken glass", "Lost keys", "Falling trees")
_PLANTS: Final = ("apples", "pears", "sweet peas", "runner beans", "leeks", "red currants")
_TERMS: Final = (
    "The club repairs the fences and the paths at its own cost, unless a member has damaged them on purpose.",
    "Either side may end the lease by writing to the Secretary of the Garden Committee before the first of March.",
    "A deposit of 250 is held for 12 months, and is paid back within 30 days of the return of all keys.",
)
_LISTINGS: Final = (
    "for plot in plots:\n    if plot.is_dry:\n        if plot.is_covered:\n            continue\n        yield plot\n"
    "    elif plot.is_let:\n        break\n\nreturn None",
    "while tank.level:\n    if rain:\n        break\n    for bed in beds:\n        await bed.water\nraise Empty",
    "SELECT name, plot\nFROM members\nWHERE paid\n  AND plot IN\n    (SELECT number\n     FROM plots)\nORDER BY name",
    "garden:\n  name: North field\n  plots:\n    - number: 4\n      crop: beans\n    - number: 7\n      crop: leeks",
    "cd garden\ngit pull origin main\nmake clean\nmake install\nsudo reboot",
    "int total(int count) {\n    if (count) {\n        return count;\n    }\n\n    return 0;\n}",
)
_POSTAL_LINES: Final = ("Northfield Garden Club", "27 Orchard Road", "Westby, OH 44017")
_CONTACTS: Final = (
    "https://www.northfield.example.org",
    "www.northfield.example/plots/",
    "secretary@northfield.example.org",
    "ann.lee@example.com",
    "Phone 555 0142",
)
_DOIS: Final = ("10.5555/S0140-6736(20)30183-5", "10.5555/j.soil.2021.04.017", "10.5555/GARDEN/4471902", "10.5555/8812")


def compose_lined(count: int, seed: int, fonts: FontSet, programs: Sequence[str] = PROGRAMS) -> list[Page]:
    """Return English pages of each kind in turn. A larger count begins with the pages of a smaller one."""
    kinds = (_table, _listing, _address, _references)
    pages = []
    for index in range(count):
        random = Random(f"{seed}/lined/{index}")
        page = compose_page(random, LANGUAGES[0], fonts, programs)
        # So little prose leaves a listing most of its page.
        introduction = _paragraph(random.choice(_TERMS))
        blocks = (introduction, *kinds[index % len(kinds)](random))
        pages.append(replace(page, design=replace(page.design, columns=1), blocks=blocks, is_lined=True))
    return pages


def _paragraph(text: str) -> Paragraph:
    return Paragraph((Span(text),))


def _table(random: Random) -> list[Block]:
    risks = [f"{BULLET} {risk}" for risk in random.sample(_RISKS, 4)]
    cells = [
        ["Covered", *risks[:2], "Not covered", *risks[2:]],
        [str(random.randint(1, 10**digits)) for digits in (2, 3, 4)],
        random.sample(_PLANTS, 3),
        list(_POSTAL_LINES),
        *([term] for term in random.sample(_TERMS, 2)),
    ]
    rows = [(f"Part {number}", "\n".join(cell)) for number, cell in enumerate(random.sample(cells, 4), 1)]
    return [Grid((("Subject", "Terms"), *rows), column_width_mm=random.randint(58, 66))]


def _listing(random: Random) -> list[Block]:
    return [Listing("\n\n".join(random.sample(_LISTINGS, random.randint(1, 2))))]


def _address(random: Random) -> list[Block]:
    return [_paragraph("\n".join([*_POSTAL_LINES, *random.sample(_CONTACTS, 3)]))]


def _references(random: Random) -> list[Block]:
    references: list[Block] = []
    for doi in _DOIS:
        title = " ".join(random.choice(_TERMS).split()[: random.randint(6, 16)]).rstrip(",.")
        address = random.choice(("doi:", "https://doi.org/")) + doi.replace("/", f"/{MAY_WRAP}")
        references.append(_paragraph(f"Lee, A. (2021). {title}. {address}"))
    return references
