"""Writes text as Markdown that a renderer shows as the same text. Only what would be read as markup is escaped.

Whether a sign is markup depends on its neighbours, so each function takes the whole text of a paragraph, heading or
cell. That text is unescaped. It may hold `Marks`, and the results of `link`, `code` and `verbatim`.
"""

import re
import string
import unicodedata
from collections.abc import Iterator, Sequence
from html.entities import html5
from itertools import groupby
from typing import Final

from parsegate_local.writing.inline_marks import Marks, join_marks, marked_runs, marks_to_markdown, marks_to_plain

_MARKUP_START: Final = "\ufded"
_MARKUP_END: Final = "\ufdee"
_MARKUP: Final = re.compile(f"{_MARKUP_START}([^{_MARKUP_START}{_MARKUP_END}]*+){_MARKUP_END}|{_MARKUP_START}")
_LABEL_SIGN: Final = re.compile(rf"({_MARKUP.pattern})|[\[\]`]")
"""Finished markup, or a sign that could end a link's label too early or too late."""
_STAR: Final = "\ufdef"
"""Stands for a star of emphasis while the text's own stars are escaped."""
_MARKS: Final = "\ufdd1-\ufdd6\ufddc-\ufddf\ufded-\ufdef"
"""A range of all the noncharacters that become markup."""
_MARK: Final = re.compile(f"[{_MARKS}]")
_EMPHASIS_MARK: Final = re.compile("[\ufddc-\ufddf]")

_SUSPECT: Final = re.compile(rf"[*`\\<|\n~;\]_{_MARKS}](?<![^\W_]_)")
"""A text without any of these is its own Markdown. An entity needs its semicolon, and snake_case is no emphasis."""
_BACKSLASH: Final = re.compile(rf"\\(?=[!-/:-@\[-`{{-~{_MARKS}]|[^\S\n]*+\n)")
_TAG: Final = re.compile(r"<(?=[A-Za-z/!?]|[^\s<>@]++@)")
_ENTITY: Final = re.compile(r"&(#?\w+;)")
_DELIMITER_RUNS: Final = {"*": re.compile(r"\*+"), "_": re.compile("_+"), "~": re.compile("~+")}
_OWN_DELIMITERS: Final = {"*": _STAR, "~": Marks(is_struck=True).opening}
"""The marks that become these signs, and could then pair with one of the text's own."""
_PUNCTUATION: Final = re.compile(rf"(?:[^\w{_MARKS}]|_)*+")
_BLOCK_START: Final = re.compile(
    r"^(?:[0-9]{1,9}(?=[.)](?:\s|$))"
    r"|(?=(?:#{1,6}|[-+*])(?:\s|$)|>|`{3,}+[^`\n]*+$|~~~|=++$"
    r"|([_*])(?:[ \t]*+\1){2,}+$|[|: \t]*+-[-|: \t]*+$"
    r"|\[(?:[^\[\]\\]|\\[\s\S])*+\]:))",
    re.M,
)
"""Ends before the sign that would begin a list, heading, quote, listing, rule, table or the definition of a link."""
_CLOSING_HASHES: Final = re.compile(r"(?<!\S)#++$")
_BACKTICKS: Final = re.compile("`+")
_NUMBERED_ITEM: Final = re.compile(r"^([0-9]{1,9})[.)](?: |$)", re.M)
_FENCE: Final = re.compile("`{3,}+(?=[^`]*$)")
_URL_ESCAPES: Final = str.maketrans({sign: f"%{ord(sign):02X}" for sign in ' \t\n()<>\\`|"'})


def paragraph(text: str) -> str:
    """Write a paragraph, or the text of a list's entry. Its lines stay lines, without the space around them."""
    lines = inline(text).strip().split("\n")
    return _BLOCK_START.sub(r"\g<0>\\", "\n".join(line.strip() for line in lines))


def heading(text: str, level: int) -> str:
    """Write a heading on one line. Return an empty string if it has no text."""
    title = " ".join(inline(text.replace("\n", " ")).split())
    return "#" * level + " " + _CLOSING_HASHES.sub(r"\\\g<0>", title) if title else ""


def table(rows: Sequence[Sequence[str]]) -> str:
    """Write a table with the first row as its header. Other short rows are not padded."""
    if not rows:
        return ""
    width = max(map(len, rows))
    header = [*rows[0], *[""] * (width - len(rows[0]))]
    return "\n".join([table_row(header), "|" + " --- |" * width, *map(table_row, rows[1:])])


