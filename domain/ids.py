"""Ids: UUIDs as strings, and the ids that callers give to their documents and users.

Tables, store paths and the provider know a document or user only by a UUID. A caller's UUID is used as it is. Any other
id is hashed with its tenant (`internal_id`), and the text is stored beside the result, to be returned as given.
A document id that a private token chooses, UUID or not, is hashed with its user too (`private_id`).
"""

import os
import re
from hashlib import sha256
from typing import Annotated, Final
from uuid import UUID

from pydantic import PlainSerializer, PlainValidator, TypeAdapter, ValidationError, WithJsonSchema
from pydantic_core import PydanticCustomError

UUID_TEXT: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
"""A UUID in its canonical lower-case form."""

DEFAULT_TENANT: Final = "default"
NO_USER: Final = UUID(int=0)
"""The `user_id` of submissions that have none."""
DELETED_USER: Final = "deleted"
"""Stands for the id of each user of a deleted tenant."""
MAX_ID_CHARS: Final = 128
ID_RULE: Final = f"a string of 1 to {MAX_ID_CHARS} characters without control characters"
PLAIN_TEXT_PATTERN: Final = r"^[^\u0000-\u001f\u007f-\u009f]+$"
"""`is_plain_text` for JSON Schema."""
ID_SCHEMA: Final = {"type": "string", "minLength": 1, "maxLength": MAX_ID_CHARS, "pattern": PLAIN_TEXT_PATTERN}

_NOT_PLAIN: Final = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
_UUID: Final = TypeAdapter(UUID)
# Derived ids are version 8 UUIDs (RFC 9562) that end in a fixed marker. The other 90 bits are the hash.
_DERIVED_MASK: Final = UUID("00000000-0000-f000-c000-0000ffffffff").int
_DERIVED_BITS: Final = UUID("00000000-0000-8000-8000-00007067a7e1").int

_IDS_PER_BATCH: Final = 64
_VARIANTS: Final = dict(zip("0123456789abcdef", "89ab" * 4, strict=True))
_unused_ids: Final[list[str]] = []
# A forked process must not hand out its parent's ids.
os.register_at_fork(after_in_child=_unused_ids.clear)


def new_id() -> str:
    """Return a random version 4 UUID (RFC 9562) as a string. They are made in batches, which saves system calls."""
    while True:
        try:
            return _unused_ids.pop()
        except IndexError:
            _unused_ids.extend(_make_ids())


def _make_ids() -> list[str]:
    digits = os.urandom(16 * _IDS_PER_BATCH).hex()
    pieces = [digits[at : at + 32] for at in range(0, len(digits), 32)]
    return [
        f"{piece[:8]}-{piece[8:12]}-4{piece[13:16]}-{_VARIANTS[piece[16]]}{piece[17:20]}-{piece[20:]}"
        for piece in pieces
    ]


def is_plain_text(text: str, max_chars: int) -> bool:
    """Whether the text has 1 to `max_chars` characters, and no control character or unpaired surrogate."""
    return 0 < len(text) <= max_chars and not _NOT_PLAIN.search(text)


def parse_caller_id(given: object) -> UUID | str:
    """Parse a caller's id: a UUID in any usual spelling becomes a `UUID`, and anything else is text.

    A UUID of the derived kind is text too, so no caller can name another tenant's document or user by computing it.

    Raises:
        ValueError: the id breaks `ID_RULE`. An integer is accepted as its digits.
    """
    text = str(given) if isinstance(given, UUID | int) and not isinstance(given, bool) else given
    if not isinstance(text, str) or not is_plain_text(text, MAX_ID_CHARS):
        raise PydanticCustomError("caller_id", "must be {rule}", {"rule": ID_RULE})
    try:
        uuid = _UUID.validate_python(text)
    except ValidationError:
        return text
    return text if is_derived(uuid) else uuid


CallerId = Annotated[
    UUID | str,
    PlainValidator(parse_caller_id),
    PlainSerializer(str, return_type=str, when_used="json"),
    WithJsonSchema({"anyOf": [ID_SCHEMA, {"type": "integer", "format": "int64"}]}),
]
"""A document's or user's id from `parse_caller_id`. `str` gives the form that the caller sees."""


def loose_uuid(text: str) -> UUID | None:
    """Read a UUID as filters, budget names and ``--user`` do, which ignore misplaced hyphens and braces."""
    try:
        uuid = UUID(text)
    except ValueError:
        return None
    return None if is_derived(uuid) else uuid


def internal_id(tenant: str, given: CallerId) -> UUID:
    """The UUID under which a caller's id is stored. The derivation must never change."""
    if isinstance(given, UUID):
        return given
    # The id has no NUL, so no two pairs give the same text.
    digest = sha256(f"{tenant}\0{given}".encode()).digest()
    return UUID(int=int.from_bytes(digest[:16]) & ~_DERIVED_MASK | _DERIVED_BITS)


def private_id(tenant: str, user_id: UUID, given: CallerId) -> UUID:
    """The UUID under which a private token's document id is stored, so that it meets no other user's ids.

    The derivation must never change.
    """
    return internal_id(tenant, f"{user_id}\0{given}")


def external_id(given: CallerId | None) -> str | None:
    """The text to store beside `internal_id`; None for a UUID."""
    return given if isinstance(given, str) else None


def is_derived(uuid: UUID) -> bool:
    """Whether a UUID is of the kind that `internal_id` derives from text."""
    return uuid.int & _DERIVED_MASK == _DERIVED_BITS


def token_digest(token: str) -> str:
    """The hash by which the database knows a bearer token."""
    return sha256(token.encode()).hexdigest()
