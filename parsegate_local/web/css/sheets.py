"""Collects the rules of a page's style sheets, in their order and with their conditions."""

import re
import sys
from collections.abc import Sequence
from typing import Final, NamedTuple

from bs4.element import Tag

from parsegate_local.web.css.declarations import OPAQUE, without_comments
from parsegate_local.web.css.media import Applies, media_applies
from parsegate_local.web.css.namespaces import PagePrefixes, read_declaration
from parsegate_local.web.css.selectors import split_selectors
from parsegate_local.web.linked_files import LinkedFiles

UNLAYERED: Final = (sys.maxsize,)
"""The rank of the rules outside any `@layer`, which win over those inside."""

_MAX_REPEATED_CHARACTERS: Final = 500_000
"""What may be read again, because a page links to the same sheet more than once."""
_MAX_NESTING: Final = 8
"""Of imports, of rules, and of the parts of a layer's name."""
_MAX_NESTED_SELECTOR_CHARACTERS: Final = 2000
"""Each level of nested rules can multiply a selector's length."""
_STATEMENT: Final = re.compile(rf"""((?:[^{{}};"'\\(]++|{OPAQUE}|[(\\])*+)([{{}};]|\Z)""", re.S)
_OPAQUE: Final = re.compile(OPAQUE, re.S)
_WRAPPER: Final = re.compile(r"<!--|-->")
_AT_RULE: Final = re.compile(r"@([\w-]*)\s*(.*)", re.S)
_IMPORT: Final = re.compile(r"""(?:url\(\s*+)?("[^"]*"|'[^']*'|[^\s)]*)\s*\)?\s*(.*)""", re.I | re.S)
_SUPPORTED_EVERYWHERE: Final = re.compile(r"\(\s*display\s*:\s*(?:block|flex|grid)\s*\)", re.I)
_PARENT: Final = re.compile(r"(?<!\\)&")


class Scope(NamedTuple):
    """What the blocks around a declaration say about it."""

    applies: Applies
    layer: tuple[int, ...] = UNLAYERED
    selectors: str = ""
    depth: int = 0

    def only_if(self, condition: Applies) -> Scope:
        """Return the scope within one more condition."""
        return self._replace(applies=min(self.applies, condition))


