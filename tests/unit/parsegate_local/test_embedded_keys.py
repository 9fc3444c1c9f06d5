"""Which texts hold a whole private key."""

import base64
import json
import textwrap
from functools import cache
from io import BytesIO

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
)

from parsegate_local.file_types.embedded_keys import BLOCK_BYTES
from parsegate_local.file_types.non_documents import detect_non_document
from tests.support.samples.private_keys import BODY, pem, placeholder

SECRET = base64.b64encode(b"This only stands for 32 bytes...").decode()


@cache
def rsa_key():
    return rsa.generate_private_key(65537, 2048)


def curve_key():
    return ec.generate_private_key(ec.SECP256R1())


def written(key, form, password=None):
    encryption = BestAvailableEncryption(password) if password else NoEncryption()
    return key.private_bytes(Encoding.PEM, form, encryption).decode()


def in_two_runs(line):
    return f"{line[:9]}}}{{\\rtlch\\fcs1 \\insrsid1234 {line[9:17]}\r\n{line[17:]}\r\n\\par ".replace("/", "\\'2f")


KEYS = {
    "RSA": lambda: written(rsa_key(), PrivateFormat.TraditionalOpenSSL),
    "PKCS 8": lambda: written(rsa_key(), PrivateFormat.PKCS8),
    "PKCS 8 with a password": lambda: written(curve_key(), PrivateFormat.PKCS8, b"password"),
    "P-256": lambda: written(curve_key(), PrivateFormat.TraditionalOpenSSL),
    "P-256 with a password": lambda: written(curve_key(), PrivateFormat.TraditionalOpenSSL, b"password"),
    "Ed25519": lambda: written(ed25519.Ed25519PrivateKey.generate(), PrivateFormat.PKCS8),
    "OpenSSH": lambda: written(ed25519.Ed25519PrivateKey.generate(), PrivateFormat.OpenSSH),
    "OpenPGP": lambda: pem("PGP PRIVATE KEY BLOCK", "Version: 2\n\n"),
}
SURROUNDINGS = {
    "sentence": lambda key: f"Private key for the staging server:\n{key}",
    "fence": lambda key: f"# Keys\n\n```\n{key}```\n",
    "quotation": lambda key: "You wrote:\n" + textwrap.indent(key, "> "),
    "log": lambda key: textwrap.indent(key, "2026-01-05T10:00:00Z INFO deploy: "),
    "one line": lambda key: "Use this: " + key.replace("\n", " "),
    "string": lambda key: "key = " + json.dumps(key).replace("/", "\\/").replace("+", "\\u002B"),
    "strings": lambda key: "key = (\n" + "".join(f"    {line!r}\n" for line in key.splitlines(keepends=True)),
    "web page": lambda key: "<html><p>" + key.replace("\n", "<br>").replace("+", "&#43;") + "</p>",
    "cell": lambda key: f'server,key\nstaging,"{key}"\n',
    "TextEdit's RTF": lambda key: "{\\rtf1\\ansi\n\\f0 Staging:\\\n" + key.replace("\n", "\\\n") + "}",
    "Word's RTF": lambda key: "{\\rtf1{" + "".join(map(in_two_runs, key.splitlines())) + "}}",
    "after a placeholder": lambda key: (
        f"Like this:\n{placeholder()}Ours starts with -----BEGIN PRIVATE KEY-----:\n{key}"
    ),
}
OTHER_KEYS = {
    "PuTTY": f"PuTTY-User-Key-File-3: ssh-ed25519\nPrivate-Lines: 1\n{SECRET}\nPrivate-MAC: 00",
    "age": "AGE-SECRET-KEY-1" + "Q7" * 29,
    "JSON Web Key": json.dumps({"d": SECRET[:43], "kty": "OKP"}, indent=2),
    "DNSSEC": f"Private-key-format: v1.3\nAlgorithm: 13\nPrivateKey: {SECRET}",
    "WireGuard": f"[Interface]\nPrivateKey = {SECRET}",
    "OpenSSL's text": "Private-Key: (256 bit)\npriv:\n" + ("    " + "7a:" * 15 + "\n") * 2 + "    7a:7a",
    "OpenVPN": pem("OpenVPN Static key V1").replace(BODY, ("0123456789abcdef" * 2 + "\n") * 16),
}
NO_KEYS = {
    "placeholder": placeholder(),
    "named placeholder": pem().replace(BODY, "<YourBase64EncodedPrivateKeyGoesHere>\n"),
    "masked": pem().replace(BODY, ("X" * 64 + "\n") * 25),
    "certificate": pem("CERTIFICATE"),
    "OpenPGP public key": pem("PGP PUBLIC KEY BLOCK"),
    "labels around a certificate": f"-----BEGIN PRIVATE KEY-----, not\n{pem('CERTIFICATE')}-----END PRIVATE KEY-----",
    "label and a picture": f"It starts with -----BEGIN PRIVATE KEY-----.\n![](data:image/png;base64,{BODY})",
    "PuTTY": f"Public-Lines: 3\n{BODY}Private-Lines: 14\n{SECRET[:30]}...\nPrivate-MAC: 00",
    "age": "AGE-SECRET-KEY-1" + "X" * 58,
    "public JSON Web Key": json.dumps({"kty": "OKP", "x": SECRET[:43], "kid": SECRET[:43]}),
    "shortened JSON Web Key": json.dumps({"kty": "RSA", "d": f"{SECRET[:43]}..."}),
    "other JSON": json.dumps({"d": SECRET[:43]}),
    "WireGuard": f"PrivateKey = <your key>\nPublicKey = {SECRET}",
}


