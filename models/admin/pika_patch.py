"""Makes pika tolerate message headers that it cannot decode.

Any publisher can write such headers. pika would raise inside its I/O loop and drop the connection on each delivery,
which counts as a redelivery of every other message that the process holds.
"""

import struct
from typing import Any

from pika import data
from pika.exceptions import AMQPError

_decode_table = data.decode_table


def _decode_table_or_skip(encoded: bytes, offset: int) -> tuple[dict[Any, Any], int]:
    """Like `pika.data.decode_table`, but a table with an invalid value (a time in the year 10000) decodes as empty."""
    try:
        table, end = _decode_table(encoded, offset)
    except AMQPError, ValueError, OverflowError, OSError, LookupError, RecursionError, struct.error:
        (length,) = struct.unpack_from(">I", encoded, offset)
        return {}, offset + 4 + length
    return table, end


def ignore_undecodable_headers() -> None:
    """Patch pika for the whole process; it has no per-connection hook."""
    data.decode_table = _decode_table_or_skip