class Sheets:
    """The style sheets that may apply on a desktop screen.

    Attributes:
        blocks: the scope and the declarations of each rule.
        has_links: the page links to a sheet, or imports one.
        is_incomplete: such a sheet is missing.
        has_animations: a sheet has key frames or a transition.
    """

    def __init__(self, tags: Sequence[Tag], files: LinkedFiles) -> None:
        self.blocks: list[tuple[Scope, str]] = []
        self.has_links = False
        self.is_incomplete = False
        self.has_animations = False
        self._seen_addresses: set[str] = set()
        self._repeated_characters = 0
        self._importing: list[str] = []
        self._layers: dict[tuple[tuple[int, ...], str], int] = {}
        self._prefixes = PagePrefixes(tags)
        preferred_title = ""
        for tag in filter(_is_sheet, tags):
            title = str(tag.get("title", ""))
            preferred_title = preferred_title or title
            if title not in {"", preferred_title}:
                continue  # an alternative that the user must choose
            scope = Scope(media_applies(str(tag.get("media", ""))))
            if tag.parent is not None and tag.parent.name == "noscript":
                scope = scope.only_if(Applies.MAYBE)
            if tag.name == "style":
                self._read(tag.get_text(), scope, files)
            else:
                self._read_link(str(tag.get("href", "")), scope, files)

    def _read_link(self, link: str, scope: Scope, files: LinkedFiles) -> None:
        target = files.follow(link)
        if scope.applies is Applies.NO or target.address in self._importing:
            return
        self.has_links = True
        is_repeat = target.address in self._seen_addresses
        is_repeated_too_often = is_repeat and self._repeated_characters > _MAX_REPEATED_CHARACTERS
        is_too_deep = len(self._importing) >= _MAX_NESTING
        css = None if is_repeated_too_often or is_too_deep else files.text_of(link)
        if css is None:
            self.is_incomplete = True
            return
        if is_repeat:
            self._repeated_characters += len(css)
        self._seen_addresses.add(target.address)
        self._importing.append(target.address)
        self._read(css, scope, target)
        self._importing.pop()

    def _read(self, css: str, outermost: Scope, files: LinkedFiles) -> None:
        self.has_animations |= "keyframes" in css or "transition" in css
        scopes = [outermost]
        declarations: list[str] = []
        namespaces: dict[str, str] = {}
        may_import = True
        understood = Applies.YES
        for statement in _STATEMENT.finditer(_WRAPPER.sub("", without_comments(css))):
            text, end = statement[1].strip(), statement[2]
            if _leaves_bracket_open(text):  # a browser skips everything up to the closing one
                understood = Applies.MAYBE
            scope = scopes[-1] if understood is Applies.YES else scopes[-1].only_if(understood)
            if end != "{" and text.startswith("@"):
                self._read_at_statement(text, scope, files, namespaces, may_import=may_import)
            elif end != "{":
                declarations.append(text)
            if end == ";":
                continue
            if scope.selectors and any(declarations) and scope.applies is not Applies.NO:
                self.blocks.append((scope, ";".join(declarations)))
            if end == "{":
                follows_stray_text = bool(declarations) and not scope.selectors
                prelude = self._prefixes.rewrite(text, namespaces)
                scopes.append(self._enter(prelude, scope.only_if(Applies.MAYBE) if follows_stray_text else scope))
                may_import = False
            elif len(scopes) > 1:
                scopes.pop()
            else:
                continue  # a stray brace spoils the next rule, as a stray semicolon does
            declarations = []

    def _read_at_statement(
        self, text: str, scope: Scope, files: LinkedFiles, namespaces: dict[str, str], *, may_import: bool
    ) -> None:
        """Apply a rule without a block. A namespace is added to `namespaces`, which holds for one sheet."""
        keyword, arguments = _split_at_rule(text)
        if keyword == "layer":
            for name in arguments.split(","):
                self._layer(name.strip(), scope)
        elif keyword == "namespace":
            namespaces.update(read_declaration(arguments))
        elif keyword == "import" and may_import and (imported := _IMPORT.match(arguments)):
            link, conditions = imported.groups()
            applies = Applies.MAYBE if conditions.startswith("layer") else media_applies(conditions)
            self._read_link(link.strip("\"'"), scope.only_if(applies), files)

    def _enter(self, prelude: str, outer: Scope) -> Scope:
        """Return the scope within a block."""
        keyword, arguments = _split_at_rule(prelude)
        if not keyword:
            return _nest(prelude, outer)
        if keyword == "media":
            return outer.only_if(media_applies(arguments))
        if keyword == "layer":
            return outer._replace(layer=self._layer(arguments or str(len(self._layers)), outer))
        if keyword == "supports" and _SUPPORTED_EVERYWHERE.fullmatch(arguments):
            return outer
        return outer.only_if(Applies.MAYBE if keyword in {"supports", "container", "scope"} else Applies.NO)

    def _layer(self, name: str, outer: Scope) -> tuple[int, ...]:
        """Return a layer's rank, which its first mention decides."""
        rank = outer.layer[:-1]
        for part in name.split(".")[: _MAX_NESTING - len(rank)]:
            rank += (self._layers.setdefault((rank, part), len(self._layers)),)
        return rank + UNLAYERED


def _is_sheet(tag: Tag) -> bool:
    if tag.name not in {"style", "link"}:
        return False
    media_type = str(tag.get("type", "")).partition(";")[0].strip().lower()
    if media_type not in {"", "text/css"}:
        return False
    if tag.name == "style":
        return True
    relations = {relation.lower() for relation in tag.get_attribute_list("rel")}
    return "stylesheet" in relations and "alternate" not in relations and not tag.has_attr("disabled")


def _leaves_bracket_open(text: str) -> bool:
    if "(" not in text and "[" not in text:
        return False
    bare = _OPAQUE.sub("", text)
    return bare.count("(") > bare.count(")") or bare.count("[") > bare.count("]")


def _split_at_rule(text: str) -> tuple[str, str]:
    rule = _AT_RULE.match(text)
    return (rule[1].lower(), rule[2]) if rule else ("", "")


def _nest(selectors: str, outer: Scope) -> Scope:
    """Return the scope of a rule, with the selectors of the rule around it written out."""
    if not outer.selectors:
        return Scope(outer.applies, outer.layer, selectors)
    nested = ",".join(own if _PARENT.search(own) else f"& {own}" for own in split_selectors(selectors))
    is_too_long = nested.count("&") * len(outer.selectors) > _MAX_NESTED_SELECTOR_CHARACTERS
    if is_too_long or outer.depth >= _MAX_NESTING:
        return outer.only_if(Applies.MAYBE)._replace(selectors="*")
    is_one_name = re.fullmatch(r"[#.](?:[\w-]|\\.)+", outer.selectors) and not re.search(r"&[\w-]", nested)
    parent = outer.selectors if is_one_name else f":is({outer.selectors})"  # a bare name can be indexed
    return outer._replace(selectors=parent.join(_PARENT.split(nested)), depth=outer.depth + 1)
