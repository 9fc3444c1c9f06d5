"""The clients send no idempotency key, and each sends a document in its own way."""

from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import pytest

from tests.acceptance.apps.pages import FRUIT, fruit_in, markdown_of
from tests.acceptance.apps.replays import ragflow
from tests.support.gateway_harness import RawConnection
from tests.support.waiting import until

pytestmark = pytest.mark.timeout(900)  # it may install the clients

CREDITS_PER_PAGE = 3


def send_and_disconnect(site, path):
    """Close the connection once the provider has the document, as a client does after its timeout."""
    address, content = urlsplit(site.url), path.read_bytes()
    with RawConnection((address.hostname, address.port)) as connection:
        head = [
            "PUT /process HTTP/1.1",
            f"Host: {address.netloc}",
            f"Authorization: Bearer {site.token}",
            "Content-Type: application/pdf",
            "X-Filename: report.pdf",
            f"Content-Length: {len(content)}",
        ]
        connection.send("\n".join(head), content)
        until(lambda: site.billed()[0], what="the provider has the job")


def test_five_requests_through_different_clients_with_one_disconnect_are_paid_once(apps, site):
    path = site.new_pdf(FRUIT)
    site.simulator.put("/pause").raise_for_status()
    send_and_disconnect(site, path)
    with ThreadPoolExecutor(2) as pool:
        # These two arrive while the provider is still working. Each has its own token, and deletes its upload.
        sdk = pool.submit(apps.call, "mistral_sdk", path, token=site.new_token(), send="link")
        open_webui = pool.submit(apps.call, "open_webui_mistral", path, token=site.new_token())
        try:
            until(lambda: count(site, "/v1/documents") == 3, 120, what="both clients wait for a job")
        finally:
            site.simulator.delete("/pause").raise_for_status()
    # These two arrive after it has finished.
    litellm = apps.call("litellm", path)
    sections = ragflow(site.url, site.token, path)

    assert fruit_in(markdown_of(sdk.result())) == FRUIT
    assert fruit_in(document["text"] for document in open_webui.result()) == FRUIT
    assert fruit_in(markdown_of(litellm)) == FRUIT
    assert [name for name in fruit_in(section.text for section in sections) if name] == FRUIT
    assert count(site, "/api/v1/beta/files") == 0
    assert site.billed() == (1, CREDITS_PER_PAGE * len(FRUIT))


def count(site, path):
    return len(site.http.get(path).raise_for_status().json()["items"])
