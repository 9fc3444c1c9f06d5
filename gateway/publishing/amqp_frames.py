"""Encodes messages as AMQP frames, so that many can go in one socket write.

pika makes three frames and three system calls per message, which is most of the cost of publishing (decision 0034).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from struct import pack
from typing import Final

from pika import spec
from pika.adapters.asyncio_connection import AsyncioConnection

_PUBLISH: Final = (60, 40)
"""Class and method id of Basic.Publish (AMQP 0-9-1)."""
_MANDATORY: Final = 1
_PROPERTIES: Final = 1 << 15 | 1 << 13 | 1 << 12 | 1 << 7
"""Property flags: content type, headers, delivery mode and message id."""
_TYPE: Final = b"\x10application/json"
_PERSISTENT: Final = b"\x02"
_FRAME_OVERHEAD: Final = spec.FRAME_HEADER_SIZE + spec.FRAME_END_SIZE
_END: Final = bytes([spec.FRAME_END])


def publish_frames(
    channel: int, queue: str, body: bytes, message_id: str, headers: Mapping[str, str], frame_max: int
) -> bytes:
    """Encode a persistent, mandatory JSON message. `message_id` and header names have at most 255 bytes."""
    values = (*map(str.encode, headers.values()), message_id.encode())
    head = _header_template(channel, queue, tuple(headers), tuple(map(len, values))) % (len(body).to_bytes(8), *values)
    max_payload = frame_max - _FRAME_OVERHEAD
    if 0 < len(body) <= max_payload:
        return head + _frame(spec.FRAME_BODY, channel, body)
    pieces = [body[at : at + max_payload] for at in range(0, len(body), max_payload)]
    return b"".join((head, *[_frame(spec.FRAME_BODY, channel, piece) for piece in pieces]))


@lru_cache(maxsize=1024)
def _header_template(channel: int, queue: str, names: Sequence[str], lengths: Sequence[int]) -> bytes:
    """Return the frames before the body, as a template for the body length, header values and message id.

    Messages to one queue differ only in these values, whose lengths rarely change.
    """
    method = pack(">HHH", *_PUBLISH, 0) + _short_string("") + _short_string(queue) + bytes([_MANDATORY])
    *texts, id_length = lengths
    labels = [_short_string(name) + b"S" + pack(">I", length) for name, length in zip(names, texts, strict=True)]
    table_length = sum(map(len, labels)) + sum(texts)
    # The constant bytes around the placeholders.
    parts = [pack(">HH", _PUBLISH[0], 0), pack(">H", _PROPERTIES) + _TYPE + pack(">I", table_length)]
    for label in labels:
        parts[-1] += label
        parts.append(b"")
    parts[-1] += _PERSISTENT + bytes([id_length])
    length = sum(map(len, parts)) + 8 + sum(lengths)
    parts[0] = _frame(spec.FRAME_METHOD, channel, method) + pack(">BHI", spec.FRAME_HEADER, channel, length) + parts[0]
    return b"%b".join([part.replace(b"%", b"%%") for part in (*parts, _END)])


def _frame(kind: int, channel: int, payload: bytes) -> bytes:
    return pack(">BHI", kind, channel, len(payload)) + payload + _END


def _short_string(text: str) -> bytes:
    encoded = text.encode()
    return bytes([len(encoded)]) + encoded


class FrameConnection(AsyncioConnection):  # type: ignore[misc]  # pika has no types
    """A connection that accepts encoded frames, for which pika has no public method."""

    def write_frames(self, frames: bytes) -> None:
        self._adapter_emit_data(frames)