def table_row(cells: Sequence[str]) -> str:
    """Write one row of a table. The lines of a cell are separated by ``<br>``."""
    write = _cell if _SUSPECT.search(" ".join(cells)) else str.strip
    return "| " + " | ".join(map(write, cells)) + " |"


def code_block(text: str, language: str = "") -> str:
    """Write a listing, with a fence that none of its lines can close."""
    fence = "`" * max(3, _longest_backticks(text) + 1)
    return f"{fence}{language}\n{marks_to_plain(text)}\n{fence}"


def keep_list_numbers(markdown: str) -> str:
    """Begin a new list wherever an unindented item does not count on, because a renderer reads only the first number.

    An empty comment is CommonMark's way to end a list.
    """
    if not _NUMBERED_ITEM.search(markdown):
        return markdown
    lines: list[str] = []
    expected: int | None = None
    open_fence = ""
    for line in markdown.split("\n"):
        if open_fence:
            open_fence = "" if line == open_fence else open_fence
        elif item := _NUMBERED_ITEM.match(line):
            number = int(item[1])
            if number != (expected or 1) and lines and lines[-1]:
                lines.append("")  # only "1." can interrupt a paragraph
            if expected not in {None, number}:
                lines += ["<!-- -->", ""]
            expected = number + 1
        elif line and not line.startswith(" "):
            expected = None
            open_fence = fence[0] if (fence := _FENCE.match(line)) else ""
        lines.append(line)
    return "\n".join(lines)


def verbatim(markdown: str) -> str:
    """Protect inline Markdown from being escaped with the text around it. It must begin and end with punctuation."""
    return _MARKUP_START + markdown.replace("\n", " ") + _MARKUP_END


def link(label: str, url: str, title: str = "", *, is_image: bool = False) -> str:
    """Return a link or an image, to be placed in a text."""
    protected = _LABEL_SIGN.sub(lambda sign: sign[0] if sign[1] else verbatim("\\" + sign[0]), label.strip())
    written = inline(protected + verbatim("]"))
    target = url.strip().translate(_URL_ESCAPES)
    if title:
        target += ' "' + re.sub(r'["\\]', r"\\\g<0>", title) + '"'
    return verbatim(f"{'!' * is_image}[{written}({target})")


def code(text: str) -> str:
    """Return inline code, to be placed in a text. The space around it stays outside."""
    text = marks_to_plain(text)
    core = text.strip()
    if not core:
        return text
    fence = "`" * (_longest_backticks(core) + 1)
    padding = " " if "`" in core else ""
    return text.replace(core, verbatim(fence + padding + core + padding + fence), 1)


def inline(text: str) -> str:
    """Write a text without regard to what its lines begin with."""
    if not _SUSPECT.search(text):
        return text
    if not _MARK.search(text):
        return escape_inline(text)
    markup = [piece or "" for piece in _MARKUP.findall(text)]
    text = _MARKUP.sub(_MARKUP_START, text)
    if _EMPHASIS_MARK.search(text):
        text = "\n".join(map(_emphasize, text.split("\n")))
    escaped = _escape_among_markup(join_marks(text), "".join(markup))
    first, *others = marks_to_markdown(escaped).replace(_STAR, "*").split(_MARKUP_START)
    return first + "".join(piece + after for piece, after in zip(markup, others, strict=True))


def _cell(text: str) -> str:
    if not _SUSPECT.search(text):
        return text.strip()
    if _MARK.search(text):
        written = inline(text.strip().replace("\n", verbatim("<br>")))
    else:  # the same, in a third of the time
        written = escape_inline(text.strip().replace("\n", _MARKUP_START)).replace(_MARKUP_START, "<br>")
    return written.replace("|", "\\|")


def _longest_backticks(text: str) -> int:
    return max(map(len, _BACKTICKS.findall(text)), default=0)


def _emphasize(line: str) -> str:
    """Replace the marks of emphasis with `_STAR`, where a renderer recognizes stars."""
    stretches = list(_stretches(line))
    parts = [" "]
    for index, (stars, text) in enumerate(stretches, start=1):
        after = stretches[index][1][0] if index < len(stretches) else " "
        parts.append(_enclose(text, stars, parts[-1][-1], after) if stars else text)
    return "".join(parts[1:])


