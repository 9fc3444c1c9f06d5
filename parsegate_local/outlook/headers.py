"""Gives an item the headers that it would have as an `.eml` file."""

import re
from collections import defaultdict
from email.utils import format_datetime
from typing import Final

from parsegate_local.outlook.properties import Properties, Tag
from parsegate_local.text.mail import decode_header_value

_RECIPIENT_HEADERS: Final = ((1, "To", Tag.DISPLAY_TO), (2, "Cc", Tag.DISPLAY_CC), (3, "Bcc", Tag.DISPLAY_BCC))
"""Each type of recipient, its header, and the list of names that stands in if the file has no such recipients."""
_RECIPIENT_TYPE_MASK: Final = 0xF
_AUTHOR: Final = (Tag.AUTHOR_NAME, Tag.AUTHOR_SMTP_ADDRESS, Tag.AUTHOR_ADDRESS)
_SENDER: Final = (Tag.SENDER_NAME, Tag.SENDER_SMTP_ADDRESS, Tag.SENDER_ADDRESS)
"""This is another person than the author if an assistant sent the mail."""
_RECIPIENT: Final = (Tag.NAME, Tag.SMTP_ADDRESS, Tag.ADDRESS)
_INTERNET_ADDRESS: Final = re.compile(r"[^/].*@.*")
"""Exchange's own addresses, such as "/O=FIRM/CN=ANN", mean nothing to a reader."""


def read_headers(item: Properties) -> list[tuple[str, str]]:
    """Return the name and the value of each header. Some values may be empty."""
    received = _internet_headers(item)
    author = received.get("from", "")
    if "@" not in author:
        author = _stored_author(item) or author
    date = received.get("date") or _stored_date(item)
    return [("From", author), *_recipients(item), ("Date", date), ("Subject", _subject(item))]


def _subject(item: Properties) -> str:
    """Return the subject. Some files have only its two parts: a prefix such as "RE:", and the normalized rest."""
    return item.line(Tag.SUBJECT) or f"{item.line(Tag.SUBJECT_PREFIX)} {item.line(Tag.NORMALIZED_SUBJECT)}".strip()


def _internet_headers(item: Properties) -> dict[str, str]:
    """Return the sender and the date with which a mail arrived. Only that date has the sender's time zone."""
    # Exchange may put a line of its own before the headers, and those of the mail's parts after them.
    found = re.findall(r"^(from|date):(.*(?:\n[ \t].*)*)", item.text(Tag.INTERNET_HEADERS), re.I | re.M)
    return {name.lower(): decode_header_value(value) for name, value in reversed(found)}


def _stored_author(item: Properties) -> str:
    author = _person(item, *_AUTHOR)
    sender = _person(item, *_SENDER)
    is_same_with_address = sender.startswith(f"{author} <")
    return sender if is_same_with_address or not author else author


def _stored_date(item: Properties) -> str:
    time = item.time(Tag.SUBMIT_TIME) or item.time(Tag.DELIVERY_TIME)
    return format_datetime(time) if time else ""


def _recipients(item: Properties) -> list[tuple[str, str]]:
    by_type = defaultdict(list)
    for recipient in item.recipients():
        by_type[recipient.number(Tag.RECIPIENT_TYPE) & _RECIPIENT_TYPE_MASK].append(_person(recipient, *_RECIPIENT))
    return [
        (header, ", ".join(filter(None, by_type[recipient_type])) or item.line(names))
        for recipient_type, header, names in _RECIPIENT_HEADERS
    ]


def _person(holder: Properties, name_tag: Tag, *address_tags: Tag) -> str:
    name = holder.line(name_tag)
    address = next(filter(_INTERNET_ADDRESS.fullmatch, map(holder.line, address_tags)), "")
    if name.strip("'\"").lower() in {"", address.lower()}:
        return address
    if "," in name and '"' not in name:
        name = f'"{name}"'
    return f"{name} <{address}>" if address and f"<{address}>" not in name else name
