"""Requests as clients in other languages send them."""

import base64
import gzip
import json
import select
import socket
from dataclasses import replace
from uuid import uuid4

import pytest

from gateway.server.timeouts import ConnectionLimits
from gateway.v1.documents.submission import form_values
from models.admin.tokens import TokenScope
from models.tables import Document, Job
from tests.support import client_requests as clients
from tests.support.client_requests import EIGHT_BIT, FILE, LATIN_TEXT, PDF, TAGS, TIER, form
from tests.support.database import state_of
from tests.support.gateway_harness import EVENT, RawConnection, running_gateway, settings_of
from tests.support.stored_jobs import fail_job, submit_job

FORM = "multipart/form-data; boundary=b"
FORM_ROUTES = (
    "/v1/documents",
    "/v1/quote",
    "/v1/files",
    "/api/v1/beta/files",
    "/api/v2/parse/upload",
    "/api/parsing/upload",
)
UNNAMED = b'Content-Disposition: form-data; name="file"\r\n'
CLIENTS = ("APACHE_4", "APACHE_5", "CURL_HTTP2", "GO", "JAVA", "JAVA_STREAM", "NODE", "OKHTTP", "RUBY")
GENERATED_CLIENTS = ("GENERATED_GO", "GENERATED_JAVA")


@pytest.fixture
def gateway(tmp_path):
    settings = settings_of(PARSEGATE_MAX_FILE_MB="1")
    with state_of("sqlite", tmp_path), running_gateway(tmp_path / "store", settings=settings) as gateway:
        yield gateway


def replay(gateway, request):
    with RawConnection(gateway.address) as connection:
        connection.socket.sendall(request)
        status, _, body = connection.answer()
    return status, json.loads(body)


def post(gateway, body, path="/v1/documents", content_type=FORM, headers=None):
    return gateway.client().post(path, content=body, headers={"Content-Type": content_type, **(headers or {})})


def named(filename):
    return b'Content-Disposition: form-data; name="file"; filename="%s"\r\n' % filename


def stored_files(gateway):
    return [(gateway.folder / path).read_bytes() for path in gateway.files()]


def job_of(gateway, answer):
    return gateway.client().get(f"/v1/documents/{answer.json()['job_id']}").json()


def failed_job():
    job_id = submit_job()
    fail_job(job_id)
    return job_id


def retried_tiers():
    return [job.tier for job in Job.select().where(Job.redoes.is_null(False))]


@pytest.mark.parametrize("client", CLIENTS + GENERATED_CLIENTS)
def test_a_real_clients_submission_keeps_its_fields_name_and_bytes(gateway, client):
    status, job = replay(gateway, getattr(clients, client).to_bytes(gateway.token()))
    assert status == 202, job
    job = gateway.client().get(f"/v1/documents/{job['job_id']}").json()
    assert (job["filename"], job["tier"], job["tags"]) == ("Prüfbericht.pdf", "fast", ["geprüft"])
    assert stored_files(gateway) == [PDF]


@pytest.mark.parametrize("encoding", [b"7bit", b"8BIT", b"Binary"])
def test_the_sdks_upload_route_accepts_identity_transfer_encodings(gateway, encoding):
    header = b"content-transfer-encoding: %s\r\n" % encoding
    configuration = header + b'Content-Disposition: form-data; name="configuration"\r\n'
    body = form((configuration, b'{"tier": "fast", "version": "latest"}'), (FILE + header, PDF))
    assert post(gateway, body, "/api/v2/parse/upload").status_code == 200
    assert stored_files(gateway) == [PDF]


def test_a_retry_reads_its_tier_from_apaches_form(gateway):
    body = form((TIER + LATIN_TEXT + EIGHT_BIT, b"fast"))
    assert post(gateway, body, f"/v1/documents/{failed_job()}/retry").status_code == 202
    assert retried_tiers() == ["fast"]


def test_a_retry_from_java_is_paid_on_the_tier_in_its_body(gateway):
    java = replace(clients.JAVA, headers=clients.JAVA.headers.replace(FORM, "application/json"))
    status, _ = replay(
        gateway, java.to_bytes(gateway.token(), f"/v1/documents/{failed_job()}/retry", b'{"tier": "fast"}')
    )
    assert (status, retried_tiers()) == (202, ["fast"])


