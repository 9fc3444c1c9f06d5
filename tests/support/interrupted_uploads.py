"""Interrupts an upload to the file store with a crash, an expired claim or a deletion."""

from datetime import timedelta

from actors.steps.erase import erase_document
from models.db.database import database, server_now
from models.storage import erasures
from models.tables import PendingWrite


class Crash(BaseException):
    """Stands for a killed process: no error handler cleans up after it."""


def around_upload(world, monkeypatch, suffix, *, before=lambda: None, after=lambda: None):
    """Call these around the next upload to a path that ends in `suffix`."""
    remote = world.services.store.remote
    put, pending = remote.put, [suffix]

    def hooked(path, *arguments):
        assert not database.transaction_depth(), "an upload must not hold a transaction"
        is_chosen = path.endswith(suffix) and pending and pending.pop()
        if is_chosen:
            before()
        put(path, *arguments)
        if is_chosen:
            after()

    monkeypatch.setattr(remote, "put", hooked)


def crash():
    raise Crash


def expire_claims():
    PendingWrite.update(expires_at=server_now() - timedelta(seconds=1)).execute()


def delete(world, job):
    erasures.open_erasure(job.document_id, initiator="me", why="test", now=world.now(), instance="test", exchange=True)
    erase_document(world.services, job.document_id)
