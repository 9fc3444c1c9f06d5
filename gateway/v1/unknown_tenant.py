"""The note with which an empty list or report says that its `tenant` matches nothing."""

from typing import Annotated, Protocol

from pydantic import Field

from domain.reach import Reach
from gateway.http.responses import Omittable
from models.admin.unknown_names import tenant_note

UnknownTenantNote = Annotated[
    Omittable[str], Field(description="Present if no tenant has the name in `tenant`. It names a near match.")
]


class _HasNote(Protocol):
    note: UnknownTenantNote


def add_tenant_note(response: _HasNote, reach: Reach) -> None:
    """Query the database for the note. A token of one tenant never gets one, because its tenant exists."""
    if (note := tenant_note(reach.tenant)) is not None:
        response.note = note
