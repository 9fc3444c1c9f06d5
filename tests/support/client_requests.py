"""Submissions as real clients write them: the fields `tier` and `tags`, and a PDF named ``Prüfbericht.pdf``.

Each is byte for byte what the client sent, except for the host, the boundary and the token.
"""

from dataclasses import dataclass
from typing import Final

PDF: Final = b"%PDF-1.7 not really"
TIER: Final = b'Content-Disposition: form-data; name="tier"\r\n'
TAGS: Final = b'Content-Disposition: form-data; name="tags"\r\n'
FILE: Final = b'Content-Disposition: form-data; name="file"; filename="Pr\xc3\xbcfbericht.pdf"\r\n'
LATIN_TEXT: Final = b"Content-Type: text/plain; charset=ISO-8859-1\r\n"
EIGHT_BIT: Final = b"Content-Transfer-Encoding: 8bit\r\n"
OCTETS: Final = b"Content-Type: application/octet-stream\r\n"
TYPED_PDF: Final = b"Content-Type: application/pdf\r\n"


def form(*parts: tuple[bytes, bytes]) -> bytes:
    """Join pairs of header lines and content with the boundary ``b``."""
    return b"".join(b"--b\r\n%s\r\n%s\r\n" % part for part in parts) + b"--b--\r\n"


def utf8_form(file_type: bytes) -> bytes:
    return form((TIER, b"fast"), (TAGS, "geprüft".encode()), (FILE + file_type, PDF))


@dataclass(frozen=True)
class ClientRequest:
    headers: str
    body: bytes

    def to_bytes(self, token: str, path: str = "/v1/documents", body: bytes | None = None) -> bytes:
        content = self.body if body is None else body
        headers = self.headers.format(token=token, length=len(content))
        if "chunked" in headers:
            content = b"%x\r\n%s\r\n0\r\n\r\n" % (len(content), content)
        lines = [f"POST {path} HTTP/1.1", *(line.strip() for line in headers.strip().splitlines()), "", ""]
        return "\r\n".join(lines).encode() + content


