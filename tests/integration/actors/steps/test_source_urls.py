"""Source URLs: redirects, each checked by the address guard, and the file names taken from URLs."""

from __future__ import annotations

from uuid import uuid4

import httpx
import pytest

from domain.errors import RequestRejected
from domain.job.submission import Submission
from models.storage.sources import AllowedPaths, read_source
from parsegate.egress.transport import guarded_client
from tests.support.system.raw_server import RawServer, answering, reply


def redirect(location, status=302):
    return answering(reply(status, "moved", headers={"Location": location}))


def fetch(server):
    """Only `outer.example` is allowed, though every name resolves to this machine."""
    with guarded_client(["outer.example"], timeout=httpx.Timeout(5.0), resolve=lambda *_: ["127.0.0.1"]) as http:
        return b"".join(read_source(f"http://outer.example:{server.port}/a.txt", allowed=AllowedPaths([]), http=http))


def test_five_redirects_are_followed():
    hops = [redirect(f"/hop/{status}", status) for status in (301, 302, 303, 307, 308)]
    with RawServer(*hops, answering(reply(200, "A note."))) as server:
        assert fetch(server) == b"A note."
    assert server.connections == 6


def test_a_sixth_redirect_fails_the_document_without_retries():
    with RawServer(*[redirect("/again")] * 7) as server, pytest.raises(RequestRejected) as refused:
        fetch(server)
    assert (refused.value.reason, server.connections) == ("source_too_many_redirects", 6)


@pytest.mark.parametrize(
    "location",
    [
        "http://inner.example:{port}/",
        "http://127.0.0.1:{port}/",
        "http://user:password@outer.example:{port}/",
        "ftp://outer.example:{port}/",
        "file://{file}",
    ],
)
def test_every_hop_passes_the_address_guard(location, tmp_path):
    file = tmp_path / "private.txt"
    file.write_text("Private.")
    with RawServer(answering(reply(200, "Private."))) as private:
        target = location.format(port=private.port, file=file)
        with RawServer(redirect("/next"), redirect(target)) as server, pytest.raises(RequestRejected):
            fetch(server)
    assert (server.connections, private.connections) == (2, 0)


def test_a_redirect_without_a_location_fails_with_its_status():
    with RawServer(answering(reply(302, ""))) as server, pytest.raises(RequestRejected) as refused:
        fetch(server)
    assert refused.value.reason == "source_http_302"


@pytest.mark.parametrize(
    ("source", "name"),
    [
        ("https://example.org/Annual%20Report%202026.pdf?v=a%2Fb#top", "Annual Report 2026.pdf"),
        ("https://example.org/r%C3%A9sum%C3%A9%2Edocx", "résumé.docx"),
        ("https://example.org/a+b%2520c%3F.pdf", "a+b%20c?.pdf"),
        ("https://example.org/o/..%2F..%5Cfolder%2Fa%00%0A.pdf", "a.pdf"),
        ("https://example.org/%2E%2E", "document"),
        ("file:///inbox/100%25%20wool.pdf", "100% wool.pdf"),
    ],
)
def test_a_name_from_a_url_is_percent_decoded(source, name):
    assert Submission(document_id=uuid4(), source=source).display_name == name


def test_a_given_name_is_not_decoded():
    assert Submission(document_id=uuid4(), filename="a%20b.pdf").display_name == "a%20b.pdf"
