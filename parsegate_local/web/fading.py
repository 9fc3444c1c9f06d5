"""Warns of hidden text that a browser may fade in.

Such text stays out of the result, because only running the page would tell it from text that nobody ever sees.
"""

import re
from collections import Counter
from collections.abc import Mapping
from enum import Enum, auto
from typing import Final

from bs4.element import Tag

from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.web.css.cascade import Stylesheet

_WARNING: Final = (
    "Some text was left out because it is hidden, but a script, an animation or a missing style sheet may show it. "
    "To include it, open the page in a browser, scroll to its end, and save it as PDF."
)
_MIN_PAGE_LETTERS: Final = 100
"""About two sentences. A shorter pop-up is not the page's content, however little else there is."""
_MAX_POPUP_RATIO: Final = 0.25
"""Of the shown letters. The hidden menus, forms and captions of most real articles stay below it."""
_CONTROL_TAGS: Final = frozenset({"nav", "button", "select", "textarea", "dialog", "svg"})
_CONTROL_ROLES: Final = frozenset({"navigation", "menu", "menubar", "tooltip", "dialog"})
_POPUP_NAME: Final = re.compile(r"preheader|preview.?text|tooltip|dropdown|sub.?menu", re.I)
_TINY: Final = re.compile(r"0[a-z%]*|1p[xt]")


class _Kind(Enum):
    SHOWN = auto()
    FADING = auto()
    """Hidden, although the page leaves room for it."""
    POPUP = auto()
    """Hidden without room of its own. A little of it is a tooltip or a mail's preview, and much of it is content."""
    CONTROL = auto()
    """Part of a menu, a button or an icon, whether hidden or not."""


class FadingText:
    """Counts a page's shown and hidden letters. Add each element before its children, and before it is changed."""

    def __init__(self, page: Tag, stylesheet: Stylesheet) -> None:
        self._may_change = stylesheet.may_change or any(map(_may_change_page, page.find_all(True)))
        self._kinds: dict[int, _Kind] = {}
        self._letters: Counter[_Kind] = Counter()

    def add(self, tag: Tag, properties: Mapping[str, str], text: str, *, is_visible: bool, has_room: bool) -> None:
        """Count the text that stands directly in an element."""
        outer = self._kinds.get(id(tag.parent))
        if outer is _Kind.CONTROL or _is_control(tag):
            kind = _Kind.CONTROL
        elif is_visible:
            kind = _Kind.SHOWN
        elif outer is _Kind.POPUP or not has_room or _is_popup(tag, properties):
            kind = _Kind.POPUP
        else:
            kind = _Kind.FADING
        self._kinds[id(tag)] = kind
        self._letters[kind] += sum(map(str.isalnum, text))

    def warn(self) -> None:
        """Note a caveat if a browser may show content that the result lacks."""
        shown = self._letters[_Kind.SHOWN]
        has_large_popups = self._letters[_Kind.POPUP] > max(shown * _MAX_POPUP_RATIO, _MIN_PAGE_LETTERS)
        lacks_content = has_large_popups or self._letters[_Kind.FADING] > 0
        if lacks_content and self._may_change:
            note_caveat(Caveat.HIDDEN_TEXT, _WARNING)


def _may_change_page(tag: Tag) -> bool:
    if tag.name == "script":
        return "json" not in str(tag.get("type", ""))
    has_handler = any(name.startswith("on") for name in tag.attrs)
    return has_handler or "transition" in str(tag.get("style", ""))


def _is_control(tag: Tag) -> bool:
    return tag.name in _CONTROL_TAGS or tag.get("role") in _CONTROL_ROLES


def _is_popup(tag: Tag, properties: Mapping[str, str]) -> bool:
    """Whether a hidden element lies over the page, is tiny, or has a name that says that it is no content."""
    if properties.get("position") in {"absolute", "fixed"}:
        return True
    if any(_TINY.fullmatch(properties.get(size, "")) for size in ("height", "max-height", "font-size")):
        return True
    return _POPUP_NAME.search(f"{tag.get('id')} {tag.get('class')}") is not None
