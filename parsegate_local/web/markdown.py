"""Converts a page's tree to Markdown: markdownify arranges the blocks, and `markdown_writer` writes their text.

Text stays unescaped until the block around it is complete. Finished Markdown is enclosed in two noncharacters, so that
outer elements leave it alone.
"""

import re
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from bs4 import BeautifulSoup
from bs4.element import PageElement, Tag
from markdownify import MarkdownConverter

from parsegate_local.web.lists import NUMBER
from parsegate_local.web.soup import BLOCK_TAGS, CELL_TAGS, LATEX
from parsegate_local.web.tables import Table, read_table
from parsegate_local.writing import markdown_writer
from parsegate_local.writing.clean_text import clean
from parsegate_local.writing.inline_marks import Marks

_START: Final = "\ufdeb"
_END: Final = "\ufdec"
_BETWEEN_PARAGRAPHS: Final = re.compile(f"({_START}[^{_START}{_END}]*+{_END}|\n\n)")
_BETWEEN_TEXT_AND_BLOCK: Final = re.compile(rf"(?<=\S)[^\S\n]*+(?={_START})")
"""A list's item starts no new line itself, because that would leave blank lines between items that are wrapped."""
_UNWRAPPED: Final = frozenset({"_unwrapped", "_inline", "a", "b", "strong", "i", "em", "code", "kbd", "samp"})
"""Within these, a line end in the source becomes a space."""
_LATER_LINE: Final = re.compile(r"\n(?=.)")
_PLAIN_URL: Final = re.compile(r"https?://[^\s<>|\\]+")
_MARKDOWNIFY: Final[Any] = MarkdownConverter


def to_markdown(soup: BeautifulSoup, *, unwraps_lines: bool) -> str:
    """Convert a page. With `unwraps_lines`, each line end in the source of a paragraph becomes a space.

    Raises:
        ValueError: a heading level has thousands of digits.
    """
    return _written(_Converter().process_tag(soup, {"_unwrapped"} if unwraps_lines else set()))


