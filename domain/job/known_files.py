"""The rule that an earlier tag or choice of local mode keeps a file's bytes local, under any name.

It binds the commands, the dashboard's upload, retries and redos. A program's submission gets what it asks for.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Any

from domain.job.local_only import with_local_only_tag


class Restriction(StrEnum):
    """Why a file stays local: a document with its bytes has the tag `local-only`, or local mode was chosen for it."""

    TAG = "tag"
    CHOICE = "choice"


@dataclass
class KnownFiles:
    """What a server remembers about some files, by their SHA-256 or URL.

    Attributes:
        tagged: for each file that has the tag `local-only`, the jobs of its documents. None stands for a colleague's.
        kept_local: local mode was chosen for these, and the provider has not parsed them.
    """

    tagged: dict[str, list[str | None]] = field(default_factory=dict)
    kept_local: set[str] = field(default_factory=set)

    def restriction_of(self, file: str, *, lifts_choice: bool = False) -> Restriction | None:
        """Why a file must not be uploaded. A request can lift a choice, but never a tag."""
        if file in self.tagged:
            return Restriction.TAG
        if file in self.kept_local and not lifts_choice:
            return Restriction.CHOICE
        return None


def restricted_fields(fields: Mapping[str, Any], restriction: Restriction | None) -> dict[str, Any]:
    """A submission's fields, with those that make the server obey the restriction."""
    if restriction is Restriction.TAG:
        return {**fields, "tags": with_local_only_tag(fields.get("tags", ()))}
    if restriction is Restriction.CHOICE and fields.get("keep_local") is not True:
        return {**fields, "keep_local": True, "inherits_choice": True}
    return dict(fields)
