"""Files that have the form of a private key, but hold none."""

import base64
import json

BODY = base64.encodebytes(b"This only stands for a key. " * 6).decode()


def pem(label="PRIVATE KEY", headers=""):
    return f"-----BEGIN {label}-----\n{headers}{BODY}-----END {label}-----\n"


def placeholder():
    return pem().replace(BODY, f"{BODY[:40]}...\n")


def service_account():
    return json.dumps({"type": "service_account", "private_key": pem()}, indent=2)
