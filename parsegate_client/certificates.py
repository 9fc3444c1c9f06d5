"""Says what to do about a TLS certificate that was refused. The server's own calls give the same advice."""

from __future__ import annotations

import re
import sys
from typing import Final

VERIFY_FAILED: Final = "CERTIFICATE_VERIFY_FAILED"
_UNKNOWN_ISSUER: Final = re.compile(r"issuer certificate|self.signed|first certificate")
_NOT_ABOUT_THE_CA: Final = re.compile(r"(?:Hostname|address) mismatch|expired|not yet valid")
_IS_STRICT: Final = sys.version_info >= (3, 13)
"""From this version on, Python enforces RFC 5280, which many company CAs do not follow."""


def certificate_advice(message: str) -> str | None:
    """Return the fix for an error with OpenSSL's message in it, or None if no certificate authority is the cause."""
    if VERIFY_FAILED not in message or _NOT_ABOUT_THE_CA.search(message):
        return None
    if _IS_STRICT and not _UNKNOWN_ISSUER.search(message):
        return (
            "Python 3.13 and newer refuse many company CAs, even if SSL_CERT_FILE has them, so have the certificate "
            "reissued to follow RFC 5280, exempt this host from TLS inspection, or use Python 3.11 or 3.12"
        )
    return "if a company's CA issued the certificate, export SSL_CERT_FILE as the path of a PEM file with that CA"


def with_certificate_advice(message: str) -> str:
    """Append `certificate_advice` to a message, if there is any."""
    advice = certificate_advice(message)
    return message if advice is None else f"{message}; {advice}"