def is_withheld(text, name="notes.md", encoding="utf-8"):
    return detect_non_document(BytesIO(text.encode(encoding)), name)


@pytest.mark.parametrize("surroundings", SURROUNDINGS)
@pytest.mark.parametrize("kind", KEYS)
def test_a_whole_key_is_found_whatever_surrounds_it(kind, surroundings):
    assert is_withheld(SURROUNDINGS[surroundings](KEYS[kind]()))


@pytest.mark.parametrize("kind", OTHER_KEYS)
def test_keys_of_other_formats_are_found(kind):
    assert is_withheld(SURROUNDINGS["fence"](OTHER_KEYS[kind] + "\n"))


@pytest.mark.parametrize("name", ["notes.txt", "keys.csv", "page.html", "settings.xml", "export.doc"])
@pytest.mark.parametrize("encoding", ["cp1252", "utf-16", "utf-16-be", "utf-32"])
def test_a_key_is_found_under_any_name_and_in_any_encoding(name, encoding):
    assert is_withheld(f"Clé du serveur:\n{pem()}".replace("\n", "\r\n"), name, encoding)


@pytest.mark.parametrize("offset", [BLOCK_BYTES - 100, 3 * BLOCK_BYTES])
def test_a_key_is_found_far_into_a_text(offset):
    assert is_withheld("Words.\n" * (offset // 7) + pem())


@pytest.mark.parametrize("kind", NO_KEYS)
def test_text_that_only_resembles_a_key_is_a_document(kind):
    assert not is_withheld(SURROUNDINGS["fence"](NO_KEYS[kind] + "\n"))


@pytest.mark.parametrize("gap", ["...\n", "[snip]\n", ""])
@pytest.mark.parametrize("form", [PrivateFormat.PKCS8, PrivateFormat.TraditionalOpenSSL, PrivateFormat.OpenSSH])
def test_a_shortened_key_is_no_key(form, gap):
    lines = written(rsa_key(), form).splitlines(keepends=True)
    assert not is_withheld(SURROUNDINGS["fence"]("".join([*lines[:5], gap, *lines[-3:]])))


@pytest.mark.parametrize("surroundings", ["TextEdit's RTF", "Word's RTF"])
@pytest.mark.parametrize(
    "text", [placeholder(), pem().replace(BODY, BODY + "\\'85\n")], ids=["placeholder", "ellipsis"]
)
def test_rtf_with_a_shortened_key_is_a_document(surroundings, text):
    assert not is_withheld(SURROUNDINGS[surroundings](text), "notes.rtf")


def test_a_key_is_found_in_rtf_that_has_a_code_for_each_letter():
    key = rsa_key().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    codes = "".join(" " if byte == ord(" ") else rf"\'{byte:02x}" for byte in key)
    assert is_withheld(rf"{{\rtf1 {codes}}}", "notes.rtf")


def test_a_public_key_is_no_key():
    public = rsa_key().public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
    assert not is_withheld(SURROUNDINGS["fence"](public))
