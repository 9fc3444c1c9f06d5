"""Find Tesseract and its language data, and translate the provider's language codes into its names."""

import os
import re
import shutil
from collections.abc import Sequence
from dataclasses import dataclass
from glob import glob
from pathlib import Path
from typing import Final

DEFAULT_LANGUAGE: Final = "eng"
_SYSTEM_FOLDERS: Final = (
    "/usr/share/tesseract-ocr/*/tessdata",
    "/usr/share/tesseract/tessdata",
    "/usr/share/tessdata",
    "/usr/local/share/tessdata",
)
_LANGUAGE_FILE: Final = re.compile(r"(?!osd|equ)[a-z]{3}(?:_[a-z]+)*\.traineddata")
"""liteparse renames two-letter codes, and would then look for another file. `osd` and `equ` are not languages."""
_CODES_BY_NAME: Final = (
    "afr:af ara:ar asm:as aze:az bel:be ben:bn,mni bos:bs bul:bg ces:cs chi_sim:ch_sim chi_tra:ch_tra cym:cy dan:da "
    "deu:de eng:en est:et fas:fa fra:fr gle:ga hin:hi,ang,bgc,bh,bho,mah,mai,sck hrv:hr hun:hu ind:id isl:is ita:it "
    "jpn:ja kan:kn kmr:ku kor:ko lat:la lav:lv lit:lt mar:mr,gom mlt:mt mon:mn mri:mi msa:ms nep:ne,new nld:nl nor:no "
    "oci:oc pol:pl por:pt ron:ro rus:ru,abq,ady,ava,che,dar,inh,kbd,lbe,lez,tab san:sa,pi slk:sk slv:sl spa:es sqi:sq "
    "srp:rs_cyrillic srp_latn:rs_latin swa:sw swe:sv tam:ta tel:te tgk:tjk fil:tl tha:th tur:tr uig:ug ukr:uk urd:ur "
    "uzb:uz vie:vi"
)
"""A language that Tesseract lacks is read with one that has the same script."""
_NAMES: Final = {
    code: name for name, codes in (entry.split(":") for entry in _CODES_BY_NAME.split()) for code in codes.split(",")
}


@dataclass(frozen=True, slots=True)
class OcrLanguages:
    """The languages in which a document is read, by Tesseract's names.

    Args:
        folder: holds the data of every language in `available`.
        missing: wanted, but not installed.
    """

    folder: Path
    available: tuple[str, ...]
    missing: tuple[str, ...]

    @property
    def advice(self) -> str:
        """A sentence that says how to install the missing languages."""
        return f"Install Tesseract's language data ({install_command(self.missing)})."


def install_command(names: Sequence[str]) -> str:
    """Say how to install languages, given Tesseract's names of them."""
    packages = " ".join(f"tesseract-ocr-{name.replace('_', '-')}" for name in names)
    return f"Debian and Ubuntu: apt install {packages}"


def find_program() -> str | None:
    """Return the path of the `tesseract` program, if it is installed."""
    return shutil.which("tesseract")


def installed_languages() -> OcrLanguages:
    """Return the languages in `TESSDATA_PREFIX` or, if that is unset, in the first usual folder that has any."""
    if prefix := os.environ.get("TESSDATA_PREFIX"):
        folders = [Path(prefix), Path(prefix, "tessdata")]
    else:
        folders = [Path(folder) for pattern in _SYSTEM_FOLDERS for folder in sorted(glob(pattern), reverse=True)]
        if (program := find_program()) is not None:  # Homebrew and conda keep it beside the program.
            folders.append(Path(program).parent.parent / "share" / "tessdata")
    for folder in folders:
        files = (file for file in folder.glob("*.traineddata") if _LANGUAGE_FILE.fullmatch(file.name))
        if names := sorted(file.stem for file in files if os.access(file, os.R_OK)):
            return OcrLanguages(folder.absolute(), tuple(names), ())
    return OcrLanguages(Path(), (), (DEFAULT_LANGUAGE,))


def choose_languages(codes: Sequence[str]) -> OcrLanguages:
    """Look up the provider's language codes. Without any, every installed language is available."""
    installed = installed_languages()
    if not codes:
        return installed
    wanted = dict.fromkeys(_NAMES.get(code, code) for code in codes)
    available = tuple(name for name in wanted if name in installed.available)
    return OcrLanguages(installed.folder, available, tuple(name for name in wanted if name not in available))
