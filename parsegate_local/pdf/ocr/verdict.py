"""Judge a reading by the engine's confidence, and name the likely cause of a poor one with its remedy."""

from typing import Final

from parsegate_local.pdf.ocr.languages import guess_language
from parsegate_local.pdf.ocr.scanner import Scan
from parsegate_local.pdf.ocr.view import View
from parsegate_local.pdf.tessdata import DEFAULT_LANGUAGE, install_command, installed_languages

_MAX_UNSURE_SHARE: Final = 0.15
"""Clean pages have up to 0.1, and pages with a tenth of their characters wrong have more than 0.2."""
_MAX_UNREAD_SHARE: Final = 0.08
"""Figures and rules usually account for less, unless a large photo has only a caption."""
_MIN_NONSENSE_UNSURE_SHARE: Final = 0.7
"""With less, a good part of the page is right, like the printed part of a form that was filled in by hand."""
_MAX_NONSENSE_CONFIDENCE: Final = 0.6
"""A good picture of text in another script gets up to this, from the letters that look alike."""
_MAX_POOR_NONSENSE_CONFIDENCE: Final = 0.3
"""A poor picture lowers the confidence of right words too. Above this, about two thirds of the characters are right."""
_MIN_TEXT_CHARACTERS: Final = 20
"""Fewer unsure ones are shapes in a photo or a drawing."""
_MIN_TEXT_HEIGHT_PX: Final = 10
"""Below this, the strokes of a letter run together."""
_NAME_IT: Final = "name it in PARSEGATE_OCR_LANGUAGES or in the job's languages"


def is_nonsense(scan: Scan) -> bool:
    """Whether so little is right that the page is better reported as unread."""
    if scan.reading.unsure_share <= _MIN_NONSENSE_UNSURE_SHARE:
        return False
    if scan.reading.characters >= _MIN_TEXT_CHARACTERS and _fault_of_picture(scan.view):
        return scan.reading.confidence < _MAX_POOR_NONSENSE_CONFIDENCE
    return scan.reading.confidence < _MAX_NONSENSE_CONFIDENCE


def find_problem(scan: Scan) -> str | None:
    """Return what completes "Page 3 may be wrong: ...", or None if the page was read well."""
    if scan.reading.unsure_share > _MAX_UNSURE_SHARE:
        return f"OCR was unsure of much of its text. {likely_cause(scan)}"
    if scan.view.unread_share(scan.reading) > _MAX_UNREAD_SHARE:
        return f"OCR left out some of what looks like text. {likely_cause(scan)}"
    if scan.view.unsure_cell_lines(scan.reading):
        return (
            "OCR left out some cells of a table, or was unsure of them. Compare it with the page, or use the provider."
        )
    if other_language := _other_language(scan):
        return f"OCR may have misread its accented letters. {other_language}"
    return None


def likely_cause(scan: Scan) -> str:
    """Return sentences with the likely cause of a poor reading, and what to do."""
    if other_language := _other_language(scan):
        return other_language
    languages = "+".join(scan.reading.languages)
    remedy = f"install that ({install_command(['LANGUAGE'])}), and {_NAME_IT}"
    if fault := _fault_of_picture(scan.view):
        return f"{fault} If its language is not {languages}, {remedy}."
    return f"It was read as {languages}, and may be in another language: {remedy}. Handwriting needs the provider."


def _fault_of_picture(view: View) -> str | None:
    if view.text_height < _MIN_TEXT_HEIGHT_PX:
        return "The letters are probably too small: use a larger picture, or scan at 300 dpi."
    if view.is_blurred():
        return "The picture is probably too blurred: take it again in focus, or scan the page."
    if view.is_grainy():
        return "The picture is probably too grainy: take it again in more light, and compress it less."
    return None


def _other_language(scan: Scan) -> str | None:
    """Describe the problem if a scan seems to be in a language that it was not read in.

    English is no such case, because the data of every Latin language has its letters.
    """
    languages = scan.reading.languages
    language = guess_language(scan.reading.text)
    if language is None or language == DEFAULT_LANGUAGE or language in languages:
        return None
    cause = f"It was read as {'+'.join(languages)}, but seems to be in {language}"
    if language in installed_languages().available:
        return f"{cause}: {_NAME_IT}."
    return f"{cause}: install that language ({install_command([language])})."
