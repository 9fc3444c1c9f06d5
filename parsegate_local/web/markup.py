"""Rewrites the markup that Python's parser reads differently from a browser, or in quadratic time.

It also closes the quotes and elements that a page leaves open, which would swallow the text after them.

A comment begins only outside tags, scripts and other comments, so the page is scanned once from its start.
"""

import re
from collections.abc import Iterator
from html import escape, unescape
from html.entities import html5
from typing import Final

from parsegate_local.caveats import Caveat, note_caveat

FORMULA_SCRIPT: Final = re.compile(r"""<script\b[^<>]*?\stype\s*=\s*["']?math/""", re.I)
"""MathJax 2 keeps the source of a formula in such a script."""
_NOTHING: Final = "</>"
"""The parser skips this. Without it, the texts around a comment could join to form a tag or an entity."""
_AFTER_VALUE: Final = r"""(?= [;,]?+ [\s>] | /> | [\w:-]++=["'] )"""
_QUOTED_VALUE: Final = "|".join(
    rf"""
    {quote} [^{quote}]*+ {quote} {_AFTER_VALUE}
    | {quote} (?! [^{quote}<>]*+ > [^{quote}<]*+ < ) [^{quote}]*+ {quote}
    """
    for quote in "\"'"
)
"""A value that runs on into the next tag counts only if it ends properly. Otherwise its closing quote is missing."""
_TOKEN: Final = re.compile(
    rf"""
    (?P<comment> <!-- (?!-?>) )
    | (?P<cdata> <!\[CDATA\[ )
    | (?P<ignored> < (?: [?] | !(?!(?i:doctype)) ) [^>]*+ > )
    | < (?P<tag> /?[a-zA-Z][^\s/>]*+ )
      (?: [^>=]++ | =\s*+ (?: {_QUOTED_VALUE} | (?P<open_quote> ["'] ) [^>]*+ | [^\s>]*+ ) )*+ >?
    """,
    re.X,
)
_UNSHOWN_TAGS: Final = frozenset({"script", "iframe", "noembed", "noframes"})
_RAW_TAGS: Final = _UNSHOWN_TAGS | {"style", "textarea", "title", "xmp"}
"""Their content has neither tags nor comments."""
_CODE_TAGS: Final = frozenset({"script", "style"})
_STARTS: Final = {name: re.compile(rf"<{name}[\s>]", re.I) for name in _RAW_TAGS}
_ENDS: Final = {
    "<!--": re.compile(r"--!?>"),
    "<![CDATA[": re.compile(r"\]\]>"),
    **{name: re.compile(rf"</{name}(?=[\s/>])[^>]*+>", re.I) for name in _RAW_TAGS},
    "style": re.compile(r"</\s*+style(?=[\s/>])[^>]*+>", re.I),  # A script may have "</ script>" in a string.
}
_SLASH_IN_VALUE: Final = re.compile(r"""=[^\s"'=>]*/>\Z""")
"""The slash of `<iframe src=https://example.org/>` does not close the element."""
_SOURCE_ATTRIBUTE: Final = re.compile(r"\ssrc\s*+=", re.I)
_CDATA_MARK: Final = re.compile(r"\A[%\s]*+<!\[CDATA\[|(?:% ?)?\]\]>\s*+\Z")
"""Around TeX, each mark may be in a comment."""
_FALSE_REFERENCE: Final = re.compile(r"&#(?![0-9]++(?![a-f])|x[0-9a-f])", re.I)
"""After two of these, the parser takes the rest of the page for text."""
_NAMED_REFERENCE: Final = re.compile(r"&([a-zA-Z][a-zA-Z0-9]*+[;=]?)")
_BREAK_END: Final = re.compile(r"\s*+</br\s*+>", re.I)


def normalize_markup(markup: str, *, is_xml: bool) -> str:
    """Remove comments and the content of scripts, and escape what only looks like markup.

    A comment or a tag that never ends stays as text. A script that holds a formula keeps its content, escaped.
    """
    tags_end = markup.rfind(">") + 1
    pieces = _Scanner(markup[:tags_end], is_xml=is_xml).pieces()
    normalized = "".join(pieces) + markup[tags_end:].replace("<", "&lt;") + "\n"
    return _FALSE_REFERENCE.sub("&amp;#", normalized)


def note_unclosed_code(name: str) -> None:
    """Note that a script or a style sheet has no end tag, so that it cannot be told from the text after it."""
    note_caveat(
        Caveat.UNCLOSED_CODE,
        f"Text may be missing, because a {name} element is not closed. Add its end tag, and parse the file again.",
    )