class _Converter(MarkdownConverter):
    def process_tag(self, node: Tag, parent_tags: set[str] | None = None) -> str:
        """Lay out tables here. Markdownify ignores `rowspan`, and mixes nested rows with the outer ones."""
        parents = parent_tags or set()
        if node.has_attr(LATEX):
            return _formula(node, parents)
        if node.name != "table":
            return str(_MARKDOWNIFY.process_tag(self, node, parents))
        table = read_table(node)
        outside = [self._content(element, parents).strip() for element in table.outside]
        if "_inline" in parents:
            blocks = ["; ".join(self._cell(cell, parents) for cell in row if cell is not None) for row in table.rows]
        elif table.is_layout:
            for cell in table.cells:
                cell.name = "div"  # the content of a cell could have no blocks
            blocks = [self._content(cell, parents).strip() for cell in table.cells]
        else:
            blocks = [_finished(self._pipe_table(table, parents))]
        return "\n\n{}\n\n".format("\n\n".join(filter(None, (*outside, *blocks))))

    def get_conv_fn(self, tag_name: str) -> Callable[..., str] | None:
        """Treat every block as one. In a cell or a heading, which can have no blocks, it becomes a line."""
        convert: Callable[..., str] | None = _MARKDOWNIFY.get_conv_fn(self, tag_name)
        if tag_name not in BLOCK_TAGS and tag_name not in CELL_TAGS:
            return convert

        def convert_block(el: Tag, text: str, parent_tags: set[str]) -> str:
            if "pre" in parent_tags:
                return f"\n{text}" if tag_name == "br" or text.endswith("\n") else f"{text}\n"
            if "_inline" in parent_tags and tag_name != "li":
                return f"\n{text}\n"
            return (convert or self.convert_paragraph)(el, text, parent_tags)

        return convert_block

    def escape(self, text: str, parent_tags: set[str]) -> str:
        """Leave the escaping to the writer."""
        return clean(text.replace("\n", " ") if parent_tags & _UNWRAPPED and "pre" not in parent_tags else text)

    def _pipe_table(self, table: Table, parents: set[str]) -> str:
        rows = [["" if cell is None else self._cell(cell, parents) for cell in row] for row in table.rows]
        return markdown_writer.table(rows if table.has_header or not rows else [[], *rows])

    def _cell(self, cell: Tag, parents: set[str]) -> str:
        lines = self._content(cell, parents | {"td", "_inline"}).split("\n")
        return "\n".join(filter(None, map(str.strip, lines)))

    def _content(self, element: PageElement, parents: set[str]) -> str:
        return str(_MARKDOWNIFY.process_element(self, element, parents))

    def convert_unchanged(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        """Add nothing, because the text is already marked."""
        return text

    def convert_b(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        return _decorated(text, Marks(is_bold=True).wrap, parent_tags)

    def convert_i(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        return _decorated(text, Marks(is_italic=True).wrap, parent_tags)

    def convert_code(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        return _decorated(clean(text), markdown_writer.code, parent_tags)

    def convert_a(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        return _decorated(text, partial(_link, el), parent_tags)

    def convert_img(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        label = " ".join(_attribute(el, "alt").split())
        if parent_tags & {"_inline", "_noformat"}:
            return label
        return markdown_writer.link(label, _attribute(el, "src"), _attribute(el, "title"), is_image=True)

    def convert_video(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        url = _attribute(el, "src") or next((_attribute(source, "src") for source in el.find_all("source")), "")
        return _decorated(text or url, partial(markdown_writer.link, url=url), parent_tags) if url else text

    def convert_heading(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        if "a" in parent_tags and (anchor := el.find_parent("a")):
            text = _decorated(text, partial(_link, anchor), parent_tags)
        return f"\n\n{_finished(markdown_writer.heading(text, int(el.name[1])))}\n\n"

    def convert_paragraph(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        return f"\n\n{text.strip()}\n\n"

    def convert_li(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        is_inline = "_inline" in parent_tags
        content = (text if is_inline else _written(text)).strip()
        marker = f"{el[NUMBER]}. " if el.has_attr(NUMBER) else "- "
        item = marker + _LATER_LINE.sub("\n" + " " * len(marker), content) if content else ""
        return f"\n{item}\n" if is_inline else _finished(item) + "\n"

    def convert_dt(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        return f"\n\n{text.strip()}\n"

    def convert_dd(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        """Leave later lines unindented, because CommonMark has no definitions and would take them for code."""
        if _START in text:
            return self.convert_paragraph(el, text, parent_tags)
        definition = _written(text).strip()
        return f"\n{_finished(f':   {definition}')}\n" if definition else ""

    def convert_list(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        """Keep a list close to the entry that it is in."""
        return ("\n" if "li" in parent_tags else "\n\n") + text.strip() + "\n\n"

    def convert_blockquote(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        quoted = _MARKDOWNIFY.convert_blockquote(self, el, _written(text), parent_tags)
        return f"\n\n{_finished(quoted.strip())}\n\n"

    def convert_hr(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        return f"\n\n{_finished('---')}\n\n"

    def convert_template(self, *_: object, **__: object) -> str:
        """Drop templates. Markdownify drops only scripts and styles."""
        return ""

    def convert_pre(self, el: Tag, text: str, parent_tags: set[str]) -> str:
        """Replace markdownify's version, which takes quadratic time on blank lines."""
        lines = _unmarked(clean(text)).strip("\n").rstrip()
        return f"\n\n{_finished(markdown_writer.code_block(lines))}\n\n" if lines else ""

    convert_del = convert_s = convert_sub = convert_sup = convert_unchanged
    convert_strong = convert_b
    convert_em = convert_i
    convert_kbd = convert_samp = convert_code
    convert_ul = convert_ol = convert_list
    convert_h1 = convert_h2 = convert_h3 = convert_h4 = convert_h5 = convert_h6 = convert_heading
    convert_td = convert_th = convert_tr = convert_caption = convert_paragraph


def _formula(tag: Tag, parent_tags: set[str]) -> str:
    """Write a formula as a block if it has a line of its own and Markdown allows one there, or else within the line."""
    latex = str(tag[LATEX])
    text = str(tag.string or "")
    if not latex:  # it is invisible
        return text
    if tag.name == "div":
        has_marks = text.strip() != latex
        if not has_marks and parent_tags.isdisjoint({"_inline", "_noformat", "a"}):
            return "\n\n" + _finished(f"$$\n{latex}\n$$") + "\n\n"
        text = f"\n{text}\n"
    if "_noformat" in parent_tags:
        return text.replace(latex, f"${latex}$")
    return text.replace(latex, markdown_writer.verbatim(f"${latex}$"))


def _link(anchor: Tag, text: str) -> str:
    url = _attribute(anchor, "href")
    label = text.strip()
    if not url or not label:
        return text
    if label == url and _PLAIN_URL.fullmatch(url):
        return text.replace(label, markdown_writer.verbatim(f"<{url}>"), 1)
    return text.replace(label, markdown_writer.link(label, url, _attribute(anchor, "title")), 1)


def _attribute(tag: Tag, name: str) -> str:
    return clean(str(tag.get(name, "")))


def _decorated(text: str, decorate: Callable[[str], str], parent_tags: set[str]) -> str:
    """Decorate each line that is not finished yet, except in code."""
    if "_noformat" in parent_tags:
        return text
    return _on_paragraphs(text, lambda paragraph: "\n".join(map(decorate, paragraph.split("\n"))))


def _written(text: str) -> str:
    """Return the Markdown of an element's whole content."""
    text = _BETWEEN_TEXT_AND_BLOCK.sub("\n", text)
    return markdown_writer.keep_list_numbers(_unmarked(_on_paragraphs(text, _paragraph)))


def _paragraph(text: str) -> str:
    """Write a paragraph between the line ends that it has."""
    content = text.strip()
    before, _, after = text.partition(content) if content else (text, "", "")
    return "\n" * before.count("\n") + markdown_writer.paragraph(content) + "\n" * after.count("\n")


def _on_paragraphs(text: str, change: Callable[[str], str]) -> str:
    pieces = _BETWEEN_PARAGRAPHS.split(text)
    pieces[::2] = [change(piece) if piece else "" for piece in pieces[::2]]
    return "".join(pieces)


def _finished(markdown: str) -> str:
    return _START + markdown + _END if markdown else ""


def _unmarked(text: str) -> str:
    return text.replace(_START, "").replace(_END, "")
