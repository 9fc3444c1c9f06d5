"""The tag `local-only`: a document that has it is parsed locally and never uploaded, whatever the mode.

`domain.job.transitions` enforces this, by refusing to start the upload. Every job of such a document has the tag.
"""

import re
from collections.abc import Iterable, Sequence
from typing import Final, Protocol

from domain.settings import Mode

LOCAL_ONLY_TAG: Final = "local-only"
_SPELLINGS: Final = re.compile("local.?only", re.IGNORECASE)
"""`Local_Only` and `localOnly` count too, because nothing would warn its sender before the upload."""
_LIST_SEPARATOR: Final = re.compile(r"[,;|\r\n]")
"""A space is none, because of tags such as `not local-only`."""
_LIST_NOTATION: Final = " \t\r\n[]\"'"


class Tagged(Protocol):
    """A submission or a job."""

    @property
    def tags(self) -> Sequence[str]: ...

    @property
    def mode(self) -> Mode | None: ...


def has_local_only_tag(tags: Iterable[str]) -> bool:
    """True if one of the tags forbids the upload."""
    return any(_SPELLINGS.fullmatch(tag) for tag in tags)


def mentions_local_only_tag(value: object) -> bool:
    """True if the tag occurs in a field that was not validated, such as comma-separated text or a list."""
    return _SPELLINGS.search(str(value)) is not None


def with_local_only_tag(tags: Sequence[str]) -> list[str]:
    """The tags, including one that forbids the upload."""
    return list(tags) if has_local_only_tag(tags) else [*tags, LOCAL_ONLY_TAG]


def with_intended_local_only_tag(tags: tuple[str, ...]) -> tuple[str, ...]:
    """The tags, with `local-only` added if one of them is a list that has it, such as `a; local-only` or JSON text."""
    items = (item.strip(_LIST_NOTATION) for tag in tags for item in _LIST_SEPARATOR.split(tag))
    return tuple(with_local_only_tag(tags)) if has_local_only_tag(items) else tags


def own_mode(request: Tagged) -> Mode | None:
    """The mode that a submission or job has by its tag or its own choice. None if it follows the server's."""
    if has_local_only_tag(request.tags):
        return Mode.LOCAL
    return request.mode
