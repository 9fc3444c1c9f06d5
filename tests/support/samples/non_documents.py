"""Files that are not documents, and their nearest neighbours that are."""

import gzip
import io
import sqlite3
import tarfile
from contextlib import closing

from tests.support.samples.office import archive
from tests.support.samples.private_keys import pem

SETTINGS = b"DATABASE_PASSWORD=only-a-sample\n"
POINTER = b"version https://git-lfs.github.com/spec/v1\noid sha256:" + b"7a" * 32 + b"\nsize 91544\n"
GUIDE_TO_POINTERS = b"A pointer looks like this:\n\n" + POINTER

NON_DOCUMENTS = {
    "prod.env": SETTINGS,
    "uploads-token": b"only-a-sample\n",
    "credentials.json": b'{"password": "only-a-sample"}',
    "license.key": SETTINGS,
    "server.key": pem().encode(),
    "key.txt": pem().encode(),
    "key.csv": pem().encode(),
    "staging.txt": f"Private key for the staging server:\n{pem()}".encode(),
}


def unknown_types():
    """Files that neither parser reads, by their names."""
    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE passwords (password)")
        stored = database.serialize()
    return {
        "app.db": stored,
        "vault.kdbx": b"\x03\xd9\xa2\x9a\x67\xfb\x4b\xb5" + bytes(range(256)),
        "dump.sql.gz": gzip.compress(SETTINGS, mtime=0),
        "project.zip": archive({".env": SETTINGS, "report.pdf": b"%PDF-1.7"}),
        "project.tar": _tar({"report.pdf": b"%PDF-1.7", ".env": SETTINGS}),
        "home.bak": _tar({"letter.pdf": b"%PDF-1.7", ".env": SETTINGS}),
        "backup.123": bytes(range(256)),
        "setup.msi": b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + bytes(2000),
    }


def _tar(files):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    return packed.getvalue()


def keynote():
    return archive({"Index/Document.iwa": b"\0\1", "Metadata/DocumentIdentifier": b"1"})
