"""Files that have the form of a private key, but hold none."""

import base64
import json
from hashlib import sha256

BODY = base64.encodebytes(b"This only stands for a key. " * 6).decode()


def pem(label="PRIVATE KEY", headers=""):
    return f"-----BEGIN {label}-----\n{headers}{BODY}-----END {label}-----\n"


def placeholder():
    return pem().replace(BODY, f"{BODY[:40]}...\n")


def service_account():
    return json.dumps({"type": "service_account", "private_key": pem()}, indent=2)


def long_pem():
    """As long as a key for RSA, so that the file is mostly Base64."""
    body = base64.encodebytes(b"".join(sha256(bytes([number])).digest() for number in range(60))).decode()
    return pem("RSA PRIVATE KEY").replace(BODY, body)
