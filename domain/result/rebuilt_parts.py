"""Rebuilds the parts of a result from its pages when no copy of the provider's response is stored.

That applies to results from the local parser, the "003" pipeline and release 0.1.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from domain.job.states import FROM_PROVIDER
from domain.result.items import UNKNOWN_SIZE, table_item

Json = dict[str, Any]

PAGE_SEPARATOR: Final = "\n\n"
_FENCE: Final = re.compile(r"(`{3,}+|~{3,}+)([^`]*)$")
_HEADING: Final = re.compile(r"(#{1,6}) (.+)")
_LITERAL_START: Final = re.compile(r" {0,3}(?:(?P<comment><!--)|<pre\b|(?P<fence>`{3,}+(?!.*`)|~{3,}+))")
_FRONT_MATTER: Final = re.compile(r"---\n(?=(?:#.*\n)*[\w-]+:)(?:.+\n)+?---$", re.MULTILINE)
_TABLE_RULE: Final = re.compile(r"\|(?: *:?-+:? *\|)+ *")
_END_OF_LIST: Final = "<!-- -->"
"""Separates two lists, and is no content."""
_ESCAPE: Final = re.compile(r"(`++)(?:.+?(?<!`)\1(?!`))?|\\([-+*_`~<>&#=|:.!()\[\]\\])|(<br>)")
"""Inline code, which has no escapes; a sign that the local parser escapes; or the end of a line in a cell."""


def _markdown(result: Json) -> Json:
    return {"pages": [_page(page, {"markdown": page["markdown"]}) for page in result["pages"]]}


def _text(result: Json) -> Json:
    return {"pages": [{"page_number": page["page_number"], "text": page["text"]} for page in result["pages"]]}


def _items(result: Json) -> Json:
    pages = [
        _page(page, {"items": _page_items(page, result), "page_width": UNKNOWN_SIZE, "page_height": UNKNOWN_SIZE})
        for page in result["pages"]
    ]
    return {"pages": pages}


def _page(page: Json, content: Json) -> Json:
    number = page["page_number"]
    if not page.get("success", True):
        return {"page_number": number, "success": False, "error": page.get("error")}
    return {"page_number": number, "success": True, **content}


def _metadata(result: Json) -> Json:
    pages = [
        {"page_number": page["page_number"], "confidence": None, "triggered_auto_mode": None}
        for page in result["pages"]
    ]
    return {"pages": pages, "document": None}


def _markdown_full(result: Json) -> str:
    return PAGE_SEPARATOR.join(page["markdown"] for page in result["pages"] if page.get("success", True))


def _text_full(result: Json) -> str:
    return PAGE_SEPARATOR.join(page["text"] for page in result["pages"] if page.get("success", True))


PART_BUILDERS: Final[Mapping[str, Callable[[Json], Any]]] = {
    "markdown": _markdown,
    "text": _text,
    "items": _items,
    "metadata": _metadata,
    "markdown_full": _markdown_full,
    "text_full": _text_full,
}
"""Builders by part name. Each takes the pages as `read_pages` returns them."""


def _page_items(page: Json, result: Json) -> list[Json]:
    """Split a page's Markdown into headings, tables, code and paragraphs.

    The values of a local page are unescaped, unless they would lose a backslash that its plain text has. That shows
    Markdown which was never escaped: that of a Markdown file, or of an earlier release.
    """
    markdown: str = page["markdown"]
    text: str = page.get("text", markdown)
    is_local = (page.get("provenance") or result.get("provenance")) not in FROM_PROVIDER
    if is_local and markdown != text and ("\\" in markdown or "<br>" in markdown):
        unchanged = set(_blocks(text))  # An indented listing in a text file has no escapes.
        items = [_item(block, str if block in unchanged else _unescape) for block in _blocks(markdown)]
        if sum(item["csv" if item["type"] == "table" else "value"].count("\\") for item in items) >= text.count("\\"):
            return items
    return [_item(block, str) for block in _blocks(markdown)]


def _unescape(markdown: str) -> str:
    if "\\" not in markdown and "<br>" not in markdown:
        return markdown
    return _ESCAPE.sub(lambda found: "\n" if found[3] else found[2] or found[0], markdown)


def _blocks(markdown: str) -> Iterator[str]:
    """Split Markdown into blocks. A heading is one of its own, also without blank lines around it."""
    if front_matter := _FRONT_MATTER.match(markdown):  # A line with "#" is a comment there.
        yield front_matter[0]
        markdown = markdown[front_matter.end() :]
    for paragraph in _paragraphs(markdown):
        if "# " in paragraph:
            yield from _split_at_headings(paragraph)
        else:
            yield paragraph


def _split_at_headings(paragraph: str) -> Iterator[str]:
    block: list[str] = []
    end = ""
    for line in paragraph.split("\n"):
        if end:
            end = "" if end in line else end
        elif _HEADING.fullmatch(line):
            yield from _joined(block)
            yield line
            block = []
            continue
        else:
            end = _literal_end(line)
        block.append(line)
    yield from _joined(block)


def _joined(lines: list[str]) -> Iterator[str]:
    """Yield the lines beside a heading as a block, if there are any."""
    if lines:
        yield "\n".join(lines)


def _literal_end(line: str) -> str:
    """Return what ends the code, comment, table or formula that a line starts, in which "#" makes no heading."""
    start = _LITERAL_START.match(line)
    if start is None:
        return _awaited_end(line)
    if start["fence"]:
        return start["fence"]
    end = "-->" if start["comment"] else "</pre>"
    return "" if end in line else end


def _paragraphs(markdown: str) -> Iterator[str]:
    """Split at blank lines, except inside code, an HTML table or a formula that ends on this page."""
    lines = markdown.split("\n")
    last_ends: dict[str, int] = {}
    block: list[str] = []
    end = ""
    for index, line in enumerate(lines):
        if end:
            end = "" if end in line else end
        elif (end := _awaited_end(line)) and end not in last_ends:
            last_ends[end] = max((number for number, later in enumerate(lines) if end in later), default=-1)
        if end and last_ends[end] <= index:
            end = ""
        if line.strip() == _END_OF_LIST and not end:
            continue
        if line.strip(" \t") or end:
            block.append(line)
        elif block:
            yield "\n".join(block)
            block = []
    if block:
        yield "\n".join(block)


def _awaited_end(line: str) -> str:
    if fence := _FENCE.match(line):
        return fence[1]
    if line.startswith("<table") and "</table>" not in line:
        return "</table>"
    return "$$" if line.strip() == "$$" else ""


def _item(block: str, unescape: Callable[[str], str]) -> Json:
    heading = _HEADING.fullmatch(block)
    if heading is not None:
        return {"type": "heading", "level": len(heading[1]), "md": block, "value": unescape(heading[2])}
    first, *rest = block.split("\n")
    if (fence := _FENCE.match(first)) and rest and rest[-1].strip() == fence[1]:
        return {"type": "code", "md": block, "language": fence[2].strip() or None, "value": "\n".join(rest[:-1])}
    if rest and _TABLE_RULE.fullmatch(rest[0]) and all(line.startswith("|") for line in (first, *rest)):
        return table_item(block, [list(map(unescape, _cells(line))) for line in (first, *rest[1:])])
    return {"type": "text", "md": block, "value": block if first == "$$" else unescape(block)}


def _cells(line: str) -> list[str]:
    """Split a row that starts with a pipe. The pipe at its end is optional."""
    cells = re.split(r"(?<!\\)\|", line.rstrip())[1:]
    if not cells[-1]:
        cells.pop()
    return [cell.strip().replace("\\|", "|") for cell in cells]
