"""Source URLs: redirects, each checked by the address guard, and the file names taken from URLs."""

import traceback
from dataclasses import replace
from uuid import uuid4

import httpx
import pytest

from domain.errors import RequestRejected, SourceUnavailable
from domain.job.states import JobState
from domain.job.submission import Submission
from models.jobs.records import get_job
from models.storage.sources import AllowedPaths, read_source
from parsegate.egress.transport import guarded_client, no_cookies
from tests.support.database import make_submission
from tests.support.samples.drawn_pages import LEASE, paragraph, pdf
from tests.support.system.raw_server import RawServer, answering, reply


def redirect(location, status=302):
    return answering(reply(status, "moved", headers={"Location": location}))


def fetch(server, name="a.txt"):
    """Only `outer.example` is allowed, though every name resolves to this machine."""
    with guarded_client(["outer.example"], timeout=httpx.Timeout(5.0), resolve=lambda *_: ["127.0.0.1"]) as http:
        url = f"http://outer.example:{server.port}/{name}"
        return b"".join(read_source(url, allowed=AllowedPaths([]), http=http))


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


SIGN_IN = '<!DOCTYPE html><html><form><input name="p" type="password"></form></html>'
APPLICATION = '<head><script src="/app.js"></script></head>'
EXPORT = "<html><table><tr><td>Lamp</td></tr></table></html>"


@pytest.mark.parametrize(
    ("name", "target", "body", "content_type"),
    [
        ("a.pdf", "/login?next=a.pdf", SIGN_IN, "text/html; charset=utf-8"),
        ("a%2EDOCX?version=2", "/login", APPLICATION, None),
        ("short", "/a.pdf", "Access denied", "text/html"),
        ("a.xls", "/start", SIGN_IN, "text/html"),
        ("a.doc", "/start", APPLICATION, "text/html"),
        ("a.xls", "/Account/SignIn", '<html><a href="/sso">Continue</a></html>', None),
        ("a.pdf", "/start", '<script>location = "/login"</script>', "application/pdf"),
        ("a.pdf", "/start", SIGN_IN.encode("utf-16"), "text/html"),
        ("a.pdf;jsessionid=1", "/start", EXPORT, "text/html"),
        ("export.csv", "/users/sign_in", SIGN_IN, "text/html"),
        ("s/1a2b", "/ServiceLogin", SIGN_IN, "text/html"),
        ("notes.html", "/wp-login.php;jsessionid=1", SIGN_IN, None),
        ("s/1a2b", "/realms/staff/protocol/openid-connect/auth", SIGN_IN, "text/html"),
        ("s/1a2b", "/start?ReturnUrl=%2Fs%2F1a2b", SIGN_IN, "text/html"),
        ("s/1a2b", "/common/oauth2/authorize?client_id=1&redirect_uri=https%3A%2F%2Fa.example", APPLICATION, None),
        pytest.param("s/1a2b", "/v3/signin/identifier", f"<script>{' ' * 900_000}</script>{SIGN_IN}", None, id="long"),
        ("open?id=1a2b", "/file/d/1a2b/view?usp=sharing", APPLICATION, "text/html"),
        (":w:/g/1a2b", "/sites/a/_layouts/15/Doc.aspx?sourcedoc=1", APPLICATION, "text/html"),
    ],
)
def test_a_web_page_in_place_of_a_document_is_rejected(name, target, body, content_type):
    page = answering(reply(200, body, content_type))
    with RawServer(redirect(target), page) as server, pytest.raises(RequestRejected) as refused:
        fetch(server, name)
    assert refused.value.reason == "source_is_web_page"


@pytest.mark.parametrize(
    ("name", "body"),
    [
        ("login.html", SIGN_IN),
        ("view?file=a.pdf", APPLICATION),
        ("a.xls", EXPORT),
        ("a.doc", EXPORT),
        ("a.pdf", "%PDF-1.7 <html>"),
        ("a.docx", "PK\x03\x04\x14\x00"),
    ],
)
def test_web_pages_exports_and_mislabelled_documents_are_fetched(name, body):
    with RawServer(redirect("/download"), answering(reply(200, body, "text/html"))) as server:
        assert fetch(server, name) == body.encode()


