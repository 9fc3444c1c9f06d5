"""Marks raised, lowered and struck-out text, so that 2⁸ never reads as 28, nor a corrected price as 4539.

A reader wraps such text in Unicode noncharacters, which pass through the conversion libraries as ordinary text. They
are replaced at the end: in Markdown by the provider's ``<sup>``, ``<sub>`` and ``~~``, and in plain text by raised or
lowered characters and ``~~``. Bold and italic text is marked in the same way, for `markdown_writer`.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import groupby
from typing import Final, Literal

Script = Literal["", "sup", "sub"]

_OPENING: Final = {"sup": "\ufdd1", "sub": "\ufdd2", "struck": "\ufdd3", "bold": "\ufddc", "italic": "\ufddd"}
_CLOSING: Final = {"sup": "\ufdd4", "sub": "\ufdd5", "struck": "\ufdd6", "bold": "\ufdde", "italic": "\ufddf"}
_CHANGES: Final = {mark: (name, 1) for name, mark in _OPENING.items()} | {
    mark: (name, -1) for name, mark in _CLOSING.items()
}
_MARK: Final = re.compile("([\ufdd1-\ufdd6\ufddc-\ufddf])")
_LINE_CONTENT: Final = re.compile(r"\S(?:[^\n]*\S)?")
_SMALL_CHARACTERS: Final = {
    "sup": dict(zip("0123456789+-−=()", "⁰¹²³⁴⁵⁶⁷⁸⁹⁺⁻⁻⁼⁽⁾", strict=True)),
    "sub": dict(zip("0123456789+-−=()", "₀₁₂₃₄₅₆₇₈₉₊₋₋₌₍₎", strict=True)),
}
_SAME_ON_THE_LINE: Final = re.compile(r"st|nd|rd|th|er|re|ème|[®™©*†‡§°]+|\[[^\[\]]*\]")
"""Raised text that means the same when it is not raised: ordinal endings, symbols and bracketed references."""


@dataclass(frozen=True, slots=True)
class Marks:
    """The formatting of a piece of text."""

    script: Script = ""
    is_struck: bool = False
    is_bold: bool = False
    is_italic: bool = False

    @property
    def opening(self) -> str:
        """The characters that go before the text."""
        emphasis = _OPENING["bold"] * self.is_bold + _OPENING["italic"] * self.is_italic
        return emphasis + _OPENING["struck"] * self.is_struck + _OPENING.get(self.script, "")

    @property
    def closing(self) -> str:
        """The characters that go after the text."""
        emphasis = _CLOSING["italic"] * self.is_italic + _CLOSING["bold"] * self.is_bold
        return _CLOSING.get(self.script, "") + _CLOSING["struck"] * self.is_struck + emphasis

    def wrap(self, text: str) -> str:
        """Mark each line of a text, leaving the white space around it outside."""
        if not (self.script or self.is_struck or self.is_bold or self.is_italic):
            return text
        return _LINE_CONTENT.sub(lambda line: self.opening + line[0] + self.closing, text)


def join_marks(text: str) -> str:
    """Remove the marks between neighbours that have the same ones."""
    for name in ("struck", "sup", "sub"):
        text = text.replace(_CLOSING[name] + _OPENING[name], "")
    return text


def marks_to_markdown(text: str) -> str:
    """Replace the marks in a text with Markdown, except those of emphasis, which are dropped."""
    return _replace_marks(text, lambda script, content: f"<{script}>{content}</{script}>")


def marks_to_plain(text: str) -> str:
    """Replace the marks in a text with their plain form, such as 10⁹, H₂O, 2^(n+1) and ~~45~~."""
    return _replace_marks(text, _plain_script)


def _plain_script(script: str, content: str) -> str:
    small = _SMALL_CHARACTERS[script]
    if all(character in small for character in content):
        return "".join(small[character] for character in content)
    if script == "sub":
        return f"_({content})"
    return content if _SAME_ON_THE_LINE.fullmatch(content) else f"^({content})"


def _replace_marks(text: str, write_script: Callable[[str, str], str]) -> str:
    if not _MARK.search(text):
        return text
    parts: list[str] = []
    for is_struck, runs in groupby(marked_runs(text), lambda run: run[0].is_struck):
        part = "".join(
            _write_run(script, "".join(content for _, content in same), write_script)
            for script, same in groupby(runs, lambda run: run[0].script)
        )
        if is_struck:
            part = _LINE_CONTENT.sub(r"~~\g<0>~~", part)
        if parts and _blocks_tildes(parts[-1], part):
            parts.append(" ")
        parts.append(part)
    return "".join(parts)


def _write_run(script: str, content: str, write_script: Callable[[str, str], str]) -> str:
    if not script:
        return content
    return _LINE_CONTENT.sub(lambda line: write_script(script, line[0]), content)


def _blocks_tildes(before: str, after: str) -> bool:
    """Whether ``~~`` has punctuation inside and a letter or digit outside, in which case Markdown ignores it."""
    if after.startswith("~~"):
        return before[-1].isalnum() and not after[2:3].isalnum()
    return before.endswith("~~") and after[0].isalnum() and not before[-3:-2].isalnum()


def marked_runs(text: str) -> Iterator[tuple[Marks, str]]:
    """Yield each piece of text with its marks. Marks may be nested."""
    depths: Counter[str] = Counter()
    for piece in filter(None, _MARK.split(text)):
        if piece in _CHANGES:
            name, change = _CHANGES[piece]
            depths[name] = max(0, depths[name] + change)
            continue
        script: Script = ""
        if depths["sup"] or depths["sub"]:
            script = "sup" if depths["sup"] else "sub"
        yield Marks(script, depths["struck"] > 0, depths["bold"] > 0, depths["italic"] > 0), piece