def _with_closed_quote(tag: re.Match[str]) -> str:
    """Return a tag. A quote that it leaves open is closed at its end."""
    quote = tag["open_quote"]
    return tag[0] if quote is None else f"{tag[0].removesuffix('>')}{quote}>"


def _escape_unless_entity(reference: re.Match[str]) -> str:
    """Escape an ampersand in an attribute unless a whole entity follows. Python reads "&region=" as "®ion="."""
    name = reference[1]
    return reference[0] if name in html5 else f"&amp;{name}"


class _Scanner:
    def __init__(self, markup: str, *, is_xml: bool) -> None:
        self._markup = markup
        self._is_xml = is_xml
        self._is_in_svg_or_math = False
        self._position = 0
        self._next_ends: dict[str, re.Match[str] | None] = {}

    def pieces(self) -> Iterator[str]:
        while token := _TOKEN.search(self._markup, self._position):
            yield self._markup[self._position : token.start()]
            self._position = token.end()
            if token["tag"]:
                yield self._element(token["tag"].lower(), _with_closed_quote(token))
            elif token["comment"]:
                yield "&lt;!--" if self._take_content("<!--") is None else _NOTHING
            elif token["cdata"]:
                yield self._cdata()
            else:
                yield _NOTHING
        yield self._markup[self._position :]

    def _element(self, name: str, tag: str) -> str:
        """Return a tag, or the whole element if its content is raw text."""
        tag = _NAMED_REFERENCE.sub(_escape_unless_entity, tag)
        if name in {"br", "/br"}:
            return self._line_break(tag)
        if name in {"svg", "math", "/svg", "/math"}:
            self._is_in_svg_or_math = not name.startswith("/")
        if name not in _RAW_TAGS or (tag.endswith("/>") and not _SLASH_IN_VALUE.search(tag)):
            return tag
        return self._raw_element(name, tag)

    def _raw_element(self, name: str, tag: str) -> str:
        """Return a whole element. One that is not closed ends at once, unless it is code, whose end is unknown."""
        if self._is_unclosed(name, tag):
            if name not in _CODE_TAGS:
                return f"{tag}</{name}>"
            note_unclosed_code(name)
        content = self._take_content(name)
        if content is None:
            return tag
        if FORMULA_SCRIPT.match(tag):
            is_escaped = self._is_xml and "<![CDATA[" not in content
            tex = unescape(content) if is_escaped else _CDATA_MARK.sub("", content)
            return f"{tag}{escape(tex)}</script>"
        if self._is_xml or self._is_in_svg_or_math:
            content = content.replace("<![CDATA[", "").replace("]]>", "")
        if name == "xmp":
            return f"<pre{tag[len('<xmp') :]}{escape(content)}</pre>"
        if name in _UNSHOWN_TAGS:
            content = ""
        elif name != "style":
            content = content.replace("<", "&lt;")
        return f"{tag}{content}</{name}>"

    def _is_unclosed(self, name: str, tag: str) -> bool:
        """Whether the element that has just started has no end tag, or only that of a later one of its kind."""
        end = self._next_end(name)
        if end is None:
            return True
        if name == "script" and not _SOURCE_ATTRIBUTE.search(tag):
            return False  # Its code may write any tags.
        later = _STARTS[name].search(self._markup, self._position, end.start())
        return later is not None and self._markup.find("</", self._position, later.start()) >= 0

    def _line_break(self, tag: str) -> str:
        """Return a line break. A browser takes `</br>` for one too, but XHTML's `<br></br>` is only one."""
        if tag.startswith("</"):
            return "<br>"
        end = _BREAK_END.match(self._markup, self._position)
        if end is None:
            return tag
        self._position = end.end()
        return tag + end[0]

    def _cdata(self) -> str:
        """Return a section's text in XML. In HTML, it is a comment that ends at the next `>`."""
        if self._is_xml or self._is_in_svg_or_math:
            return escape(self._take_content("<![CDATA[") or "")
        self._position = self._markup.index(">", self._position) + 1
        return _NOTHING

    def _take_content(self, start: str) -> str | None:
        """Move past the end of what has just started, and return its content. Return None if it never ends."""
        end = self._next_end(start)
        if end is None:
            return None
        content = self._markup[self._position : end.start()]
        self._position = end.end()
        return content

    def _next_end(self, start: str) -> re.Match[str] | None:
        """Find the end of what has just started. It is remembered, because many starts may come before one end."""
        end = self._next_ends.get(start)
        is_passed = end is not None and end.start() < self._position
        if is_passed or start not in self._next_ends:
            self._next_ends[start] = _ENDS[start].search(self._markup, self._position)
        return self._next_ends[start]
