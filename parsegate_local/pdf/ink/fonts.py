"""Describe the fonts of a page. Their own flags are often wrong, so names and measurements count for more."""

import re
from ctypes import cast, create_string_buffer
from typing import Any, Final

import pypdfium2.raw as pdfium_c

from parsegate_local.pdf.style import Font

_BOLD: Final = re.compile(
    r"(?i:bold|black|heavy|demi|ultra(?!light))|-Medi(?:Ital)?$|CM(?:SS)?BX|SF[BS]X|CMB\d|Lin\w+[TO]B|[-.+]Bd?(?:It?|Cn)?$"
)
_ITALIC: Final = re.compile(r"(?i:ital|oblique|kursiv)|CM(?:BX)?(?:TI|SL)|SF(?:TI|BI|SL)|Lin\w+[TO]B?I|[-.+]B?I$|It$")
_MONOSPACED: Final = re.compile(r"courier|mono(?!type)|consol|menlo|monaco|typewriter|CMTT|SFTT|NimbusMon|txtt", re.I)
_ITALIC_FLAG: Final = 1 << 6
_NAME_BYTES: Final = 256


def describe_font(address: int | None) -> Font:
    """Describe the font with this PDFium handle."""
    if not address:
        return Font()
    handle = cast(address, pdfium_c.FPDF_FONT)
    name = _read_name(pdfium_c.FPDFFont_GetBaseFontName, handle)
    names = [name, _read_name(pdfium_c.FPDFFont_GetFamilyName, handle)]
    is_embedded = pdfium_c.FPDFFont_GetIsEmbedded(handle) == 1
    if not is_embedded:
        del names[1]  # the family is that of the substitute
    flags = max(pdfium_c.FPDFFont_GetFlags(handle), 0)
    return Font(
        name,
        is_embedded=is_embedded,
        is_bold=any(map(_BOLD.search, names)),
        is_italic=any(map(_ITALIC.search, names)) or bool(flags & _ITALIC_FLAG),
        is_monospaced=any(map(_MONOSPACED.search, names)),
    )


def _read_name(getter: Any, handle: Any) -> str:
    buffer = create_string_buffer(_NAME_BYTES)
    getter(handle, buffer, _NAME_BYTES)
    return buffer.value.decode("latin-1")
