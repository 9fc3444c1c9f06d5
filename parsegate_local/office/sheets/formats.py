"""Warns of the formats that make a cell say something else in Excel than in the result."""

from xml.etree.ElementTree import Element

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.office.format_codes import hides_sign, with_minus
from parsegate_local.office.package import child, descendants
from parsegate_local.office.sheets.visibility import style_entries


class LostFormats:
    """The styles of one workbook whose meaning the reader does not keep."""

    def __init__(self, styles: Element) -> None:
        codes = {entry.get("numFmtId"): entry.get("formatCode", "") for entry in style_entries(styles, "numFmts")}
        self._unsigned: set[str] = set()
        for index, style in enumerate(style_entries(styles, "cellXfs")):
            code = codes.get(style.get("numFmtId"), "")
            if hides_sign(with_minus(code)):
                self._unsigned.add(str(index))
        conditional = enumerate(style_entries(styles, "dxfs"))
        self._conditional = {str(index) for index, style in conditional if _changes_text(style)}

    def check_number(self, style: str, value: str) -> None:
        """Note a caveat if a number loses its sign."""
        if style in self._unsigned and value.startswith("-"):
            note_caveat(
                Caveat.UNSIGNED_NUMBER,
                "Some negative numbers may read as positive, because their format has no sign.",
            )

    def check_rule(self, style: str) -> None:
        """Note a caveat if a rule of conditional formatting, given by its style, changes what a cell says."""
        if style in self._conditional:
            note_caveat(
                Caveat.UNAPPLIED_FORMAT,
                "Conditional formatting was not applied. In Excel, it may strike out cells or change their numbers' "
                "format.",
            )


def _changes_text(style: Element) -> bool:
    is_struck = any(strike.get("val", "1") in {"1", "true"} for strike in descendants(style, "strike"))
    return is_struck or child(style, "numFmt") is not None
