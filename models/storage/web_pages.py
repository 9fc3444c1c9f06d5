"""Recognizes a web page, such as a sign-in page, that a server sends in place of the document that a URL names."""

from __future__ import annotations

import codecs
import re
from collections.abc import Sequence
from typing import Final

import httpx

from domain.errors import RequestRejected
from domain.job.submission import extension

_BINARY_TYPES: Final = re.compile(
    r"pdf|(?:doc|dot|xls|xlt|ppt|pot|pps)[xm]|xlsb|ppt|od[tsp]|epub|png|jpe?g|gif|tiff?|bmp|webp|hei[cf]"
)
_EXPORT_TYPES: Final = re.compile("doc|xls|rtf")
"""Many programs export HTML under these extensions."""
_HTML: Final = re.compile(
    rb"[\s\xef\xbb\xbf]*+(?=<).*?<(?:!doctype\s+html|html|head|body|meta|form|script)[\s>]", re.I | re.S
)
_DOCUMENT: Final = re.compile(rb"\0|%PDF-")
"""A sign of a binary file. A server may label one as HTML, or print a warning ahead of it."""
_DOCUMENT_SIGN_BYTES: Final = 1024
_PASSWORD_FIELD: Final = re.compile(rb"<input\s[^<>]*type\s*=\s*[\"']?password", re.I)
_SIGN_IN_PATH: Final = re.compile(r"\b(?:log|sign)[-_]?[io]n\b", re.I)
_INTERACTIVE: Final = re.compile(rb"<(?:form|script)[\s>]", re.I)


def reject_web_page(hops: Sequence[httpx.URL], headers: httpx.Headers, head: bytes) -> None:
    """Raise `RequestRejected` if a URL names a binary document, and the response is a web page.

    Args:
        hops: the source URL, and each one that it was redirected to.
        head: the first bytes of the response's body.
    """
    if head.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        head = head.decode("utf-16", "ignore").encode()
    is_labelled_html = "html" in headers.get("Content-Type", "").partition(";")[0].lower()
    if _DOCUMENT.search(head, 0, _DOCUMENT_SIGN_BYTES) or not (is_labelled_html or _HTML.match(head)):
        return
    types = [extension(url.path) for url in hops]
    is_download = _EXPORT_TYPES.fullmatch(types[-1]) or "attachment" in headers.get("Content-Disposition", "").lower()
    is_application = is_labelled_html and not is_download and _INTERACTIVE.search(head)
    is_at_sign_in = not is_download and _SIGN_IN_PATH.search(hops[-1].path)
    is_no_export = is_application or is_at_sign_in or _PASSWORD_FIELD.search(head)
    for named in types:
        if _BINARY_TYPES.fullmatch(named) or (is_no_export and _EXPORT_TYPES.fullmatch(named)):
            raise RequestRejected(
                f"The URL names a .{named} file, but {hops[-1].host} sent a web page, such as a sign-in page. "
                "Use a direct link that needs no sign-in, or upload the file.",
                reason="source_is_web_page",
            )
