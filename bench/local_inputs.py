"""The documents that the local parser's benchmarks read."""

import random
from typing import Final

from tests.support.samples.documents import new_pdf

_WORDS: Final = """
    the of and to in a is that for with as by on this be are from or an at which shall any not all its each other
    agreement supplier customer service period payment invoice notice party delivery report quarter revenue growth
    market product contract schedule amount interest account business material information requirement performance
    written reasonable annual financial following applicable additional long-term third-party well-known provide
    include require receive increase continue remain deliver review within under before after during between
""".split()  # noqa: SIM905 - shorter than a list
_PARAGRAPHS_PER_PAGE: Final = 6


def prose_pdf(pages: int, seed: int = 0) -> bytes:
    """Return a report whose pages have a running header, a heading, about 450 words and a page number."""
    choices = random.Random(seed)
    pdf = new_pdf()
    pdf.set_auto_page_break(False)
    for number in range(1, pages + 1):
        pdf.add_page()
        pdf.set_font("Helvetica", size=8)
        pdf.cell(h=10, text=f"Annual report {seed}", new_x="LMARGIN", new_y="NEXT")
        pdf.set_font("Helvetica", "B", 15)
        pdf.cell(h=14, text=f"{number}. {_sentence(choices, 4)[:-1]}", new_x="LMARGIN", new_y="NEXT")
        pdf.set_font("Times", size=11)
        for _ in range(_PARAGRAPHS_PER_PAGE):
            text = " ".join(_sentence(choices, choices.randint(10, 20)) for _ in range(5))
            pdf.multi_cell(0, 5.2, text, align="L", new_x="LMARGIN", new_y="NEXT")
            pdf.ln(4)
        pdf.set_y(-18)
        pdf.cell(0, text=str(number), align="C")
    return bytes(pdf.output())


def _sentence(choices: random.Random, words: int) -> str:
    return " ".join(choices.choices(_WORDS, k=words)).capitalize() + "."
