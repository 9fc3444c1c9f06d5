"""Finds what a caller's id names for a deletion: documents, and a file with its versions."""

from collections.abc import Sequence
from dataclasses import dataclass

from peewee import JOIN

from domain.job.submission import Submission
from domain.reach import Reach
from models.db.database import reading
from models.jobs.records import find_document
from models.tables import Document, Erasure, VersionedFile
from models.versions import files


@dataclass(frozen=True)
class Targets:
    """What an id names in one tenant, as far as the caller can see it.

    Attributes:
        documents: the document or block with the id. A private token's id may name a second one, which a message or
            another kind of token submitted for its user.
        file: the file that has the id as its name.
    """

    documents: Sequence[Document]
    file: VersionedFile | None

    def __bool__(self) -> bool:
        return bool(self.documents) or self.file is not None


def find_targets(named: Submission, reach: Reach) -> Targets:
    """Look up the `document_id` of a submission. `reach` must be limited to its tenant."""
    names = [named, named.as_private(has_private_id=False)] if named.is_private else [named]
    found = filter(None, (find_document(name.document_uuid) for name in names))
    documents = [document for document in found if reach.covers(document.tenant, document.user_id)]
    file = files.find_file(files.file_id_of(named.tenant, named.document_id))
    is_visible = file is not None and reach.covers(file.tenant, file.user_id)
    return Targets(documents, file if is_visible else None)


def is_in_use_elsewhere(named: Submission) -> bool:
    """Whether another tenant has a document or a file with this id that nobody has deleted."""
    namesakes = (
        Document.select(Document.document_id)
        .join(Erasure, JOIN.LEFT_OUTER)
        .where(
            Document.external_id == str(named.document_id),
            Document.tenant != named.tenant,
            Erasure.requested_at.is_null(),
        )
    )
    with reading():
        return bool(namesakes.exists()) or files.is_name_in_use_elsewhere(named.document_id, named.tenant)
