"""Loads the trusted CAs, and says what to do about a certificate that was refused. The server uses this too."""

from __future__ import annotations

import os
import re
import ssl
from typing import Final

import httpx

VERIFY_FAILED: Final = "CERTIFICATE_VERIFY_FAILED"
_UNKNOWN_ISSUER: Final = re.compile(r"issuer certificate|self.signed|first certificate")
_NOT_ABOUT_THE_CA: Final = re.compile(r"(?:Hostname|address) mismatch|expired|not yet valid")


def load_certificates() -> ssl.SSLContext:
    """Return a context that trusts the CAs of ``SSL_CERT_FILE``, or else the built-in ones. Raises `OSError`."""
    context = httpx.create_ssl_context()
    if os.environ.get("SSL_CERT_FILE"):
        # Many company CAs lack extensions that RFC 5280 requires. Signatures, names and dates are still checked.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def certificate_advice(message: str) -> str | None:
    """Return the fix for an error with OpenSSL's message in it, or None if no certificate authority is the cause."""
    if VERIFY_FAILED not in message or _NOT_ABOUT_THE_CA.search(message):
        return None
    if _UNKNOWN_ISSUER.search(message):
        return "if a company's CA issued the certificate, export SSL_CERT_FILE as the path of a PEM file with that CA"
    return "have the certificate reissued to follow RFC 5280, or exempt this host from TLS inspection"


def with_certificate_advice(message: str) -> str:
    """Append `certificate_advice` to a message, if there is any."""
    advice = certificate_advice(message)
    return message if advice is None else f"{message}; {advice}"
