"""Tell which writing system a character belongs to, where that changes how words and lines are joined."""

import re
import unicodedata
from collections.abc import Sequence
from typing import Final

KANA: Final = "\u3041-\u30ff\uff66-\uff9f"
HAN: Final = "\u2e80-\u2fdf\u3005-\u3007\u3400-\u9fff\uf900-\ufaff\U00020000-\U000323af"
HANGUL: Final = "\u3131-\u318e\uac00-\ud7a3"
RIGHT_TO_LEFT: Final = "\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc"
_THAI: Final = "\u0e00-\u0e7f"
_WIDE_SIGNS: Final = "\u3001-\u303f\uff01-\uff65"
UNSPACED: Final = HAN + KANA + _THAI + _WIDE_SIGNS
"""The characters of the scripts that have no spaces between words. Like the ranges above, it is for use in a regex."""

_UNSPACED: Final = re.compile(f"[{UNSPACED}]")
_HANGUL: Final = re.compile(f"[{HANGUL}]")
_EAST_ASIAN: Final = re.compile(f"[{UNSPACED}{HANGUL}]")
_KANA: Final = re.compile(f"[{KANA}]")
_RADICAL: Final = re.compile("[\u2e80-\u2fdf]")
_KANGXI_RADICALS: Final = "".join(map(chr, range(0x2F00, 0x2FD6)))
# Unicode normalization leaves out the supplement, so its radicals that are also words are listed.
_IDEOGRAPHS: Final = str.maketrans(
    _KANGXI_RADICALS + "⺎⺒⺓⺟⺠⺽⻁⻄⻅⻆⻉⻋⻑⻓⻔⻘⻙⻚⻛⻜⻝⻢⻣⻤⻥⻦⻧⻨⻩⻪⻫⻬⻭⻮⻯⻰⻱⻲⻳",
    unicodedata.normalize("NFKC", _KANGXI_RADICALS)
    + "兀巳幺母民臼虎西见角贝车長长门青韦页风飞食马骨鬼鱼鸟卤麦黄黾斉齐歯齿竜龙龜亀龟",
)
_JAPANESE_IDEOGRAPHS: Final = _IDEOGRAPHS | str.maketrans("⼾⿊", "戸黒")
_SIMPLIFIED_IDEOGRAPHS: Final = _IDEOGRAPHS | str.maketrans("⼾", "户")


def is_unspaced(*characters: str) -> bool:
    """Whether each is of a script that has no spaces between words, like Chinese and Japanese."""
    return all(map(_UNSPACED.match, characters))


def is_hangul(character: str) -> bool:
    """Whether it is a Korean letter. Korean has spaces, but a line may also end inside a word."""
    return _HANGUL.match(character) is not None


def is_east_asian(character: str) -> bool:
    """Whether it is of a script in which a line may end after any letter."""
    return _EAST_ASIAN.match(character) is not None


def without_radicals(texts: Sequence[str]) -> Sequence[str]:
    """Replace each radical in the texts of a page with the ideograph that looks the same.

    A font has one glyph for both, and many programs name the radical, which no search finds.
    """
    page = "".join(texts)
    if not _RADICAL.search(page):
        return texts
    if _KANA.search(page):
        table = _JAPANESE_IDEOGRAPHS
    elif len(page.encode("gb2312", "ignore")) > len(page.encode("big5", "ignore")):
        table = _SIMPLIFIED_IDEOGRAPHS
    else:
        table = _IDEOGRAPHS
    return [text.translate(table) for text in texts]
