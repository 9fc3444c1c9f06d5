"""Headers of messages that pika can't read: whoever may publish writes them, and they must stop nobody.

pika raises in the middle of its connection's work, so the connection is lost each time the message is handed out, and
that counts against every other message that the process holds.
"""

from __future__ import annotations

import struct
from typing import Any

from pika import data
from pika.exceptions import AMQPError

_decode_table = data.decode_table


def _decode_table_or_skip(encoded: bytes, offset: int) -> tuple[dict[Any, Any], int]:
    """As `pika.data.decode_table`, but a table with a value that can't be (a time in the year 10000) is empty."""
    try:
        table, end = _decode_table(encoded, offset)
    except (AMQPError, ValueError, OverflowError, OSError, LookupError, RecursionError, struct.error):
        (length,) = struct.unpack_from(">I", encoded, offset)
        return {}, offset + 4 + length
    return table, end


def ignore_undecodable_headers() -> None:
    """From now on, in the whole process; pika has no other place for it."""
    data.decode_table = _decode_table_or_skip
