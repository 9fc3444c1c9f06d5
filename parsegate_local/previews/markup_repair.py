"""Prepares the provider's Markdown for display, so that no formula is mangled and no stray tag takes content with it.

A model writes that Markdown: it leaves tags open, puts text between table cells, and writes LaTeX, whose ``*``, ``_``,
``<`` and backslashes mean something else in Markdown. Nothing here makes HTML safe; the sanitizer runs afterwards.
"""

import html
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from markdown_it.token import Token

_SYNTAX: Final = "\\*_<>&[]~|\n"
_STAND_INS: Final = {character: chr(0xFDE0 + index) for index, character in enumerate(_SYNTAX)}
"""Unicode noncharacters, which Markdown reads as ordinary text."""
_PROTECT: Final = str.maketrans(_STAND_INS)
_RESTORE: Final = str.maketrans(
    {stand_in: "<br>" if character == "\n" else html.escape(character) for character, stand_in in _STAND_INS.items()}
)
_FORMULA: Final = re.compile(
    r"""(?<![\\$]) \$\$ (?: [^$`\n] | \n(?![ \t]*\n) ){1,5000}+ \$\$
      | (?<![\\$\w/?&=]) \$ (?![\s|]) (?: [^$`\n\\] | \\. ){1,1000}+ (?<![\s|]) \$ (?![\d$])
      | (?<![\\$\w]) \$ [ ] (?=[^$\n]{0,1000}\\[a-z]) [^$`\n]{1,1000}+ (?<=[ ]) \$ (?!\d)
      | \\\( [^`\n]{1,1000}? \\\)
      | \\\[ (?=[^\]]{0,1000}(?:\\[a-z]|[\^=])) (?: [^`\n] | \n(?![ \t]*\n) ){1,5000}? \\\]
    """,
    re.VERBOSE,
)
_NOT_A_FORMULA: Final = re.compile(r"</[a-z]+>|<br|\]\(http|^\$[^\\]*(?: \| |\*\*)|^\$\d[^\\]*\|")
"""What lies between two currency signs in different cells, links or bold passages."""
_TIMES_SIGN: Final = re.compile(r"(?<=\d)\*(?=\d)")
"""As in 120*80*60, which would be shown as one number with an italic middle."""
_RAW_TEXT_START: Final = re.compile(
    r"<(!--|\?|!\[CDATA\[|(?:script|style|textarea|pre|title|xmp|plaintext)(?![\w-]))", re.I
)
_RAW_TEXT_ENDS: Final = {"!--": "-->", "?": "?>", "![cdata[": "]]>"}
_TAG: Final = re.compile(
    r"""<!--.*?--> | <(?P<end>/?)(?P<name>[a-z][\w:-]*+)(?P<attributes>(?:[^<>"']|"[^"\n]*+"|'[^'\n]*+')*+)> | <""",
    re.I | re.S | re.VERBOSE,
)
_NEEDS_NO_END: Final = frozenset(
    {"br", "hr", "img", "wbr", "col", "input", "meta", "link", "base", "embed", "source", "html", "body", "colgroup"}
    | {"p", "li", "dt", "dd", "tr", "td", "th", "thead", "tbody", "tfoot"}
)
_TABLE_PART: Final = r"</?(?:t[rdh]|thead|tbody|tfoot|table)\b"
_CONTINUES_TABLE: Final = re.compile(r"\s*</?(?:t[rdh]|thead|tbody|tfoot)\b|\s*</table\b", re.I)
_OUTSIDE_CELL: Final = re.compile(rf"(</t[dh]>|<tr>)\s*+(?=\S)(?!{_TABLE_PART}|<!--)", re.I)