@pytest.mark.parametrize(
    ("client", "scope", "status"),
    [("OKHTTP", "submit", 422), ("RUBY", "submit", 422), ("JAVA_STREAM", "submit", 422), ("RUBY", "read", 403)],
)
def test_a_refusal_reaches_a_client_that_reads_only_after_writing(tmp_path, client, scope, status):
    """The body outlasts `drain_s`: a stranger who was refused after it has been disconnected."""
    limits = ConnectionLimits(drain_s=0.0, check_interval_s=0.01, body_s=60.0, silent_s=60.0)
    with (
        state_of("sqlite", tmp_path),
        running_gateway(tmp_path / "store", patience=limits) as gateway,
        RawConnection(gateway.address) as caller,
    ):
        body = form((TIER.replace(b"tier", b"colour"), b"red"), (FILE, bytes(10_000_000)))
        request = getattr(clients, client).to_bytes(gateway.token(TokenScope(scope)), body=body)
        caller.socket.sendall(request[:1_000_000])
        assert select.select([caller.socket], [], [], 30)[0]
        for _ in range(2):
            with RawConnection(gateway.address) as stranger:
                stranger.send("POST /v1/documents HTTP/1.1\nHost: x\nContent-Length: 100")
                assert (stranger.answer()[0], stranger.socket.recv(1)) == (401, b"")
        caller.socket.sendall(request[1_000_000:])
        assert caller.answer()[0] == status


def test_a_file_that_looks_like_part_headers_is_stored_unchanged(gateway):
    content = EIGHT_BIT + b"Subject: gepr\xfcft\r\n\r\nHello"
    post(gateway, form((named(b"a.eml"), content)), content_type=f"{FORM}; charset=ISO-8859-1")
    assert stored_files(gateway) == [content]


@pytest.mark.parametrize(
    ("tag", "sent_in", "form_charset", "part_charset"),
    [
        ("geprüft", "latin-1", "ISO-8859-1", None),
        ("geprüft", "utf-8", "ISO-8859-1", "ISO-8859-1"),
        ("geprüft", "utf-8", None, "utf8mb4"),
        ("plain", "utf-16-le", None, "UTF-16LE"),
        ("счёт", "cp1251", "ISO-8859-1", "windows-1251"),
        ("請求書", "shift_jis", None, "Shift_JIS"),
        ("請求書", "iso-2022-jp", None, "ISO-2022-JP"),
    ],
)
def test_a_field_is_decoded_as_declared_unless_it_is_utf8(gateway, tag, sent_in, form_charset, part_charset):
    part_type = f"Content-Type: text/plain; charset={part_charset}\r\n" if part_charset else ""
    content_type = f"{FORM}; charset={form_charset}" if form_charset else FORM
    body = form((TAGS + part_type.encode(), tag.encode(sent_in)), (FILE, PDF))
    job_id = post(gateway, body, content_type=content_type).json()["job_id"]
    job = gateway.client().get(f"/v1/documents/{job_id}").json()
    assert (job["tags"], job["filename"]) == ([tag], "Prüfbericht.pdf")


@pytest.mark.parametrize("charset", ["utf-8", "zlib", "unknown"])
def test_a_field_that_its_charset_cannot_decode_is_refused(gateway, charset):
    body = form((TAGS, b"gepr\xfcft"), (FILE, PDF))
    assert post(gateway, body, content_type=f"{FORM}; charset={charset}").status_code == 422


@pytest.mark.parametrize(
    ("sent", "stored"),
    [
        ("=?utf-8?B?R2Viw7xocmVuLmNzdg==?=", "Gebühren.csv"),
        ("=?ISO-8859-1?Q?Geb=FChren.csv?=", "Gebühren.csv"),
        ("=?utf-8?B?Li4vYS5jc3Y=?=", "a.csv"),
        ("=?unknown?B?QQ==?=", "=?unknown?B?QQ==?="),
        ("=?utf-8?B?Q?=", "=?utf-8?B?Q?="),
        ("=?ü?B?QQ==?=", "=?ü?B?QQ==?="),
    ],
)
def test_an_encoded_file_name_is_decoded_if_it_can_be(gateway, sent, stored):
    assert post(gateway, form((named(sent.encode()), b"a,b\n"))).status_code == 202
    assert Document.get().filename == stored