@pytest.mark.parametrize(
    ("name", "target", "body"),
    [
        ("news", "/news/today", SIGN_IN),
        ("s/1a2b", "/blog/how-to-login", SIGN_IN),
        ("s/1a2b", "/blog/design-in?next=2&ref=https://a.example", SIGN_IN),
        ("s/1a2b", "/authors/login-tips", SIGN_IN),
        ("manual", "/manual/login", APPLICATION),
        ("login", "/login/", SIGN_IN),
    ],
)
def test_a_real_web_page_is_fetched_even_with_a_login_box(name, target, body):
    with RawServer(redirect(target), answering(reply(200, body, "text/html"))) as server:
        assert fetch(server, name) == body.encode()


def fetch_redirected(source, target, body):
    def handler(request):
        if request.url == source:
            return httpx.Response(302, headers={"Location": target})
        return httpx.Response(200, content=iter([body.encode()]))

    with httpx.Client(transport=httpx.MockTransport(handler)) as http:
        return b"".join(read_source(source, allowed=AllowedPaths([]), http=http)).decode()


@pytest.mark.parametrize(
    ("source", "target"),
    [
        ("https://a.example/", "https://login.a.example/"),
        ("https://a.example/report", "https://sso.a.example/report"),
        ("https://a.example/index.php?file=1", "/index.php?action=login"),
        ("https://a.example/index.php?file=1", "/index.php?next=%2Findex.php"),
        ("https://a.example/s/1", "/session/new"),
        ("https://a.example/s/1", "/dologin.action"),
        ("https://a.example/s/1", "/login-required"),
    ],
)
def test_a_sign_in_address_is_recognized_by_its_host_path_or_query(source, target):
    with pytest.raises(RequestRejected) as refused:
        fetch_redirected(source, target, SIGN_IN)
    assert refused.value.reason == "source_is_web_page"


@pytest.mark.parametrize(
    ("source", "target"),
    [
        ("https://a.example/docs/sso", "/en/docs/sso"),
        ("https://www.a.example/docs/oauth", "https://a.example/docs/oauth/"),
        ("https://a.example/s/1", "/news?utm_source=login"),
        ("https://a.example/s/1", "/sessions/new-ideas"),
    ],
)
def test_a_page_with_a_login_box_may_move_or_mention_signing_in(source, target):
    assert fetch_redirected(source, target, SIGN_IN) == SIGN_IN


PROSE = "<p>One account opens every tool that the staff of the depot use.</p>" * 30


@pytest.mark.parametrize(
    "target",
    ["/blog/single-sign-on", "/single-sign-on", "/docs/oauth2/", "/2026/05/social-login", "/ratgeber/sso"],
)
def test_a_long_article_about_signing_in_may_have_a_login_box(target):
    assert fetch_redirected("https://a.example/s/1", target, SIGN_IN + PROSE) == SIGN_IN + PROSE


@pytest.mark.parametrize(
    ("target", "text"),
    [
        ("/single-sign-on", ""),
        ("/users/sign_in", PROSE),
        ("/blog/login?next=/s/1", PROSE),
        ("/blog/wp-login.php", f"<script>{PROSE}</script><!-- {PROSE} -->"),
        ("/news/login", "<li><a href='/'>Local sports</a></li>" * 300),
    ],
    ids=["short", "terms of use", "return address", "script", "menu"],
)
def test_a_sign_in_page_does_not_pass_for_an_article(target, text):
    with pytest.raises(RequestRejected) as refused:
        fetch_redirected("https://a.example/s/1", target, SIGN_IN + text)
    assert refused.value.reason == "source_is_web_page"


BOX = '<form><h2>Sign in</h2><input type="password"></form>'
STORY = f"<h1>Login methods compared</h1>{PROSE}"


@pytest.mark.parametrize("target", ["/sso", "/wissen/login", "/conseils/passkey-login.html", "/handbuch/auth/tokens"])
@pytest.mark.parametrize(
    "body",
    [
        f"<div>{BOX}</div>{STORY}",
        f"<header><h1>Acme</h1>{BOX}</header>{STORY}",
        f"<main>{STORY}<aside>{BOX}</aside></main>",
        f"<article>{STORY}</article><div>{BOX}</div>",
    ],
    ids=["above", "header", "sidebar", "below"],
)
def test_an_article_beside_a_login_box_is_fetched_from_any_section_of_a_site(target, body):
    assert fetch_redirected("https://a.example/s/1", target, body) == body


