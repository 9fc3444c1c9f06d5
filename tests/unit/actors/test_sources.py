"""Reading a document from a URL or a local path, and rejecting invalid sources."""

import os
import socket
from pathlib import Path

import httpx
import pytest

from domain.errors import RequestRejected, SourceUnavailable
from models.storage.sources import AllowedPaths, is_remote, read_source


@pytest.mark.parametrize(
    ("source", "remote"),
    [
        ("https://host/a.pdf", True),
        (" HTTP://host/a.pdf", True),
        ("ht\ttp://host/a.pdf", True),
        ("file:///a.pdf", False),
        ("http://[", False),
        ("", False),
    ],
)
def test_remote_source_is_detected_in_any_spelling(source: str, remote: bool) -> None:
    """An undetected remote source would bypass the bulkhead."""
    assert is_remote(source) is remote


@pytest.mark.parametrize("source", ["http://[", "ftp://host/a", "x:", ""])
def test_malformed_or_unsupported_source_is_rejected(source: str) -> None:
    with httpx.Client() as http, pytest.raises(RequestRejected, match=r"file://.*http://"):
        read_source(source, allowed=AllowedPaths(()), http=http)


def test_only_the_allowed_file_in_a_private_folder_is_readable(tmp_path: Path) -> None:
    private, own, other, link = (
        tmp_path / name for name in ("private", "private/own", "private/other", "private/link")
    )
    private.mkdir()
    own.write_text("mine")
    other.write_text("another one's")
    link.symlink_to(other)

    def read(path: Path, own: Path) -> bytes:
        with httpx.Client() as http:
            return b"".join(read_source(path.as_uri(), allowed=AllowedPaths([tmp_path], [private], [own]), http=http))

    assert read(own, own) == b"mine"
    for path, allowed in ((other, own), (link, own), (link, link)):
        with pytest.raises(RequestRejected, match="PARSEGATE_SOURCE_ROOTS"):
            read(path, allowed)


@pytest.mark.parametrize("name", ["root/key", "root/target", "root/hard-link", "root/not-yet", "root-sibling/a"])
def test_secrets_under_any_name_and_siblings_of_a_root_are_refused(tmp_path, name):
    root = tmp_path / "root"
    for path in (root / "target", root / "key.txt", tmp_path / "root-sibling/a"):
        path.parent.mkdir(exist_ok=True)
        path.write_text("content")
    (root / "key").symlink_to(root / "target")
    (root / "hard-link").hardlink_to(root / "target")
    (alias := tmp_path / "alias").symlink_to(root)
    allowed = AllowedPaths([alias], secret=[alias / "key", alias / "not-yet"])
    with httpx.Client() as http:
        assert b"".join(read_source((root / "key.txt").as_uri(), allowed=allowed, http=http)) == b"content"
        with pytest.raises(RequestRejected) as refused:
            b"".join(read_source((tmp_path / name).as_uri(), allowed=allowed, http=http))
    assert refused.value.reason == "source_refused"


def read_file(source: str, root: Path) -> bytes:
    with httpx.Client() as http:
        return b"".join(read_source(source, allowed=AllowedPaths([root]), http=http))


def test_non_regular_file_is_rejected_without_blocking(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Reading a pipe that has no writer would block the thread forever."""
    os.mkfifo(tmp_path / "pipe")
    monkeypatch.chdir(tmp_path)  # On macOS, the whole path is too long for a socket.
    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind("socket")
        for name in ("pipe", "socket", "n" * 300):
            with pytest.raises(RequestRejected, match="regular"):
                read_file((tmp_path / name).as_uri(), tmp_path)
    with pytest.raises(RequestRejected, match="NUL"):
        read_file(f"{tmp_path.as_uri()}/a%00.pdf", tmp_path)


@pytest.mark.skipif(not Path("/proc/self/mem").exists(), reason="needs Linux's /proc")
def test_disk_read_error_is_retryable() -> None:
    """/proc/self/mem fails on its first byte, like a broken disk."""
    with pytest.raises(SourceUnavailable):
        read_file("file:///proc/self/mem", Path("/proc"))


def test_unrequested_content_encoding_is_rejected() -> None:
    """Otherwise the compressed bytes would be stored as the document."""
    packed = httpx.MockTransport(
        lambda request: httpx.Response(200, headers={"Content-Encoding": "gzip"}, stream=httpx.ByteStream(b"\x1f\x8b"))
    )
    with httpx.Client(transport=packed) as http, pytest.raises(RequestRejected, match=r"(?i)compress|encoding"):
        b"".join(read_source("https://host/a.pdf", allowed=AllowedPaths(()), http=http))