@pytest.mark.parametrize(
    "content",
    [
        "letter.pdf",
        "scans.zip",
        "@letter.pdf",
        "Meine Akten/Prüfbericht 2024.PDF",
        "C:\\Users\\Ann Lee\\letter.docx",
        "/tmp/phpA1b2C3",
        "https://example.com/get?id=1",
        "[object Object]",
        "undefined",
        "java.io.FileInputStream@1b6d3586",
        "#<File:0x000055d0c0a8>",
        "Resource id #5",
        "System.IO.FileStream",
        "<_io.BufferedReader name='letter.pdf'>",
    ],
)
def test_a_file_part_that_only_names_a_file_is_refused(gateway, content):
    answer = post(gateway, form((UNNAMED, content.encode())))
    assert (answer.status_code, answer.json()["type"]) == (422, "/problems/file_missing")
    assert (gateway.files(), Job.select().count()) == (set(), 0)


def test_a_slip_is_refused_with_advice_on_every_route_and_under_a_default_name(gateway):
    for path in FORM_ROUTES:
        for headers in (UNNAMED, UNNAMED + LATIN_TEXT, named(b"blob"), named(b"file")):
            answer = post(gateway, form((headers, b"[object Object]")), path)
            assert (answer.status_code, "file=@" in answer.text) == (422, True), path


@pytest.mark.parametrize(
    ("headers", "content"),
    [
        (UNNAMED, PDF),
        (UNNAMED, b"%PDF-1.7\n" + bytes(range(256)) * 100),
        (UNNAMED, b"The depot opens at seven."),
        (UNNAMED, b"<p>Hello</p>"),
        (UNNAMED, b"Attached:\nletter.pdf"),
        (UNNAMED, b"A long line. " * 200 + b"See letter.pdf"),
        (named(b"note.txt"), b"letter.pdf"),
    ],
    ids=["PDF", "long PDF", "sentence", "HTML", "two lines", "long line", "named"],
)
def test_a_real_file_needs_no_name(gateway, headers, content):
    assert post(gateway, form((headers, content))).status_code == 202
    assert stored_files(gateway) == [content]


def field(name, text, content_type="text/plain"):
    return f'Content-Disposition: form-data; name="{name}"\r\nContent-Type: {content_type}\r\n'.encode(), text.encode()


@pytest.mark.parametrize("filename", ["note.txt", "Note.MD", "note"])
def test_a_sentence_may_end_in_a_file_name_if_a_field_names_the_text(gateway, filename):
    parts = [(UNNAMED, b"The prices are in offer.pdf"), field("filename", filename)]
    for ordered in (parts, parts[::-1]):
        assert post(gateway, form(*ordered)).status_code == 202
    assert stored_files(gateway) == [b"The prices are in offer.pdf"] * 2


@pytest.mark.parametrize(
    ("content", "filename"),
    [(b"My Files/scan 1.pdf", "offer.pdf"), (b"My Files/note.txt", "note.txt"), (b"[object Object]", "note.txt")],
)
def test_a_filename_field_does_not_excuse_a_slip(gateway, content, filename):
    answer = post(gateway, form((UNNAMED, content), field("filename", filename)))
    assert (answer.status_code, answer.json()["type"], gateway.files()) == (422, "/problems/file_missing", set())


ENCODINGS = {
    "Base64": base64.b64encode,
    "wrapped": base64.encodebytes,
    "padded lines": lambda data: base64.encodebytes(data).replace(b"\n", b" \r\n  "),
    "byte order mark": lambda data: base64.b64encode(data).decode().encode("utf-8-sig"),
    "URL-safe": base64.urlsafe_b64encode,
    "data URL": lambda data: b"data:application/octet-stream;base64," + base64.b64encode(data),
    "JSON string": lambda data: json.dumps(base64.encodebytes(data).decode()).encode(),
    "Uint8Array": lambda data: ",".join(map(str, data)).encode(),
    "signed list": lambda data: str(memoryview(data).cast("b").tolist()).encode(),
    "Buffer": lambda data: json.dumps({"type": "Buffer", "data": list(data)}, separators=(",", ":")).encode(),
}


