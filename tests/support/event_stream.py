"""Reads server-sent events."""

import json
from collections.abc import Iterator
from typing import Any


def events(lines: Iterator[str]) -> Iterator[dict[str, Any]]:
    """The events of a stream, `data` as JSON."""
    found: dict[str, Any] = {}
    for line in lines:
        name, _, value = line.partition(": ")
        if not line and found:
            yield found | {"data": json.loads(found["data"])}
            found = {}
        elif line and name:
            found[name] = value
