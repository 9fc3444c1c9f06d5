"""Tell the language of a text from its most common words, and rank the languages that are worth trying."""

import re
from collections.abc import Collection
from typing import Final

from parsegate_local.pdf.writing_systems import RIGHT_TO_LEFT

_COMMON_WORDS: Final = {
    "eng": "the and of to is that with for are this from be by will you not have has at it or your",
    "deu": "der die und das ist nicht mit von den dem ein eine einen sie wird werden sich auf zu bei im wir des bitte",
    "fra": "le les des et est une dans pour du au aux qui pas sur vous nous sont avec ce cette la de un par",
    "spa": "el los las del por una con para que es se su al como pero sus este esta la de en un",
    "por": "os uma com para que do da dos das em ao pelo pela seu sua foi mais um de se por",
    "ita": "il di che per della delle dei gli non sono una con nel alla anche questo del la le un al",
    "nld": "het een van en dat niet zijn voor met op wordt worden aan bij ook naar de is te",
    "pol": "nie jest na do przez oraz dla od po jak ze czy tego przy tym lub",
    "ces": "se na je pro jsou nebo jako ale od po ve ze byl bude podle jeho",
    "swe": "och att det som av inte med den har ett till om kan ska eller en",
    "dan": "og at det som af ikke med den har et til om kan skal eller er en blev",
    "nor": "og at det som av ikke med den har et til om kan skal eller er en ble",
    "fin": "ja ei oli ovat tai kun mutta joka jos sen ole kanssa mukaan on",
    "tur": "ve bir bu ile olarak daha olan gibi kadar sonra veya ancak",
    "ron": "cu pentru este din care sau sunt nu pe prin fost mai de la",
    "hun": "az hogy nem egy meg vagy csak volt kell ezt mint szerint",
    "ind": "yang dan dengan untuk dari ini itu tidak pada akan dalam adalah",
}
"""Languages in the Latin script, by Tesseract's names. The words have no accents, so they are read right as English."""
_WORD_SETS: Final = {name: frozenset(words.split()) for name, words in _COMMON_WORDS.items()}
_MIN_DISTINCT_WORDS: Final = 3
_MIN_COMMON_SHARE: Final = 0.1
"""In prose a fifth to a third of the words are on the list. Nonsense hits a few by chance."""
_MOST_USED: Final = "eng chi_sim rus jpn ara kor hin chi_tra tha ell heb ukr vie deu fra spa por"
"""Other scripts come first, because the common words already tell the Latin ones in prose."""
_MAX_CANDIDATES: Final = 16
"""Each takes about a third of a second to try, and Debian has data for over a hundred."""
_RIGHT_TO_LEFT: Final = re.compile(f"[{RIGHT_TO_LEFT}]")


def guess_language(text: str) -> str | None:
    """Return Tesseract's name of the language, if the text is prose in one of the listed ones."""
    words = re.findall(r"[^\W\d_]+", text.lower())
    found = {name: [word for word in words if word in common] for name, common in _WORD_SETS.items()}
    best = max(found, key=lambda name: len(found[name]))
    is_plain = len(set(found[best])) >= _MIN_DISTINCT_WORDS and len(found[best]) >= _MIN_COMMON_SHARE * len(words)
    return best if is_plain else None


def candidates(installed: Collection[str]) -> list[str]:
    """Return the languages to try on a page, the likeliest first. Data for vertical text is no language."""
    ranked = dict.fromkeys([*_MOST_USED.split(), *sorted(installed, key=lambda name: name.endswith("_vert"))])
    return [name for name in ranked if name in installed][:_MAX_CANDIDATES]


def is_right_to_left(text: str) -> bool:
    """Whether most of the letters are of a script that runs from right to left."""
    return 2 * len(_RIGHT_TO_LEFT.findall(text)) > sum(map(str.isalpha, text))
