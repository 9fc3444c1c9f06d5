"""The warnings about charts and diagrams."""

from typing import Final

from parsegate_local.caveats import Caveat, note_caveat

_ADVICE: Final = "Check the original, or send the file to the provider."


def note_unread_graphic(reason: str) -> None:
    """Note that a chart or diagram is missing from the result. `reason` follows "because"."""
    note_caveat(Caveat.UNREAD_GRAPHIC, f"A chart or SmartArt diagram was left out, because {reason}. {_ADVICE}")


def note_graphic_on_sheet() -> None:
    """Note that a workbook has a chart or diagram. None of those is read."""
    note_unread_graphic("it is on a sheet")


def note_unread_series(max_dots: int) -> None:
    """Note that a series of a scatter or bubble chart is missing from the result."""
    note_caveat(
        Caveat.UNREAD_GRAPHIC, f"A chart's series was left out, because it has over {max_dots:,} dots. {_ADVICE}"
    )


def note_incomplete_chart(missing: str) -> None:
    """Note that a chart shows something that its table does not."""
    note_caveat(Caveat.INCOMPLETE_CHART, f"A chart shows more than its table does, such as {missing}. {_ADVICE}")


def note_uncertain_diagram() -> None:
    """Note that the connections of a diagram do not form an outline that a list can show."""
    note_caveat(
        Caveat.UNCERTAIN_DIAGRAM,
        f"The items of a SmartArt diagram may be in the wrong order or on the wrong level. {_ADVICE}",
    )


def note_damaged_document() -> None:
    """Note that charts and diagrams could not be rewritten, because the XML around them is malformed."""
    note_caveat(Caveat.UNREAD_GRAPHIC, f"The file is damaged, so its charts and diagrams may be wrong. {_ADVICE}")
