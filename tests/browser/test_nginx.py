"""An installation behind real nginx with the shipped configuration: TLS, a path prefix, the API and the dashboard."""

import re
import socket
import ssl
from contextlib import ExitStack
from types import SimpleNamespace
from urllib.parse import urlsplit

import httpx
import pytest
from llama_cloud import LlamaCloud
from playwright.sync_api import expect

from tests.support.samples.documents import new_pdf
from tests.support.system.certificates import write_certificate
from tests.support.system.nginx import PREFIX, nginx
from tests.support.system.processes import Program
from tests.support.system.servers import free_port
from tests.support.waiting import until

BARE = {
    "proxy_pass http://parsegate;": "proxy_pass http://parsegate/;",
    "proxy_set_header Host $http_host;": "",
    "proxy_set_header X-Forwarded-Proto $scheme;": "",
}
"""A proxy that strips the prefix, and passes on neither the host nor the scheme."""


@pytest.fixture(scope="module", params=[{}, BARE], ids=["shipped", "stripping"])
def site(request, tmp_path_factory):
    folder, port = tmp_path_factory.mktemp("nginx"), free_port()
    certificate = write_certificate(folder)
    trust = {"SSL_CERT_FILE": str(certificate)}
    with ExitStack() as stack:
        front = stack.enter_context(nginx(port, certificate=certificate, edits=request.param))
        simulator = Program("simulator", "--port", "0", "--latency", "1", folder=folder, environment=trust)
        settings = {
            "LLAMA_CLOUD_BASE_URL": stack.enter_context(simulator).ready_url(),
            "LLAMA_CLOUD_API_KEY": "llx-test",
            "PARSEGATE_DAILY_BUDGET_USD": "10",
            "PARSEGATE_DATA_DIR": str(folder / "data"),
            "PARSEGATE_PUBLIC_URL": front.url,
            "PARSEGATE_TRUSTED_PROXIES": "127.0.0.1",
        }
        direct = stack.enter_context(Program("up", "--port", str(port), folder=folder, environment=settings))
        direct_url = direct.ready_url()
        token = (folder / "data" / "admin-token").read_text().strip()
        tls = ssl.create_default_context(cafile=certificate)
        headers = {"Authorization": f"Bearer {token}"}
        http = stack.enter_context(httpx.Client(base_url=front.url, headers=headers, verify=tls, timeout=60))
        yield SimpleNamespace(front=front, http=http, token=token, tls=tls, direct_url=direct_url)


def pdf(text, padding=0):
    document = new_pdf()
    document.add_page()
    document.set_font("helvetica")
    document.cell(text=text)
    if padding:
        document.embed_file(bytes=b"x" * padding, basename="padding")
    return bytes(document.output())


def test_large_upload_completes_by_webhook_and_streams_its_events(site):
    created = site.http.post("/v1/documents", files={"file": ("large.pdf", pdf("Large", padding=3_000_000))})
    job_url, job_id = created.url.join(created.headers["Location"]), created.json()["job_id"]
    with site.http.stream("GET", f"{job_url}/events") as events:
        chunks = list(events.iter_text())
    assert "completed" not in chunks[0]
    assert "completed" in "".join(chunks)
    assert "Large" in site.http.get(f"{job_url}/result").text
    until(lambda: f'POST {PREFIX}/webhooks/llamaparse/{job_id} HTTP/1.1" 20' in site.front.access_log)


def test_upload_without_a_token_is_rejected_before_its_body_is_sent(site):
    head = f"POST {PREFIX}/v1/documents HTTP/1.1\r\nHost: x\r\nContent-Length: 400000000\r\n\r\n"
    with (
        socket.create_connection(("127.0.0.1", site.front.port), timeout=15) as plain,
        site.tls.wrap_socket(plain, server_hostname="127.0.0.1") as connection,
    ):
        connection.sendall(head.encode())
        assert connection.recv(12) == b"HTTP/1.1 401"


def test_metrics_are_served_only_directly(site):
    assert {site.http.get(path).status_code for path in ("/metrics", "/metrics/", f"{PREFIX}/metrics")} == {404}
    assert {httpx.get(site.direct_url + path).status_code for path in ("/metrics", "/readyz")} == {200}


def test_official_sdk_parses_and_downloads(site):
    with LlamaCloud(api_key=site.token, base_url=site.front.url, http_client=httpx.Client(verify=site.tls)) as sdk:
        result = sdk.parsing.parse(
            upload_file=("sdk.pdf", pdf("Official")),
            tier="cost_effective",
            version="latest",
            expand=["text_content_metadata"],
            polling_interval=0.2,
        )
    [link] = [entry.presigned_url for entry in result.result_content_metadata.values()]
    assert link.startswith(f"{site.front.url}/downloads/")
    assert "Official" in httpx.get(link, verify=site.tls).text


@pytest.fixture
def page(site, browser):
    """A logged-in page. Every request of it must succeed."""
    problems = []
    with browser.new_context(ignore_https_errors=True) as context:
        context.set_default_timeout(30_000)
        context.on("response", lambda response: response.status < 400 or problems.append(response.url))
        page = context.new_page()
        page.on("pageerror", lambda error: problems.append(str(error)))
        page.goto(site.front.url)
        page.get_by_label("Token").fill(site.token)
        page.get_by_role("button", name="Log in").click()
        page.wait_for_url(f"{site.front.url}/dashboard")
        yield page
    assert problems == []


def test_session_cookie_is_secure_and_ends_with_logout(site, page):
    [cookie] = page.context.cookies()
    assert (cookie["path"], cookie["secure"]) == (f"{PREFIX}/dashboard", True)
    page.get_by_role("button", name="Log out").click()
    page.wait_for_url(f"{site.front.url}/dashboard/login")
    assert page.context.cookies() == []


@pytest.mark.parametrize("site", [{}], ids=["shipped"], indirect=True)
def test_browser_submits_a_document_and_opens_every_page(site, page):
    base = site.front.url
    page.get_by_role("link", name="Upload", exact=True).click()
    page.get_by_label("Files").set_input_files({"name": "a.pdf", "mimeType": "application/pdf", "buffer": pdf("Hi")})
    page.get_by_role("button", name="Upload and parse").click()
    expect(page.locator("#figures .tag.completed").first).to_be_visible(timeout=60_000)

    seen, waiting = set(), [page.url]
    while waiting:
        address = waiting.pop(0)
        assert address.startswith(f"{base}/")
        if (path := re.sub(r"[0-9a-f-]{36}", "ID", urlsplit(address).path)) in seen:
            continue
        seen.add(path)
        response = page.request.get(address)
        assert response.ok, address
        if response.headers["content-type"].startswith("text/html"):
            page.goto(address)
            targets = page.eval_on_selector_all("form[action]", "all => all.map(form => form.action)")
            assert all(target.startswith(f"{base}/") for target in targets)
            waiting += page.eval_on_selector_all("a[href], img", "all => all.map(one => one.href || one.src)")
    pages = {"overview", "jobs/ID", "deliveries", "tokens/ID", "budgets/new", "service", "dead-letters", "webhooks"}
    assert {f"{PREFIX}/docs", *(f"{PREFIX}/dashboard/{name}" for name in pages)} <= seen
