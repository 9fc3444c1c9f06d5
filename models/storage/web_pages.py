"""Recognizes a web page, such as a sign-in page, that a server sends in place of the document that a link is for."""

import codecs
import re
from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Final

import httpx

from domain.errors import RequestRejected
from domain.job.submission import extension
from models.storage.articles import PASSWORD_FIELD, is_article

HEAD_BYTES: Final = 2 * 1024 * 1024
"""How much of a response is examined. A sign-in form may come after a megabyte of inline scripts."""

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
_INTERACTIVE: Final = re.compile(rb"<(?:form|script)[\s>]", re.I)
_SIGN_IN_NAME: Final = re.compile(
    r"(?:[a-z]+[-_]|do|user|web|(?-i:[A-Za-z]+(?=[LS])))?(?:log|sign)[-_]?[io]n(?:[-_]?(?:page|form|required|\d))?"
    r"|sso|saml2?|o?auth2?|authori[sz]e|authenticate|adfs|idp",
    re.I,
)
"""One part of a host name or a path, such as ``login``, ``wp-login`` or ``ServiceLogin``, but not ``how-to-login``."""
_SIGN_IN_ACTION: Final = re.compile(r"sessions?/new\b(?!-)|[?&](?:action|do|mode|page|view)=(?:log|sign)in\b", re.I)
"""How Rails and many PHP applications address their sign-in page."""
_RETURN_ADDRESS: Final = re.compile(
    r"\b(?:continue|next|service|(?:return|redirect)(?:_?(?:ur[il]|to))?)=(?:/|%2F|http)|\bSAMLRequest=", re.I
)
_TOPIC: Final = re.compile(r"(?<=.)/(?:sso|saml2?|oauth2?)\b|/(?:single[-_]?sign[-_]?on|social[-_]login)\b", re.I)
"""A name in a path that is as often an article's topic as a form's address. ``/sso`` at a site's root is not."""
_VIEWER_PATH: Final = re.compile(
    r"/(?:file|document|spreadsheets|presentation)(?:/u/\d+)?/d/[^/]+/(?:view|edit|preview)$"
    r"|/_layouts/15/(?:onedrive|doc2?|wopiframe)\.aspx$",
    re.I,
)
"""The pages in which Google Drive and SharePoint show a file."""


def reject_web_page(hops: Sequence[httpx.URL], headers: httpx.Headers, head: bytes, filename: str) -> None:
    """Raise `RequestRejected` if the response is a web page that stands in for the document.

    Args:
        hops: the source URL, and each one that it was redirected to.
        head: the first `HEAD_BYTES` of the response's body.
        filename: the name under which the document was submitted.
    """
    if head.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        head = head.decode("utf-16", "ignore").encode()
    is_labelled_html = "html" in headers.get("Content-Type", "").partition(";")[0].lower()
    if _DOCUMENT.search(head, 0, _DOCUMENT_SIGN_BYTES) or not (is_labelled_html or _HTML.match(head)):
        return
    if _is_sent_to_sign_in(hops, head):
        raise _rejection(hops[-1], "a sign-in page")
    if _VIEWER_PATH.search(hops[-1].path):
        raise _rejection(hops[-1], "the page of a file viewer")
    types = [extension(url.path.partition(";")[0]) for url in hops]
    is_download = _EXPORT_TYPES.fullmatch(types[-1]) or "attachment" in headers.get("Content-Disposition", "").lower()
    is_application = is_labelled_html and not is_download and _INTERACTIVE.search(head)
    is_at_sign_in = not is_download and _has_sign_in_name(hops[-1])
    is_no_export = is_application or is_at_sign_in or PASSWORD_FIELD.search(head)
    for named in (*types, extension(filename)):
        if _BINARY_TYPES.fullmatch(named) or (is_no_export and _EXPORT_TYPES.fullmatch(named)):
            raise _rejection(hops[-1], f"a web page instead of a .{named} file")


def _is_sent_to_sign_in(hops: Sequence[httpx.URL], head: bytes) -> bool:
    """Whether a redirect led to a sign-in page.

    That takes two of three signs. A real page may have one, such as a login box. A sign-in page may lack one, as when
    a script draws its form. An article about signing in has the name only as its subject.
    """
    source, target = hops[0], hops[-1]
    # A redirect that only adds HTTPS, "www." or a language leads to the page that was asked for.
    has_same_name = PurePosixPath(source.path).name == PurePosixPath(target.path).name
    if has_same_name and _address_signs(source) == _address_signs(target):
        return False
    has_name, has_return_address = _address_signs(target)
    has_password_field = PASSWORD_FIELD.search(head) is not None
    if has_return_address:
        return has_name or has_password_field
    return has_name and has_password_field and not _is_article(target, head)


def _is_article(url: httpx.URL, head: bytes) -> bool:
    """Whether a page is an article, although it has a password field and its address has a sign-in name."""
    subdomain = url.host.partition(".")[0]
    if _has_name_in(subdomain) or _SIGN_IN_ACTION.search(url.raw_path.decode()):
        return False
    other_parts = url.host + _TOPIC.sub("/", url.path)
    return is_article(head, address_names_topic=not _has_name_in(other_parts))


def _address_signs(url: httpx.URL) -> tuple[bool, bool]:
    """Whether the address names a sign-in page, and whether it says where to return to."""
    return _has_sign_in_name(url), _RETURN_ADDRESS.search(url.query.decode()) is not None


def _has_sign_in_name(url: httpx.URL) -> bool:
    if _SIGN_IN_ACTION.search(url.raw_path.decode()):
        return True
    return _has_name_in(url.host + url.path)


def _has_name_in(address: str) -> bool:
    return any(_SIGN_IN_NAME.fullmatch(part) for part in re.split("[./;]", address))


def _rejection(url: httpx.URL, what: str) -> RequestRejected:
    return RequestRejected(
        f"The source at {url.host} sent {what}. Use a direct download link that needs no sign-in, or upload the file.",
        reason="source_is_web_page",
    )
