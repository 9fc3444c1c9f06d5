"""Reads the elements of charts and diagrams, of which nearly all are optional."""

from xml.etree.ElementTree import Element

from parsegate_local.office.package import child, local_name


def children(parent: Element | None, *names: str) -> list[Element]:
    """Return the children with these local names."""
    if parent is None:
        return []
    return [found for found in parent if local_name(found) in names]


def shown_descendants(parent: Element, *names: str) -> list[Element]:
    """Return the elements with these local names, except in extensions, where a chart keeps what a filter hides."""
    found = []
    for element in parent:
        name = local_name(element)
        if name in names:
            found.append(element)
        elif name != "extLst":
            found += shown_descendants(element, *names)
    return found


def setting(parent: Element | None, name: str) -> str:
    """Return the value of a child such as ``<c:grouping val="stacked"/>``, or an empty string."""
    found = child(parent, name)
    return "" if found is None else found.get("val", "")


def is_on(parent: Element | None, name: str) -> bool:
    """Whether a switch is on. One that is present without a value is."""
    found = child(parent, name)
    return found is not None and found.get("val", "1") in {"1", "true"}


def whole_number(text: str | None, default: int = 0) -> int:
    """Parse an index or a position."""
    try:
        return int(text or "")
    except ValueError:
        return default