@pytest.mark.parametrize(
    ("target", "body"),
    [
        ("/support/login", f"<h1>Welcome</h1>{BOX}<article>{PROSE}</article>"),
        ("https://docs.a.example/login", f"<main><h1>Notice</h1>{PROSE}{BOX}</main>"),
        ("/login", f"<title>Login | Acme</title><main>{PROSE}</main><aside>{BOX}</aside>"),
        ("https://login.a.example/", f"<main>{PROSE}</main><aside>{BOX}</aside>"),
        ("/sso", BOX + PROSE),
        ("/idp/profile/SAML2/Redirect/SSO", BOX + PROSE),
        ("/konto/sso", f"<h1>Anmelden</h1>{BOX}{PROSE}"),
        ("/single-sign-on", f"{BOX}<footer>{PROSE}</footer>"),
    ],
    ids=["terms below", "terms above", "title", "host", "root", "endpoint", "heading", "footer"],
)
def test_a_sign_in_page_with_long_terms_is_rejected(target, body):
    with pytest.raises(RequestRejected) as refused:
        fetch_redirected("https://a.example/s/1", target, body)
    assert refused.value.reason == "source_is_web_page"


@pytest.mark.parametrize("target", ["/login", "/staff/sso"])
@pytest.mark.parametrize(
    "title",
    [
        "<title>Acme - Login</title>",
        "<title>Acme: Sign in</title>",
        "<title>Acme &ndash; Log in | Staff</title>",
        "<title>Acme · Anmeldung</title>",
        '<h1><i class="lock"></i> <span>Sign in</span></h1>',
    ],
)
def test_a_sign_in_page_is_known_by_any_part_of_its_title(target, title):
    with pytest.raises(RequestRejected) as refused:
        fetch_redirected("https://a.example/s/1", target, f"{title}<main>{PROSE}</main><aside>{BOX}</aside>")
    assert refused.value.reason == "source_is_web_page"


@pytest.mark.parametrize(
    "title", ["Acme | Login methods compared", "Acme - Single sign-on", "Passkey-Login", "Was ist ein Café Login"]
)
def test_the_title_of_an_article_may_mention_signing_in(title):
    body = f"<title>{title}</title><main>{PROSE}</main><aside>{BOX}</aside>"
    assert fetch_redirected("https://a.example/s/1", "/blog/sso", body) == body


def test_an_error_does_not_quote_a_malformed_cookie():
    malformed = answering(b"HTTP/1.1 302 Found\r\nLocation: /b\r\nSet-Cookie: k=hush\x00\r\n\r\n")
    with RawServer(malformed) as server, pytest.raises(SourceUnavailable) as failure:
        fetch(server)
    assert "hush" not in "".join(traceback.format_exception(failure.value))


def serve(world, handler):
    world.services = replace(world.services, http=httpx.Client(transport=httpx.MockTransport(handler)))


@pytest.mark.parametrize(("filename", "reason"), [("contract.pdf", "source_is_web_page"), ("page.html", None)])
def test_a_web_page_is_not_paid_for_where_the_filename_names_a_binary_document(world, filename, reason):
    serve(world, lambda request: httpx.Response(200, content=iter([EXPORT.encode()])))
    job = world.run_until(world.submit(make_submission(source="http://127.0.0.1/get?id=1", filename=filename)))
    assert (job.reason, world.stats()["jobs_created"]) == (reason, 0 if reason else 1)


@pytest.mark.parametrize("encoding", ["UTF-8", "aws-chunked", "", "identity, aws-chunked", "binary"])
def test_a_stored_content_encoding_that_is_no_compression_is_ignored(encoding):
    with RawServer(answering(reply(200, "%PDF-1.7", headers={"Content-Encoding": encoding}))) as server:
        assert fetch(server, "a.pdf") == b"%PDF-1.7"


