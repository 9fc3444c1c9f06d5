"""A redo reads many stored files before it responds, and an object store is slow for each."""

import threading
from contextlib import contextmanager
from dataclasses import asdict
from io import BytesIO
from uuid import UUID

import pytest

from domain.job.documents import ParsedPage
from gateway.v1.documents import redo
from models.admin.tokens import TokenScope
from models.storage.remote.files import RemoteFiles
from models.storage.remote.network_wait import network_wait
from models.storage.store import Store
from models.tables import Job
from tests.support.database import state_of
from tests.support.gateway_harness import complete, running_gateway, settings_of
from tests.support.samples.encoded_text import mailbox, saved_page
from tests.support.samples.private_keys import pem
from tests.support.system.amazon_s3 import running_amazon_s3

MIB = 1024 * 1024
PATIENCE_S = 10
DER_KEY = b"\x30\x82\x01\x00\x02\x01\x00\x30" + bytes(252)


@pytest.fixture
def gateway(tmp_path, monkeypatch):
    settings = settings_of(LLAMA_CLOUD_API_KEY="llx-key")
    with running_amazon_s3() as amazon, state_of("sqlite", tmp_path):
        for name, value in amazon.environment.items():
            monkeypatch.setenv(name, value)
        with running_gateway(tmp_path, settings=settings, store=Store(amazon.url)) as made:
            made.client(TokenScope.ADMIN)
            yield made


def parsed_locally(gateway, name, content, **columns):
    job_id = gateway.http.post("/v1/documents", files={"file": (name, content)}).raise_for_status().json()["job_id"]
    complete(gateway, job_id, [ParsedPage(1, text="A note.")])
    Job.update(pages=1, pages_guessed=True, **columns).where(Job.job_id == UUID(job_id)).execute()


def post_redo(gateway, *, dry_run=True):
    return gateway.http.post("/v1/redo", json={"provenance": "mock", "dry_run": dry_run}).raise_for_status().json()


def names_in(response):
    return [file["filename"] for file in response["files"]]


@contextmanager
def downloads_only_together(count):
    """Fail each download unless `count` of them are under way."""
    together = threading.Barrier(count, timeout=PATIENCE_S)
    download = RemoteFiles.download

    def wait_and_download(files, path):
        with network_wait():
            together.wait()
        return download(files, path)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(RemoteFiles, "download", wait_and_download)
        yield


@pytest.mark.parametrize("dry_run", [True, False])
def test_files_are_searched_for_keys_together(gateway, dry_run):
    notes = [f"note {number}.txt" for number in range(8)]
    parsed_locally(gateway, "key.txt", pem().encode())
    for name in notes:
        parsed_locally(gateway, name, name.encode())
    parsed_locally(gateway, "key.docx", pem("RSA PRIVATE KEY").encode())

    with downloads_only_together(10):
        assert names_in(post_redo(gateway, dry_run=dry_run)) == notes

    assert Job.select().where(Job.redoes.is_null(False)).count() == (0 if dry_run else len(notes))


def test_a_large_text_is_searched_for_keys_too(gateway):
    words = b"This is a line of a note.\n" * (MIB // 10)
    parsed_locally(gateway, "keys.txt", words + pem().encode())
    parsed_locally(gateway, "note.txt", words)

    assert names_in(post_redo(gateway)) == ["note.txt"]


def test_texts_with_an_outdated_estimate_are_downloaded_together(gateway):
    for number in range(3):
        text = f"This is a line of note {number}.\n".encode() * 1000
        parsed_locally(gateway, "note.txt", text, page_count={"pages": 1, "guessed": True, "kind": "text"})

    with downloads_only_together(3):
        assert post_redo(gateway)["pages"] > 3


@pytest.mark.parametrize("size", [MIB // 2, 2 * MIB])
def test_a_large_office_file_is_not_downloaded(gateway, monkeypatch, size):
    parsed_locally(gateway, "report.docx", b"PK\x03\x04" + bytes(size))
    monkeypatch.delattr(RemoteFiles, "download")

    assert names_in(post_redo(gateway)) == ["report.docx"]


def test_a_file_that_was_counted_as_an_office_document_is_not_read(gateway, monkeypatch):
    parsed_locally(gateway, "report.docx", b"PK\x03\x04", page_count={"pages": 1, "guessed": True, "kind": "office"})
    monkeypatch.delattr(RemoteFiles, "_read")

    assert names_in(post_redo(gateway)) == ["report.docx"]


@pytest.mark.parametrize("name", ["a.doc", "a.docx", "a.xls", "a.xlsx", "a.pptx", "a.odt", "a.rtf"])
@pytest.mark.parametrize("key", [pem().encode(), DER_KEY, f"<table>\n{pem()}".encode()], ids=["PEM", "DER", "markup"])
def test_a_key_with_the_name_of_an_office_file_is_left_out(gateway, name, key):
    parsed_locally(gateway, name, key, page_count=asdict(gateway.dependencies.parsers.count(BytesIO(key), name)))

    assert names_in(post_redo(gateway)) == []


def test_large_key_files_and_large_encoded_text_are_left_out(gateway):
    parsed_locally(gateway, "bundle.txt", (pem("CERTIFICATE") * 2000 + pem()).encode())
    parsed_locally(gateway, "Inbox", mailbox() + b"More words.\n" * 100_000)
    parsed_locally(gateway, "export.doc", saved_page() + b"\r\n" * MIB)

    assert names_in(post_redo(gateway)) == []


def test_keys_do_not_count_towards_the_limit(gateway, monkeypatch):
    monkeypatch.setattr(redo, "MAX_JOBS", 2)
    for number in range(20):
        parsed_locally(gateway, "key.txt", f"Server {number}\n{pem()}".encode())
    for name in ("a.txt", "b.txt", "c.txt"):
        parsed_locally(gateway, name, name.encode())

    response = post_redo(gateway)

    assert (names_in(response), response["more"]) == (["a.txt", "b.txt"], True)