APACHE_4: Final = ClientRequest(
    """
    Authorization: Bearer {token}
    Content-Length: {length}
    Content-Type: multipart/form-data; boundary=b
    Host: localhost
    Connection: Keep-Alive
    User-Agent: Apache-HttpClient/4.5.14 (Java/17.0.15)
    Accept-Encoding: gzip,deflate
    """,
    form(
        (TIER + LATIN_TEXT + EIGHT_BIT, b"fast"),
        (TAGS + LATIN_TEXT + EIGHT_BIT, b"gepr\xfcft"),
        (FILE + OCTETS + b"Content-Transfer-Encoding: binary\r\n", PDF),
    ),
)
APACHE_5: Final = ClientRequest(
    """
    Authorization: Bearer {token}
    Accept-Encoding: gzip, x-gzip, deflate
    Content-Length: {length}
    Content-Type: multipart/form-data; charset=ISO-8859-1; boundary=b
    Host: localhost
    Connection: keep-alive
    User-Agent: Apache-HttpClient/5.2.1 (Java/17.0.15)
    """,
    form(
        (TIER + LATIN_TEXT, b"fast"),
        (TAGS + LATIN_TEXT, b"gepr\xfcft"),
        (b'Content-Disposition: form-data; name="file"; filename="Pr\xfcfbericht.pdf"\r\n' + OCTETS, PDF),
    ),
)
CURL_HTTP2: Final = ClientRequest(
    """
    Host: localhost
    User-Agent: curl/7.88.1
    Accept: */*
    Connection: Upgrade, HTTP2-Settings
    Upgrade: h2c
    HTTP2-Settings: AAMAAABkAAQCAAAAAAIAAAAA
    Authorization: Bearer {token}
    Content-Length: {length}
    Content-Type: multipart/form-data; boundary=b
    """,
    utf8_form(TYPED_PDF),
)
GENERATED_GO: Final = ClientRequest(
    """
    Host: localhost
    User-Agent: OpenAPI-Generator/1.0.0/go
    Content-Length: {length}
    Accept: application/json
    Authorization: Bearer {token}
    Content-Type: multipart/form-data; boundary=b
    Accept-Encoding: gzip
    """,
    form((TAGS, "geprüft".encode()), (TIER, b"fast"), (FILE + OCTETS, PDF)),
)
GENERATED_JAVA: Final = ClientRequest(
    """
    Connection: Upgrade, HTTP2-Settings
    Host: localhost
    HTTP2-Settings: AAEAAEAAAAIAAAAAAAMAAAAAAAQBAAAAAAUAAEAAAAYABgAA
    Transfer-encoding: chunked
    Upgrade: h2c
    User-Agent: Java-http-client/17.0.15
    Accept: application/json, application/problem+json
    Authorization: Bearer {token}
    Content-Type: multipart/form-data; boundary=b
    """,
    form(
        (FILE.replace("ü".encode(), b"?") + OCTETS + b"Content-Transfer-Encoding: binary\r\n", PDF),
        (b'Content-Disposition: form-data; name="filename"\r\n' + LATIN_TEXT + EIGHT_BIT, b"Pr\xfcfbericht.pdf"),
        (TAGS + LATIN_TEXT + EIGHT_BIT, b"gepr\xfcft"),
        (TIER + LATIN_TEXT + EIGHT_BIT, b"fast"),
    ),
)
"""This client sends ``ü`` in a file's name as ``?``, so it also sets `filename`."""
GO: Final = ClientRequest(
    """
    Host: localhost
    User-Agent: Go-http-client/1.1
    Content-Length: {length}
    Authorization: Bearer {token}
    Content-Type: multipart/form-data; boundary=b
    Accept-Encoding: gzip
    """,
    utf8_form(OCTETS),
)
JAVA: Final = ClientRequest(
    """
    Connection: Upgrade, HTTP2-Settings
    Content-Length: {length}
    Host: localhost
    HTTP2-Settings: AAEAAEAAAAIAAAAAAAMAAAAAAAQBAAAAAAUAAEAAAAYABgAA
    Upgrade: h2c
    User-Agent: Java-http-client/17.0.15
    Authorization: Bearer {token}
    Content-Type: multipart/form-data; boundary=b
    """,
    utf8_form(TYPED_PDF),
)
JAVA_STREAM: Final = ClientRequest(
    """
    Connection: Upgrade, HTTP2-Settings
    Host: localhost
    HTTP2-Settings: AAEAAEAAAAIAAAAAAAMAAAAAAAQBAAAAAAUAAEAAAAYABgAA
    Transfer-encoding: chunked
    Upgrade: h2c
    User-Agent: Java-http-client/17.0.15
    Authorization: Bearer {token}
    Content-Type: multipart/form-data; boundary=b
    """,
    utf8_form(TYPED_PDF),
)
NODE: Final = ClientRequest(
    """
    host: localhost
    connection: keep-alive
    Authorization: Bearer {token}
    content-type: multipart/form-data; boundary=b
    accept: */*
    accept-language: *
    sec-fetch-mode: cors
    user-agent: node
    accept-encoding: gzip, deflate
    content-length: {length}
    """,
    utf8_form(OCTETS),
)
OKHTTP: Final = ClientRequest(
    """
    Authorization: Bearer {token}
    Content-Type: multipart/form-data; boundary=b
    Content-Length: {length}
    Host: localhost
    Connection: Keep-Alive
    Accept-Encoding: gzip
    User-Agent: okhttp/3.13.1
    """,
    form(
        (TIER + b"Content-Length: 4\r\n", b"fast"),
        (TAGS + b"Content-Length: 8\r\n", "geprüft".encode()),
        (FILE + TYPED_PDF + b"Content-Length: 19\r\n", PDF),
    ),
)
RUBY: Final = ClientRequest(
    """
    Authorization: Bearer {token}
    Accept-Encoding: gzip;q=1.0,deflate;q=0.6,identity;q=0.3
    Accept: */*
    User-Agent: Ruby
    Host: localhost
    Content-Type: multipart/form-data; boundary=b
    Connection: close
    Content-Length: {length}
    """,
    utf8_form(OCTETS),
)
