"""The names that apps send for their users.

A name is untrusted text that is only displayed. It is stored on each document, so deleting the documents removes it.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from peewee import Select, ValuesList

from models.db.database import is_postgres, reading
from models.tables import Document


@dataclass(frozen=True)
class UserName:
    """What an app calls a user. If it sent only an e-mail address, that is the name too."""

    name: str
    email: str | None = None


def record_user_name(document_id: UUID, user: UserName) -> None:
    """Store the name of a new document's user. Call it in the transaction that creates the document."""
    Document.update(user_name=user.name, user_email=user.email).where(Document.document_id == document_id).execute()


def latest_user_names(user_ids: Collection[UUID], tenant: str | None) -> dict[UUID, UserName]:
    """Return the name on each user's newest document that has one, in one query.

    Args:
        tenant: only this tenant's documents count, since a UUID may be used in several. None for every tenant.
    """
    if not user_ids:
        return {}
    wanted: Any = ValuesList([(user_id.hex,) for user_id in user_ids]).cte("wanted", columns=["user_id"])
    wanted_id = wanted.c.user_id.cast("UUID") if is_postgres() else wanted.c.user_id
    named: Any = Document.alias()
    newest = named.select(named.document_id).where(named.user_id == wanted_id, named.user_name.is_null(False))
    if tenant is not None:
        newest = newest.where(named.tenant == tenant)
    newest_of_each = Select([wanted], [newest.order_by(named.created_at.desc()).limit(1)])
    query: Any = Document.select(Document.user_id, Document.user_name, Document.user_email)
    query = query.where(Document.document_id.in_(newest_of_each)).with_cte(wanted)
    with reading():
        return {user_id: UserName(name, email) for user_id, name, email in query.tuples()}
