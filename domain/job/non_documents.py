"""The rule that a job with `documents_only` uploads nothing but a document, whatever its mode.

A private key, text that holds one, a ``.json`` file and plain text under a name that is not a document's are often
settings or secrets, which a command picks up with the documents around them. So are the databases and archives, of a
type that no parser reads. `parsegate_local.file_types.non_documents` detects them, and `domain.job.local_kinds` has
them parsed locally.
"""

from typing import Final

from domain.job.document_extensions import UNPACK_ARCHIVE, has_archive_extension, is_never_zipped
from domain.job.documents import NON_DOCUMENT
from domain.job.rows import JobRow

WHAT_IS_NO_DOCUMENT: Final = (
    "a private key, text that holds one, JSON, or plain text under a name that is not a document's"
)
HOW_TO_SEND: Final = "To send it to LlamaParse, name it as the only input, with --mode real."
NON_DOCUMENT_WARNING: Final = (
    f"The file is parsed locally and is not uploaded, because it is {WHAT_IS_NO_DOCUMENT}. {HOW_TO_SEND}"
)
_EARLIER_WARNING: Final = (
    "The file is parsed locally and is not uploaded, because it is a private key, JSON, or plain text under a name "
    "that is not a document's. To send it to LlamaParse, name it as the only input, with --mode real."
)
PRIVATE_KEY_WARNING: Final = (
    "The file is parsed locally and is not uploaded, because it is a private key, or holds one."
)
PUBLIC_KEY_WARNING: Final = (
    "The file is parsed locally and is not uploaded, because it is a public key or a certificate."
)
NON_DOCUMENT_WARNINGS: Final = frozenset(
    {NON_DOCUMENT_WARNING, PRIVATE_KEY_WARNING, PUBLIC_KEY_WARNING, _EARLIER_WARNING}
)
"""Every wording that a stored result may have."""
NON_DOCUMENT_NOT_UPLOADED: Final = f"It was not uploaded, because it is {WHAT_IS_NO_DOCUMENT}. {HOW_TO_SEND}"
"""Ends a refusal."""
UNKNOWN_TYPE_NOT_UPLOADED: Final = (
    "It is not a document, so it was not uploaded: neither its name nor its content is of a type that LlamaParse reads."
)
"""The whole refusal of such a file. It gives no way to send it, because the provider would refuse it too."""
PRIVATE_KEY_NOT_UPLOADED: Final = "It is a private key, so it was not uploaded. No parser reads a key in this format."
"""The whole refusal of a binary key."""
MISNAMED_KEY_NOT_UPLOADED: Final = (
    "It is a private key, or holds one, so it was not uploaded. It is not the kind of document that its name says."
)
"""The whole refusal of a key that the local parser took for a damaged document, such as ``key.pdf``."""


def refusal_of_unknown_type(filename: str, *, has_private_key: bool) -> str:
    """Say why a non-document that no parser reads gets no result."""
    if has_private_key:
        return PRIVATE_KEY_NOT_UPLOADED
    if has_archive_extension(filename):
        return f"It is not a document, so it was not uploaded. {UNPACK_ARCHIVE}"
    if is_never_zipped(filename):
        return f"It is a ZIP archive, despite its name, so it was not uploaded. {UNPACK_ARCHIVE}"
    return UNKNOWN_TYPE_NOT_UPLOADED


def is_non_document(job: JobRow) -> bool:
    """True if a job was priced by the rule."""
    return job.page_count is not None and job.page_count.get("kind") == NON_DOCUMENT