@pytest.mark.parametrize("encoding", ["GZIP", "x-gzip", "br", "zstd", "deflate", "aws-chunked,gzip"])
def test_a_compressed_source_is_rejected(encoding):
    compressed = answering(reply(200, b"\x1f\x8b", headers={"Content-Encoding": encoding}))
    with RawServer(compressed) as server, pytest.raises(RequestRejected) as refused:
        fetch(server, "a.pdf")
    assert refused.value.reason == "source_refused"


def test_a_cookie_lasts_for_one_download():
    sets_cookie = answering(reply(302, "", headers={"Location": "/a.txt", "Set-Cookie": "FedAuth=77u/PD==; path=/"}))
    with (
        RawServer(*[sets_cookie, answering(reply(200, "A note."))] * 2) as server,
        guarded_client(["127.0.0.1"], timeout=httpx.Timeout(5.0)) as http,
    ):
        for _ in range(2):
            assert b"".join(read_source(f"{server.url}/share", allowed=AllowedPaths([]), http=http)) == b"A note."
    assert [request.headers.get("cookie") for request in server.requests] == [None, "FedAuth=77u/PD=="] * 2


@pytest.mark.parametrize(
    ("urls", "cookie", "is_sent"),
    [
        (["https://a.example/1", "https://a.example/2"], "k=v; Domain=a.example; Secure; HttpOnly", True),
        (["https://a.example/1", "https://a.example/2"], "k=Gebühr", True),
        (["http://a.example/1", "https://a.example/2"], "k=v", True),
        (["https://a.example/1", "https://b.example/2", "https://a.example/3"], "k=v", True),
        (["https://a.example/1", "http://a.example/2"], "k=v", False),
        (["https://a.example/1", "https://b.example/2"], "k=v; Domain=b.example", False),
        (["https://a.example/1", "https://www.a.example/2"], "k=v; Domain=a.example", True),
        (["https://idp.a.example/1", "https://www.a.example/2"], "k=v; Domain=.a.example", True),
        (["https://idp.a.example/1", "https://a.example/2"], "k=v; Domain=.a.example", True),
        (["https://idp.a.example/1", "http://www.a.example/2"], "k=v; Domain=.a.example", False),
        (["https://idp.a.example/1", "https://nota.example/2"], "k=v; Domain=a.example", False),
        (["https://a.example/1", "https://b.example/2"], "k=v; Domain=.example", False),
        (["https://a.example/1", "https://www.a.example/2"], "k=v", False),
        (["http://a.example/1", "https://b.example/2", "http://a.example/3"], "k=v", True),
        (["http://intranet/1", "http://intranet/2"], "k=v", True),
        (["http://127.0.0.1:81/1", "http://127.0.0.1:81/2"], "k=v", True),
        (["https://a.example/1", "https://a.example:8443/2"], "k=v", True),
    ],
)
def test_a_cookie_goes_only_to_its_host_or_domain_and_never_from_https_to_http(urls, cookie, is_sent):
    received = []

    def handler(request):
        received.append(request.headers.get("Cookie"))
        if len(received) == len(urls):
            return httpx.Response(200, content=iter([b"A note."]))
        cookies = {b"Set-Cookie": cookie.encode()} if len(received) == 1 else {}
        return httpx.Response(302, headers={b"Location": urls[len(received)].encode(), **cookies})

    with httpx.Client(transport=httpx.MockTransport(handler), cookies=no_cookies()) as http:
        assert b"".join(read_source(urls[0], allowed=AllowedPaths([]), http=http)) == b"A note."
    assert received == [None] * (len(urls) - 1) + [cookie.partition(";")[0] if is_sent else None]


def test_a_sign_in_page_costs_nothing_and_the_same_submission_works_once_the_document_is_served(world):
    bodies = [SIGN_IN.encode()]
    serve(world, lambda request: httpx.Response(200, content=iter(bodies)))
    submission = make_submission(source="http://127.0.0.1/a.pdf")
    for _ in range(2):
        job = world.run_until(world.submit(submission))
        assert (job.state, job.reason, world.stats()["jobs_created"]) == (JobState.FAILED, "source_is_web_page", 0)

    bodies[:] = [pdf(paragraph(60, 100, LEASE))]
    successor = get_job(world.submit(submission).replaced_by)
    assert world.run_until(successor).state == JobState.COMPLETED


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
