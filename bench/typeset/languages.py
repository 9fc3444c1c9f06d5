"""The languages of the typeset check, with their texts and fonts.

Each file in ``texts/`` has one sentence or heading (``# ``) on a line. ``{decimal}`` and the like stand for numbers.
``~`` stands between a Chinese or Japanese character and a Latin one, where some writers put a space.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Literal

FontSet = Literal["development", "held-out", "tests"]
"""Work on the parser with the first set, and measure with the second. The third needs only two small packages."""


@dataclass(frozen=True)
class Language:
    """A language, and the font families that have its letters."""

    name: str
    locale: str
    fonts: Mapping[FontSet, tuple[str, ...]]
    is_east_asian: bool = False

    @property
    def code(self) -> str:
        return self.locale.partition("-")[0]

    @property
    def lines(self) -> list[str]:
        """Its headings and sentences."""
        return (Path(__file__).parent / "texts" / f"{self.code}.txt").read_text(encoding="utf-8").splitlines()


_EUROPEAN: Final[Mapping[FontSet, tuple[str, ...]]] = {
    "development": ("DejaVu Sans", "DejaVu Serif", "Liberation Serif", "Liberation Sans", "Carlito", "Open Sans"),
    "held-out": ("Roboto", "Lato", "Linux Libertine O", "FreeSerif", "Gentium Plus", "Linux Biolinum O"),
    "tests": ("DejaVu Sans", "DejaVu Serif"),
}
_CHINESE: Final[Mapping[FontSet, tuple[str, ...]]] = {
    "development": ("Noto Sans CJK SC", "Noto Serif CJK SC", "WenQuanYi Micro Hei"),
    "held-out": ("AR PL UMing CN", "AR PL UKai CN", "WenQuanYi Zen Hei"),
    "tests": ("WenQuanYi Micro Hei",),
}
_JAPANESE: Final[Mapping[FontSet, tuple[str, ...]]] = {
    "development": ("Noto Sans CJK JP", "Noto Serif CJK JP", "IPAPGothic", "IPAGothic"),
    "held-out": ("IPAMincho", "IPAPMincho", "VL PGothic"),
    "tests": ("WenQuanYi Micro Hei",),
}
_KOREAN: Final[Mapping[FontSet, tuple[str, ...]]] = {
    "development": ("Noto Sans CJK KR", "Noto Serif CJK KR", "NanumGothic"),
    "held-out": ("UnBatang", "UnDotum", "NanumMyeongjo"),
    "tests": ("WenQuanYi Micro Hei",),
}
LANGUAGES: Final = (
    Language("English", "en-US", _EUROPEAN),
    Language("German", "de-DE", _EUROPEAN),
    Language("French", "fr-FR", _EUROPEAN),
    Language("Spanish", "es-ES", _EUROPEAN),
    Language("Polish", "pl-PL", _EUROPEAN),
    Language("Russian", "ru-RU", _EUROPEAN),
    Language("Greek", "el-GR", _EUROPEAN),
    Language("Chinese", "zh-CN", _CHINESE, is_east_asian=True),
    Language("Japanese", "ja-JP", _JAPANESE, is_east_asian=True),
    Language("Korean", "ko-KR", _KOREAN, is_east_asian=True),
)
TEX_FONTS: Final[Mapping[FontSet, tuple[str, ...]]] = {
    "development": ("lmr", "lmss", "ptm", "phv"),
    "held-out": ("ppl", "bch", "pnc", "pbk", "put"),
    "tests": ("lmr",),
}
TEX_PATTERNS: Final = {"en": "english", "de": "ngerman", "fr": "french"}
"""The languages that pdfTeX sets, with the names of their hyphenation patterns."""
PACKAGES: Final = (
    *("chromium", "libreoffice-writer", "texlive-latex-base", "texlive-fonts-recommended", "lmodern"),
    *("texlive-lang-german", "texlive-lang-french"),
    *("hyphen-en-us", "hyphen-de", "hyphen-fr", "hyphen-es", "hyphen-pl", "hyphen-ru", "hyphen-el"),
    *("fonts-dejavu-core", "fonts-dejavu-extra", "fonts-liberation2", "fonts-crosextra-carlito", "fonts-open-sans"),
    *("fonts-roboto-unhinted", "fonts-lato", "fonts-linuxlibertine", "fonts-freefont-ttf", "fonts-sil-gentiumplus"),
    *("fonts-noto-cjk", "fonts-wqy-microhei", "fonts-wqy-zenhei", "fonts-arphic-uming", "fonts-arphic-ukai"),
    *("fonts-ipafont-gothic", "fonts-ipafont-mincho", "fonts-vlgothic", "fonts-nanum", "fonts-unfonts-core"),
)
"""The Debian packages of the programs and fonts."""
