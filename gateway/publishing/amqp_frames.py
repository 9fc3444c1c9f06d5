"""A published message as AMQP frames, and a connection that sends all that is published at a time with one system call.

pika makes three frames of a message and one system call for each of them: that is most of what publishing costs
(decision 0034). Everything else it does as ever.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from struct import pack
from typing import Any, Final

from pika import spec
from pika.adapters.asyncio_connection import AsyncioConnection

_PUBLISH: Final = (60, 40)
"""Basic.Publish: its class and its method (AMQP 0-9-1)."""
_MANDATORY: Final = 1
_PROPERTIES: Final = 1 << 15 | 1 << 13 | 1 << 12 | 1 << 7
"""The flags of the four properties that a message has: content type, headers, delivery mode and message id."""
_TYPE: Final = b"\x10application/json"
_PERSISTENT: Final = b"\x02"
_END: Final = bytes([spec.FRAME_END])


def publish_frames(
    channel: int, queue: str, body: bytes, message_id: str, headers: Mapping[str, str], frame_max: int
) -> bytes:
    """A persistent message of JSON to a queue, mandatory.

    Args:
        channel: its number.
        message_id: at most 255 bytes.
        headers: names of at most 255 bytes.
        frame_max: the most bytes of a frame that the broker takes.
    """
    values = [text.encode() for text in (*headers.values(), message_id)]
    head = _header_template(channel, queue, tuple(headers), tuple(map(len, values))) % (len(body).to_bytes(8), *values)
    max_payload = frame_max - spec.FRAME_HEADER_SIZE - spec.FRAME_END_SIZE
    pieces = (
        [body] if len(body) <= max_payload else [body[at : at + max_payload] for at in range(0, len(body), max_payload)]
    )
    return b"".join((head, *[_frame(spec.FRAME_BODY, channel, piece) for piece in pieces if piece]))


@lru_cache(maxsize=1024)
def _header_template(channel: int, queue: str, names: Sequence[str], lengths: Sequence[int]) -> bytes:
    """The frames before a body, to be filled in with its length, the headers' texts and the message's id.

    Messages to a queue are alike but for these, whose lengths hardly change.
    """
    method = pack(">HHH", *_PUBLISH, 0) + _short_string("") + _short_string(queue) + bytes([_MANDATORY])
    *texts, id_length = lengths
    labels = [_short_string(name) + b"S" + pack(">I", length) for name, length in zip(names, texts, strict=True)]
    table_length = sum(map(len, labels)) + sum(texts)
    # What stands before, between and after what is filled in.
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


class BatchingConnection(AsyncioConnection):  # type: ignore[misc]  # pika has no types
    """See above."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._pending: list[bytes] = []
        super().__init__(*args, **kwargs)

    def queue_frames(self, frames: bytes) -> None:
        """Send whole frames when the loop has done what it is at. What is gathered when the connection ends is lost."""
        if not self._pending:
            self.ioloop.call_soon(self.flush)
        self._pending.append(frames)

    def flush(self) -> None:
        """Hand what is gathered to pika now."""
        frames = b"".join(self._pending)
        self._pending.clear()
        if frames and self.is_open:
            self._adapter_emit_data(frames)
