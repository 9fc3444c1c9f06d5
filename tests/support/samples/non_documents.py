"""Files that are not documents, and their nearest neighbours that are."""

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
}


def keynote():
    return archive({"Index/Document.iwa": b"\0\1", "Metadata/DocumentIdentifier": b"1"})
