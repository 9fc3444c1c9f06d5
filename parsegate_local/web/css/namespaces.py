r"""Rewrites selectors with a namespace, such as `[epub|type]`, for Python's parser, which knows only prefixes.

A sheet and a page each choose their own prefix for a namespace. The result has the page's, as in `[epub\:type]`.
"""

import re
from collections import ChainMap, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from typing import Final

from bs4.element import Tag

from parsegate_local.web.css.declarations import OPAQUE

_XHTML: Final = "http://www.w3.org/1999/xhtml"
_XML: Final = "http://www.w3.org/XML/1998/namespace"
"""Every page has it as `xml`, without declaring that."""
_MAX_PREFIXES: Final = 8
"""For one name. Each makes the selector longer."""
_PREFIX: Final = re.compile(r"[a-z_][\w-]*+")
_DECLARATION: Final = re.compile(r"""([\w-]++)(?!\()\s*+(?:url\(\s*+)?["']?([^\s"')]*+)""", re.I)
_QUALIFIED_NAME: Final = re.compile(
    rf"\[\s*+(?P<attribute_prefix>[\w-]++|\*)\|(?P<attribute>[\w-]++)(?P<test>(?:{OPAQUE}|[^\[\]])*+)\]"
    rf"|(?<![\w-])(?P<element_prefix>[\w-]++)\|(?P<element>[\w-]++|\*)"
    rf"|{OPAQUE}",
    re.S,
)


def read_declaration(arguments: str) -> dict[str, str]:
    """Return the prefix of a `@namespace` rule with its namespace. The result is empty if the rule has no prefix."""
    declaration = _DECLARATION.match(arguments)
    return {declaration[1]: declaration[2]} if declaration else {}


class PagePrefixes:
    """The prefixes in the names of a page's elements and attributes."""

    def __init__(self, tags: Sequence[Tag]) -> None:
        self._tags = tags

    def rewrite(self, selectors: str, declared: Mapping[str, str]) -> str:
        """Return selectors with the page's names. `declared` has the namespaces of their sheet, by prefix."""
        if "|" not in selectors:
            return selectors
        return _QUALIFIED_NAME.sub(lambda found: self._rewritten(found, declared) or found[0], selectors)

    def _rewritten(self, found: re.Match[str], declared: Mapping[str, str]) -> str:
        """Return what replaces a name, or an empty string if the page does not have that name."""
        if found["attribute"]:
            names = self._names(found["attribute_prefix"], found["attribute"], declared)
            return _any_of(f"[{name}{found['test']}]" for name in names)
        if not found["element"]:  # a string
            return ""
        if declared.get(found["element_prefix"]) == _XHTML:
            return found["element"]
        return _any_of(self._names(found["element_prefix"], found["element"], declared))

    def _names(self, prefix: str, name: str, declared: Mapping[str, str]) -> list[str]:
        """Return the names that the page has for one with a sheet's prefix."""
        used = self._prefixes_by_name.get(name.lower(), [])
        if prefix == "*":
            return [name, *(rf"{own}\:{name}" for own in used)]
        if prefix not in declared:
            return []
        # Where a page forgot to declare its prefix, it means the same as in the sheet.
        namespaces = ChainMap(self._namespaces, {prefix.lower(): declared[prefix]})
        return [rf"{own}\:{name}" for own in used if namespaces.get(own) == declared[prefix]]

    @cached_property
    def _namespaces(self) -> dict[str, str]:
        attributes = (attribute for tag in self._tags for attribute in tag.attrs.items())
        declared = {name.removeprefix("xmlns:"): str(value) for name, value in attributes if name.startswith("xmlns:")}
        return declared | {"xml": _XML}

    @cached_property
    def _prefixes_by_name(self) -> dict[str, list[str]]:
        prefixes = defaultdict[str, list[str]](list)
        for full_name in dict.fromkeys(name for tag in self._tags for name in (tag.name, *tag.attrs)):
            prefix, colon, name = full_name.partition(":")
            if colon and _PREFIX.fullmatch(prefix) and len(prefixes[name]) < _MAX_PREFIXES:
                prefixes[name].append(prefix)
        return prefixes


def _any_of(selectors: Iterable[str]) -> str:
    listed = list(selectors)
    return f":is({','.join(listed)})" if len(listed) > 1 else "".join(listed)