@pytest.mark.parametrize("encode", ENCODINGS.values(), ids=ENCODINGS)
def test_a_file_that_is_encoded_as_text_is_refused(gateway, encode):
    rest = bytes(range(256))
    for content in (b"%PDF-1.7" + rest, b"PK\x03\x04" + rest * 20, bytes.fromhex("d0cf11e0a1b11ae1") + rest * 20):
        answer = post(gateway, form((UNNAMED, encode(content))))
        assert (answer.status_code, "Base64" in answer.text) == (422, True)
    assert (gateway.files(), Job.select().count()) == (set(), 0)


def test_text_that_is_not_certainly_a_misencoded_file_is_accepted(gateway):
    encoded = base64.b64encode(b"%PDF-1.7 and the rest")
    for parts in (
        [(UNNAMED, base64.b64encode(b"The depot opens at seven."))],
        [(UNNAMED, encoded + b" is how a PDF begins")],
        [(UNNAMED, b"37,80,68,71,45\n1,2,3,4,5")],
        [(UNNAMED, b"80,75,3,4,1200")],
        [(named(b"dump.txt"), encoded)],
        [(UNNAMED, encoded), field("filename", "dump.txt")],
    ):
        assert post(gateway, form(*parts)).status_code == 202, parts


SPRING_JSON = "application/json;charset=UTF-8"
USER = "11111111-2222-4333-8444-555555555555"


@pytest.mark.parametrize(
    ("name", "text", "content_type", "expected"),
    [
        ("user_id", f'"{USER}"', SPRING_JSON, USER),
        ("tier", '"agentic"', "application/json", "agentic"),
        ("tags", '["fleet","Lee, Ann"]', SPRING_JSON, ["fleet", "Lee, Ann"]),
        ("tags", "[]", SPRING_JSON, []),
        ("tags", '"a,b"', SPRING_JSON, ["a", "b"]),
        ("tags", "[1]", SPRING_JSON, ["[1]"]),
        ("user_id", '"ann"', "text/plain", '"ann"'),
        ("user_id", "ann", SPRING_JSON, "ann"),
        ("user_id", "1.50", SPRING_JSON, "1.50"),
        ("user_id", '["ann"]', SPRING_JSON, '["ann"]'),
        ("metadata", '{"case": "7"}', SPRING_JSON, {"case": "7"}),
    ],
)
def test_only_strings_and_tags_are_decoded_in_a_field_labelled_json(gateway, name, text, content_type, expected):
    answer = post(gateway, form(field(name, text, content_type), field("file", '"A quotation."', SPRING_JSON)))
    assert job_of(gateway, answer)[name] == expected
    assert stored_files(gateway) == [b'"A quotation."']


def post_tags(gateway, text, content_type="text/plain"):
    document_id = field("document_id", "report-1", "text/plain")
    return post(gateway, form(document_id, field("tags", text, content_type), (named(b"a.pdf"), PDF)))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ('["fleet", "Lee, Ann"]', ["fleet", "Lee, Ann"]),
        ('["hr","local-only"]', ["hr", "local-only"]),
        ("[]", []),
        ("[draft], [2026]", ["[draft]", "[2026]"]),
        ("[2026]", ["[2026]"]),
        ('"fleet"', ['"fleet"']),
        ("hr;local-only", ["hr;local-only", "local-only"]),
    ],
)
def test_only_an_array_of_strings_is_decoded_in_tags_without_a_json_type(gateway, text, expected):
    assert job_of(gateway, post_tags(gateway, text))["tags"] == expected


@pytest.mark.parametrize("text", ['["fleet", "legal"]', '[\n "a\\/b",\n "\\u00fc"\n]', '["hr","local-only"]', "[]"])
def test_a_request_whose_array_an_earlier_release_split_at_commas_can_be_repeated(gateway, text):
    first = post_tags(gateway, json.dumps(text.split(",")), SPRING_JSON)
    assert job_of(gateway, first)["tags"][0].startswith("[")

    assert post_tags(gateway, text).json()["job_id"] == first.json()["job_id"]
    assert post_tags(gateway, '["other"]').status_code == 409


def test_a_retry_takes_its_tier_from_a_field_labelled_json(gateway):
    answer = post(gateway, form(field("tier", '"agentic"', SPRING_JSON)), f"/v1/documents/{failed_job()}/retry")
    assert job_of(gateway, answer)["tier"] == "agentic"