def _stretches(line: str) -> Iterator[tuple[str, str]]:
    """Yield each stretch of one emphasis: its stars, and its text with the other marks."""
    runs = list(marked_runs(line))
    stars = [_STAR * (2 * marks.is_bold + marks.is_italic) for marks, _ in runs]
    for index in range(1, len(runs) - 1):
        if runs[index][1].isspace() and stars[index - 1] == stars[index + 1]:
            stars[index] = stars[index - 1]
    for emphasis, group in groupby(zip(stars, runs, strict=True), key=lambda run: run[0]):
        yield emphasis, "".join(Marks(marks.script, marks.is_struck).wrap(text) for _, (marks, text) in group)


def _enclose(text: str, stars: str, before: str, after: str) -> str:
    """Put stars around a text. Space stays outside them, and so does punctuation that touches a word outside."""
    start = len(text) - len(text.lstrip())
    end = len(text.rstrip())
    if start == 0 and before == _STAR:  # two runs of stars would merge
        start = len(text) - len("".join(text.split(maxsplit=1)[1:]))
        if _MARK.search(text, 0, start):
            return text
    if start == 0 and not _is_boundary(before):
        start = _punctuation_length(text)
    if end == len(text) and not _is_boundary(after):
        end -= _punctuation_length(text[::-1])
    if start >= end:
        return text
    padded = before + text + after
    for outside, inside in ((padded[start], text[start]), (padded[end + 1], text[end - 1])):
        if not inside.isalnum() and not _is_boundary(outside):
            return text
    return text[:start] + stars + text[start:end] + stars + text[end:]


def _punctuation_length(text: str) -> int:
    punctuation = _PUNCTUATION.match(text)
    return punctuation.end() if punctuation else 0


def _is_boundary(character: str) -> bool:
    """True for what every version of CommonMark counts as space or punctuation. They differ on symbols such as €."""
    if character.isalnum():
        return False
    if character.isspace() or character in string.punctuation or _MARK.match(character):
        return True
    return unicodedata.category(character).startswith("P")


def _escape_among_markup(text: str, markup: str) -> str:
    """Escape a text, and also the signs that would change the finished Markdown within it."""
    text = escape_inline(text, has_code="`" in markup)
    if "[" in markup:  # a link must not become an image, nor a note's mark a link
        text = text.replace(f"!{_MARKUP_START}", f"\\!{_MARKUP_START}")
    if "[^" in markup:
        text = text.replace(f"{_MARKUP_START}(", f"{_MARKUP_START}\\(")
    return text


def escape_inline(text: str, *, has_code: bool = False) -> str:
    """Escape the signs that are markup where they stand."""
    if "\\" in text:
        text = _BACKSLASH.sub(r"\\\\", text)
    if has_code or text.count("`") > 1:
        text = text.replace("`", "\\`")
    if "<" in text:
        text = _escape_tags(text)
    if "&" in text:
        text = _ENTITY.sub(_escape_entity, text)
    if "[" in text:
        text = text.replace("](", "\\](")
    for sign in _DELIMITER_RUNS:
        if sign in text:
            text = _escape_delimiters(text, sign)
    return text


def _escape_tags(text: str) -> str:
    """A tag needs its end, which other markup may supply. At the start of a line, even half of one begins a block."""
    if ">" in text or "\n" in text or text.lstrip().startswith("<") or _MARK.search(text):
        return _TAG.sub(r"\\<", text)
    return text


def _escape_entity(entity: re.Match[str]) -> str:
    is_known = entity[1].startswith("#") or entity[1] in html5
    return "\\" * is_known + entity[0]


def _escape_delimiters(text: str, sign: str) -> str:
    """Escape a sign if two runs of it could emphasize or strike out a text. On GitHub, single tildes do too."""
    is_paired = sign in _OWN_DELIMITERS and _OWN_DELIMITERS[sign] in text
    is_open = False
    pieces: list[str] = []
    position = 0
    for run in _DELIMITER_RUNS[sign].finditer(text):
        can_open, can_close = _roles(run)
        is_paired = is_paired or (is_open and can_close)
        is_open = is_open or can_open
        if can_open or can_close:
            pieces += (text[position : run.start()], f"\\{sign}" * len(run[0]))
            position = run.end()
    return "".join(pieces) + text[position:] if is_paired else text


def _roles(run: re.Match[str]) -> tuple[bool, bool]:
    """Return whether a run of stars, underscores or tildes may open emphasis, and whether it may close it."""
    before = run.string[run.start() - 1] if run.start() else " "
    after = run.string[run.end() : run.end() + 1] or " "
    is_underscore = run[0][0] == "_"
    can_open = not after.isspace() and not (before.isalnum() and (is_underscore or _is_boundary(after)))
    can_close = not before.isspace() and not (after.isalnum() and (is_underscore or _is_boundary(before)))
    return can_open, can_close
