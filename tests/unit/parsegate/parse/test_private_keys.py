"""Which of a folder's files count as private keys."""

import json

import pytest

from parsegate.cli.parse.inputs.finder import Finder
from tests.support.samples.private_keys import BODY, pem, service_account

CERTIFICATE = pem("CERTIFICATE")
KEYS = {
    "id_rsa": pem("OPENSSH PRIVATE KEY"),
    "server.key": pem(),
    "misnamed.pdf": pem(),
    "password.pem": pem("RSA PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n"),
    "curve.pem": pem("EC PARAMETERS") + pem("EC PRIVATE KEY"),
    "chain.pem": CERTIFICATE * 500 + pem(),
    "exported.pem": f"Bag Attributes\n    localKeyID: 01\nsubject=CN = a\n{CERTIFICATE}Key Attributes: <No>\n{pem()}",
    "titled.txt": f"Staging server\n{pem()}",
    "windows.txt": pem().replace("\n", "\r\n").encode("utf-16"),
    "notepad.txt": pem().encode("utf-8-sig"),
    "one-line.txt": pem().replace("\n", "\\n"),
    "secret.asc": pem("PGP PRIVATE KEY BLOCK", "Version: 2\n\n"),
    "putty.ppk": f"PuTTY-User-Key-File-3: ssh-rsa\r\nEncryption: none\r\n{BODY}",
    "age.txt": "# created: today\nAGE-SECRET-KEY-1" + "Q" * 58,
    "age-pq.txt": "# created: today\nAGE-SECRET-KEY-PQ-1" + "Q" * 58,
    "account.json": json.dumps({"type": "serviceaccount", "key": pem("RSA PRIVATE KEY")}),
    "credentials.json": json.dumps({"publicKey": pem("PUBLIC KEY"), "credentials": {"privateKey": pem()}}),
    "agent.key": "Created: 20260101T000000\nKey: (private-key (rsa (n #00#)))",
    "dump.txt": "Private-Key: (256 bit)\npriv:\n    00:00",
    "zone.private": "Private-key-format: v1.3\nAlgorithm: 13\n",
    "service-account.json": service_account(),
    "jwk.json": json.dumps({"kty": "EC", "d": "AA"}),
    "jwks.json": json.dumps({"keys": [{"kty": "EC", "d": "AA"}]}),
    "der.key": bytes.fromhex("302e020100300506032b657004220420") + bytes(32),
    "der-password.key": bytes.fromhex("30819b305706092a864886f70d01050d") + bytes(142),
    "pkcs12.key": bytes.fromhex("3082010002010330") + bytes(252),
    "gpg.key": bytes.fromhex("9458046000000016") + bytes(82),
}
DOCUMENTS = {
    "talk.key": b"PK\x03\x04" + pem().encode(),
    "licence.key": "1234-5678",
    "guide.md": f"# Keys\n\n```\n{pem()}```\n",
    "guide.txt": f"A key looks like this:\n\n{pem()}",
    "label.txt": "-----BEGIN PRIVATE KEY-----\nis the first line of a key.",
    "placeholder.md": "# Keys\n\n" + pem().replace(BODY, "...\n"),
    "certificate.pem": CERTIFICATE,
    "public.pem": pem("PUBLIC KEY"),
    "public.key": bytes.fromhex("302a300506032b6570032100") + bytes(32),
    "public.json": json.dumps({"keys": [{"kty": "EC", "x": "AA"}, 1]}),
    "article.json": json.dumps({"private_key": "a path", "example": pem()}),
    "glossary.json": json.dumps({"key": "-----BEGIN PRIVATE KEY-----", "credentials": "Its first line."}),
    "deep.json": '{"kty":' * 5000,
    "prod.env": f'KEY="{pem()}"',
    "empty.txt": "",
}


def find(folder, name, content):
    (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    finder = Finder(None, folder / "data", pytest.fail, print)
    return [item.label for item in finder.find([str(folder)])]


@pytest.mark.parametrize("name", KEYS)
def test_a_key_is_left_out_of_a_folder(tmp_path, capsys, name):
    assert find(tmp_path, name, KEYS[name]) == []
    assert name in capsys.readouterr().out


@pytest.mark.parametrize("name", DOCUMENTS)
def test_a_file_that_only_resembles_or_shows_a_key_is_taken(tmp_path, name):
    assert find(tmp_path, name, DOCUMENTS[name]) == [name]
