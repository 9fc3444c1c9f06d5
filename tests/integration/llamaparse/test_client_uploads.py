"""Uploads send every byte in constant memory and report read errors."""

import io
import subprocess
import sys
from pathlib import Path
from typing import BinaryIO

import pytest

from domain.errors import ProviderRejected, ProviderResponseLost, ProviderUnavailable, StoreUnavailable
from llamaparse.client import LlamaParseClient, Timeouts
from llamaparse.schemas import ParseRequest
from tests.support.system.raw_server import Conversation, RawServer, answering, reply

KEY = "llx-0123456789abcdef"
FILE = reply(200, {"id": "dfl-1"})
MIB = 1024 * 1024

UPLOADER = """
import resource, sys, tracemalloc
from llamaparse.client import LlamaParseClient
with LlamaParseClient(sys.argv[1], "llx-key") as client, open(sys.argv[2], "rb") as document:
    client.versions()
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    tracemalloc.start()
    client.upload_file(document, "big.pdf")
    print(tracemalloc.get_traced_memory()[1] // 1024, resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before)
"""


def test_large_upload_uses_constant_memory(tmp_path: Path) -> None:
    """A 300 MB upload uses less than 8 MB, by both tracemalloc and resident size."""
    size = 300 * MIB
    path = tmp_path / "sparse.pdf"
    with path.open("wb") as file:
        file.truncate(size)
    sizes: list[int] = []

    def script(conversation: Conversation) -> None:
        conversation.read()
        conversation.send(reply(200, {"latest": {}}))
        _, headers = conversation.read_head()
        sizes.append(int(headers["content-length"]))
        sizes.append(conversation.discard_body(sizes[0]))
        conversation.send(FILE)

    with RawServer(script) as server:
        command = [sys.executable, "-c", UPLOADER, server.url, str(path)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    traced_kib, resident_kib = map(int, done.stdout.split())
    assert traced_kib < 8 * 1024
    assert resident_kib < 8 * 1024
    assert sizes[0] == sizes[1] > size


def sent_with(content: BinaryIO, filename: str = "a.pdf", content_type: str | None = None) -> tuple[bytes, str | None]:
    """The upload's body and its Content-Length."""
    with RawServer(answering(FILE)) as server, LlamaParseClient(server.url, KEY) as client:
        client.upload_file(content, filename, content_type=content_type)
    (sent,) = server.requests
    return sent.body, sent.headers.get("content-length")


def test_whole_document_is_sent_regardless_of_stream_position() -> None:
    content = io.BytesIO(b"%PDF-whole")
    content.seek(7)
    body, length = sent_with(content)
    assert b"\r\n\r\n%PDF-whole\r\n" in body
    assert length == str(len(body))


def test_empty_document_is_sent() -> None:
    assert b'filename="a.pdf"\r\nContent-Type: application/pdf\r\n\r\n\r\n--' in sent_with(io.BytesIO())[0]


def test_unseekable_document_is_sent_chunked() -> None:
    class Pipe(io.BytesIO):
        def seekable(self) -> bool:
            return False

        def seek(self, offset: int, whence: int = 0, /) -> int:
            raise io.UnsupportedOperation

        def tell(self) -> int:
            raise io.UnsupportedOperation

    body, length = sent_with(Pipe(b"%PDF-piped"))
    assert b"\r\n\r\n%PDF-piped\r\n" in body
    assert length is None


@pytest.mark.parametrize(("filename", "sent"), [("", "document"), ("\udcff.pdf", "?.pdf"), ("a\\b.pdf", "a\\\\b.pdf")])
def test_any_file_name_can_be_sent(filename: str, sent: str) -> None:
    assert f'filename="{sent}"'.encode() in sent_with(io.BytesIO(b"x"), filename)[0]


@pytest.mark.parametrize(
    ("filename", "content_type"),
    [
        ("Re: bill #12.pdf", "application/pdf"),
        ("Re: paid?.pdf", "application/pdf"),
        ("data:2026,final.pdf", "application/pdf"),
        ("Re: bill.pdf;2.png", "image/png"),
        ("Re: bill.pdf#12", "application/octet-stream"),
    ],
)
def test_a_file_name_is_not_read_as_a_url(filename, content_type):
    assert f"Content-Type: {content_type}\r\n\r\n".encode() in sent_with(io.BytesIO(b"x"), filename)[0]


@pytest.mark.parametrize("content_type", ["text/plain\r\nX: y", "nonsense", ""])
def test_a_malformed_content_type_is_not_sent(content_type: str) -> None:
    assert b"Content-Type: application/pdf\r\n\r\n" in sent_with(io.BytesIO(b"x"), content_type=content_type)[0]


class Failing(io.BytesIO):
    """A store that goes away after the first read."""

    def read(self, size: int | None = -1, /) -> bytes:
        if self.tell() > 0:
            raise OSError("the disk is gone")
        return super().read(size)


class Shrinking(io.BytesIO):
    """A file that someone truncates while it is sent."""

    def read(self, size: int | None = -1, /) -> bytes:
        piece = super().read(size)
        self.truncate(self.tell())
        return piece


class Growing(io.BytesIO):
    """A file that someone appends to while it is sent."""

    def read(self, size: int | None = -1, /) -> bytes:
        return super().read(size) or b"more"


@pytest.mark.parametrize("kind", [Failing, Shrinking, Growing])
def test_read_errors_and_size_changes_abort_the_upload(kind: type[io.BytesIO]) -> None:
    with RawServer(answering(FILE)) as server, LlamaParseClient(server.url, KEY) as client:
        with pytest.raises(StoreUnavailable):
            client.upload_file(kind(bytes(MIB)), "a.pdf")
        with pytest.raises(ProviderResponseLost):
            client.upload_and_create(kind(bytes(MIB)), "a.pdf", ParseRequest(tier="fast"))
    assert server.requests == []


def test_seek_error_raises_store_unavailable_without_a_request() -> None:
    class Broken(io.BytesIO):
        def seek(self, offset: int, whence: int = 0, /) -> int:
            raise OSError("no")

    with RawServer(answering(FILE)) as server, LlamaParseClient(server.url, KEY) as client:
        with pytest.raises(StoreUnavailable):
            client.upload_file(Broken(), "a.pdf")
        assert server.connections == 0


@pytest.mark.timeout(120)  # without the deadline, each upload would take twenty minutes
def test_upload_to_a_slow_reader_times_out() -> None:
    def script(conversation: Conversation) -> None:
        while not conversation.closing.wait(0.02):
            conversation.sock.recv(1024)

    timeouts = Timeouts(upload_deadline_s=0.3)
    with RawServer(script) as server, LlamaParseClient(server.url, KEY, timeouts=timeouts) as client:
        with pytest.raises(ProviderUnavailable) as free:
            client.upload_file(io.BytesIO(bytes(64 * MIB)), "a.pdf")
        with pytest.raises(ProviderResponseLost):
            client.upload_and_create(io.BytesIO(bytes(64 * MIB)), "a.pdf", ParseRequest(tier="fast"))
    assert type(free.value) is ProviderUnavailable


def test_rejection_during_the_upload_is_reported() -> None:
    """The server sends 413 and stops reading. The write fails, but the response can still be read."""

    def script(conversation: Conversation) -> None:
        conversation.read_head()
        conversation.send(reply(413, {"detail": "too large"}, headers={"Connection": "close"}))
        conversation.discard_body(8 * MIB)

    refused = pytest.raises(ProviderRejected, match="too large")
    with RawServer(script) as server, LlamaParseClient(server.url, KEY) as client, refused:
        client.upload_file(io.BytesIO(bytes(64 * MIB)), "a.pdf")
