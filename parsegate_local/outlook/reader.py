"""Reads an item of Outlook as one page, in the form of any other e-mail. Attachments are named, but not read."""

import io
import struct
from collections.abc import Iterator
from typing import BinaryIO, Final

import olefile

from domain.errors import DocumentRefused
from domain.job.documents import ParsedPage
from parsegate_local.caveats import Caveat, note_caveat
from parsegate_local.file_types.file_kind import file_suffix
from parsegate_local.file_types.outlook_items import is_outlook_item
from parsegate_local.file_types.text_kind import is_mail_source
from parsegate_local.outlook.appointments import read_appointment
from parsegate_local.outlook.body import read_body
from parsegate_local.outlook.headers import read_headers
from parsegate_local.outlook.properties import OutlookFile, Properties, Tag
from parsegate_local.text.mail import encrypted_error, read_mail, read_part
from parsegate_local.text.mail_fields import list_attachments, list_fields
from parsegate_local.text.mime import message_from_bytes
from parsegate_local.writing.sections import join_sections

_APPOINTMENT_CLASSES: Final = ("ipm.appointment", "ipm.schedule.", "ipm.ole.class.{00061055-")
"""The last is that of a changed date within a series."""
_MESSAGE_CLASSES: Final = ("ipm.note", "ipm.post", "ipm.stickynote", "ipm.document", "ipm.outlook.recall", "report.")
_OTHER_CLASSES: Final = {
    "ipm.contact": "a contact",
    "ipm.distlist": "a contact group",
    "ipm.task": "a task",
    "ipm.activity": "a journal entry",
}
_READ_ERRORS: Final = (OSError, ArithmeticError, LookupError, ValueError, struct.error)
"""olefile raises all of these for a damaged file."""


def read_outlook_item(content: BinaryIO) -> list[ParsedPage]:
    """Return the headers, the body and the names of the attachments.

    Raises:
        DocumentRefused: UNSUPPORTED_FILE_TYPE (encrypted or damaged) or DOCUMENT_TOO_LARGE.
    """
    try:
        return _read_file(content, olefile.DEFECT_INCORRECT)
    except _READ_ERRORS:
        note_caveat(Caveat.DAMAGED_ITEM, "Text may be missing, because the Outlook file is damaged.")
    try:
        return _read_file(content, olefile.DEFECT_FATAL)
    except _READ_ERRORS as error:
        raise DocumentRefused(
            "The Outlook file is damaged or incomplete. Save it again from Outlook.", reason="UNSUPPORTED_FILE_TYPE"
        ) from error


def _read_file(content: BinaryIO, least_defect: int) -> list[ParsedPage]:
    """Read a file, and raise one of `_READ_ERRORS` at a defect that is at least this bad."""
    content.seek(0)
    try:
        with olefile.OleFileIO(content, raise_defects=least_defect) as container:
            return [join_sections(list(_item(OutlookFile(container).item())))]
    except RecursionError:
        raise DocumentRefused("The e-mail is too deeply nested.", reason="DOCUMENT_TOO_LARGE") from None


def _item(item: Properties) -> Iterator[ParsedPage]:
    kind = item.line(Tag.MESSAGE_CLASS).lower() or "ipm.note"
    fields = read_headers(item)
    if kind.startswith(_APPOINTMENT_CLASSES):
        fields += read_appointment(item)
    elif not kind.startswith(_MESSAGE_CLASSES):
        _note_unread_fields(kind)
    yield list_fields(fields)
    if kind.endswith(".smime"):
        raise encrypted_error()
    unread: list[str] = []
    if kind.endswith(".smime.multipartsigned") and (signed := _signed_content(item)):
        yield from read_part(message_from_bytes(signed), unread)
    else:
        yield read_body(item)
        for attachment in item.attachments():
            yield from _attachment(attachment, unread)
    yield list_attachments(unread)


def _note_unread_fields(kind: str) -> None:
    names = (name for prefix, name in _OTHER_CLASSES.items() if kind.startswith(prefix))
    note_caveat(
        Caveat.UNREAD_ITEM,
        f"The Outlook item is {next(names, 'a special form')}, of which only the subject and the notes are read. "
        "For its other fields, print it to PDF.",
    )


def _signed_content(item: Properties) -> bytes:
    """Return the source of a signed mail's body and attachments, which Outlook keeps as its only attachment."""
    signed = (part for part in item.attachments() if part.line(Tag.MEDIA_TYPE).lower().startswith("multipart/signed"))
    return next((part.binary(Tag.ATTACHMENT_DATA) for part in signed), b"")


def _attachment(attachment: Properties, unread: list[str]) -> Iterator[ParsedPage]:
    """Yield the text of an attached mail. Add the name of any other attachment to `unread`."""
    name = attachment.line(Tag.FILENAME, Tag.SHORT_FILENAME, Tag.NAME, Tag.MEDIA_TYPE) or "no name"
    try:
        if item := attachment.attached_item():
            yield from _item(item)
        elif pages := _attached_file(attachment, name):
            yield from pages
        else:
            unread.append(name)
    except DocumentRefused:
        unread.append(name)


def _attached_file(attachment: Properties, name: str) -> list[ParsedPage]:
    """Read an attached file if it is a mail."""
    is_mail = file_suffix(name) in {".eml", ".msg"} or attachment.line(Tag.MEDIA_TYPE).lower() == "message/rfc822"
    if not is_mail:
        return []
    content = io.BytesIO(attachment.binary(Tag.ATTACHMENT_DATA))
    if is_outlook_item(content, name):
        return read_outlook_item(content)
    return read_mail(content, "attached.eml") if is_mail_source(content, "attached.eml") else []