def protect_text(markdown: str) -> str:
    """Hide from the Markdown parser formulas, products, footnotes, and a comment or script that never ends."""

    def protect_formula(formula: re.Match[str]) -> str:
        return formula[0] if _NOT_A_FORMULA.search(formula[0]) else formula[0].translate(_PROTECT)

    # A footnote of one word would be read as the definition of a link, which is not shown.
    text = _FORMULA.sub(protect_formula, markdown).replace("[^", _STAND_INS["["] + "^")
    text = _TIMES_SIGN.sub(_STAND_INS["*"], text)
    last_ends: dict[str, int] = {}

    def protect_start(start: re.Match[str]) -> str:
        end = _RAW_TEXT_ENDS.get(start[1].lower(), f"</{start[1].lower()}")
        if end not in last_ends:
            last_ends[end] = max((found.start() for found in re.finditer(re.escape(end), text, re.I)), default=-1)
        return start[0] if last_ends[end] > start.start() else _STAND_INS["<"] + start[1]

    return _RAW_TEXT_START.sub(protect_start, text)


def restore_text(rendered: str) -> str:
    """Put back into HTML what `protect_text` hid."""
    return rendered.translate(_RESTORE)


def repair_tags(blocks: Sequence[Token], known_tags: set[str]) -> None:
    """End each unclosed element with its paragraph or block, and show as text whatever only looks like a tag."""
    _join_table_blocks(blocks)
    fragments = list(_html_fragments(blocks))
    unclosed = _unclosed_tags([token for token, _ in fragments])
    endings: defaultdict[int, list[str]] = defaultdict(list)
    for index, (token, block) in enumerate(fragments):
        pieces, position = [], 0
        for tag in _TAG.finditer(token.content):
            is_open = (index, tag.start()) in unclosed
            if tag[0] == "<" or (is_open and not _is_element(tag, known_tags)):
                pieces += [token.content[position : tag.start()], html.escape(tag[0])]
                position = tag.end()
            elif is_open:
                endings[id(block)].append(f"</{tag['name']}>")
        token.content = "".join(pieces) + token.content[position:]
    for block in blocks:
        ending = "".join(reversed(endings[id(block)]))
        if block.type == "html_block":
            # A browser would move content between cells to above the table.
            block.content = _OUTSIDE_CELL.sub(r"\1<td>", block.content + ending)
        elif ending and block.children is not None:
            block.children.append(Token("html_inline", "", 0, content=ending))


def _join_table_blocks(blocks: Sequence[Token]) -> None:
    """Undo what a blank line does to an HTML table: it ends the block, and makes indented rows a block of code."""
    table: Token | None = None
    for block in blocks:
        if table is not None and block.type in {"html_block", "code_block"} and _CONTINUES_TABLE.match(block.content):
            table.content += block.content
            block.type, block.content = "html_block", ""
        else:
            table = block if block.type == "html_block" and "<table" in block.content.lower() else None


def _html_fragments(blocks: Sequence[Token]) -> Iterator[tuple[Token, Token]]:
    """Yield each token of raw HTML with its block."""
    for block in blocks:
        if block.type == "html_block":
            yield block, block
        yield from ((child, block) for child in block.children or () if child.type == "html_inline")


def _unclosed_tags(fragments: Sequence[Token]) -> set[tuple[int, int]]:
    """Return the fragment and the offset of each start tag that has no end tag."""
    open_tags: defaultdict[str, list[tuple[int, int]]] = defaultdict(list)
    for index, fragment in enumerate(fragments):
        for tag in _TAG.finditer(fragment.content):
            name = (tag["name"] or "").lower()
            if not name or name in _NEEDS_NO_END:
                continue
            if not tag["end"]:
                open_tags[name].append((index, tag.start()))
            elif open_tags[name]:
                open_tags[name].pop()
    return {place for places in open_tags.values() for place in places}


def _is_element(tag: re.Match[str], known_tags: set[str]) -> bool:
    """Whether a tag without an end is markup, unlike ``List<String>`` or ``a<b and c>d``."""
    attributes = tag["attributes"].strip(" /")
    return tag["name"].lower() in known_tags and (not attributes or "=" in attributes)