def test_a_compressed_body_is_refused_by_name_on_every_route(gateway):
    requests = [("POST", path, FORM, clients.GO.body) for path in FORM_ROUTES]
    for path in ("/v1/documents", "/v1/ocr", "/api/v2/parse", f"/v1/documents/{failed_job()}/retry"):
        requests.append(("POST", path, "application/json", b'{"tier": "fast"}'))
    requests.append(("PUT", "/process", "application/pdf", PDF))
    for method, path, content_type, body in requests:
        headers = {"Content-Type": content_type, "Content-Encoding": "GZIP"}
        answer = gateway.client().request(method, path, content=gzip.compress(body), headers=headers)
        assert (answer.status_code, "gzip" in answer.text) == (415, True), path
    assert Job.select().count() == 1


def test_a_compressed_webhook_is_refused_by_name(gateway):
    body = gzip.compress(json.dumps(EVENT).encode())
    answer = gateway.post_event(str(uuid4()), body, headers={"Content-Encoding": "gzip"})
    assert (answer.status_code, answer.json()["type"]) == (415, "/problems/body_compressed")


@pytest.mark.parametrize("encoding", ["identity", "UTF-8"])
def test_a_content_encoding_that_is_no_compression_is_ignored(gateway, encoding):
    assert post(gateway, clients.GO.body, headers={"Content-Encoding": encoding}).status_code == 202


def test_an_empty_body_is_not_compressed(gateway):
    answer = post(gateway, b"", f"/v1/documents/{failed_job()}/retry", headers={"Content-Encoding": "gzip"})
    assert answer.status_code == 202


@pytest.mark.parametrize("offer", ["", "Connection: Upgrade\nUpgrade: h2c\n"], ids=["plain", "upgrade offer"])
@pytest.mark.parametrize("route", ["retry", "submit"])
def test_a_route_does_not_run_with_a_chunked_body_that_was_cut(tmp_path, offer, route):
    with state_of("sqlite", tmp_path):
        with running_gateway(tmp_path / "store") as gateway, RawConnection(gateway.address) as connection:
            retry = f"/v1/documents/{failed_job()}/retry"
            path, sent = (retry, b'{"ti') if route == "retry" else ("/v1/documents", clients.GO.body)
            connection.send(
                f"POST {path} HTTP/1.1\nHost: x\nAuthorization: Bearer {gateway.token()}\n{offer}"
                f"Content-Type: {FORM}\nTransfer-Encoding: chunked\nExpect: 100-continue"
            )
            assert connection.answer()[0] == 100
            connection.socket.sendall(b"%x\r\n%s\r\n" % (len(sent), sent))
            gateway.http.get("/healthz")  # gives the route time to read the chunk
            connection.socket.shutdown(socket.SHUT_WR)
            assert connection.socket.recv(1) == b""
        # The gateway has finished its requests.
        assert Job.select().count() == 1


@pytest.mark.parametrize(("sent", "meant"), [("1", True), ("0", False)])
def test_a_form_may_send_a_boolean_as_a_digit(sent, meant):
    assert form_values({"split": [sent]})["split"] is meant


@pytest.mark.parametrize(
    ("headers", "name"),
    [
        (named(b"He said %22yes%22; 5%.pdf"), 'He said "yes"; 5%.pdf'),
        (named(b"%22Pr\xc3\xbcfung%22"), '"Prüfung"'),
        (named(rb"He said \"100%22\".pdf"), 'He said "100%22".pdf'),
        (named(b"saved%20as%20%22a%22.pdf"), "saved%20as%20%22a%22.pdf"),
        (named(b"=?utf-8?b?YSUyMi5wZGY=?="), "a%22.pdf"),
        (UNNAMED.rstrip() + b"; filename*=UTF-8''a%2522.pdf\r\n", "a%22.pdf"),
    ],
)
def test_quote_in_a_file_name_is_restored_and_a_real_percent_sign_stays(gateway, headers, name):
    assert post(gateway, form((headers, PDF))).status_code == 202
    assert Document.get().filename == name


def test_upload_that_was_stored_with_an_escaped_quote_can_be_repeated(gateway):
    def upload(**fields):
        files = {"file": ('"a".pdf', PDF)}
        return gateway.client().post("/v1/documents", files=files, data={"document_id": "a", **fields})

    stored = upload(filename="%22a%22.pdf")
    assert upload().json()["job_id"] == stored.json()["job_id"]
