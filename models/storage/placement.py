"""Uploads files to their final paths in an object store before the transaction that records them.

On a local disk, a staged file is renamed inside that transaction. An upload is too slow for that, so the writer claims
its paths with a lease (a `PendingWrite` row for each), checks that the files are still wanted, and uploads them. The
transaction then deletes the claim.

- Only writers of identical bytes may claim a path at the same time, so the loser of a race cannot replace the winner's
  file with another.
- A claim that was never committed names files that may be orphans, for example after a crash or a deletion. They are
  deleted unless a row refers to them.
"""

import random
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import timedelta
from typing import Any, Final
from uuid import UUID, uuid4

from domain.clock import boot_seconds
from domain.errors import StoreUnavailable
from domain.job.submission import archive_path, pages_path, parsed_path
from models.db.database import database, reading, server_now, writing
from models.storage.partial_results import referenced_paths
from models.storage.remote.files import RemoteFiles
from models.storage.remote.network_wait import network_wait
from models.storage.store import Store
from models.tables import Document, Job, PendingWrite, Result, UploadFile

LEASE: Final = timedelta(seconds=60)
"""Also how long an abandoned request may take to reach the store."""
RENEWAL_S: Final = 5.0
MARGIN: Final = timedelta(seconds=15)
"""A claim is renewed or committed only with this much time left, so that it cannot expire meanwhile."""
MAX_WAIT_S: Final = 3.0
"""For a writer of other bytes to finish."""
DELETING: Final = ""
"""The hash in a claim to delete a file."""
BATCH: Final = 100


@contextmanager
def placing(store: Store, owner_id: UUID, moves: Mapping[str, str], is_wanted: Callable[[], bool]) -> Iterator[None]:
    """Prepare `store.move_all(moves)`, which the block may call in its transaction. Does nothing on a local disk.

    Inside a transaction it does nothing either, so the code that opens the outermost one must enter it first.

    Args:
        owner_id: the document or uploaded file that the files belong to.
        is_wanted: reads the database, and returns False if the block will not move the files.

    Raises:
        StoreUnavailable: the store or the database is unavailable, or another writer holds a path.
    """
    remote = store.remote
    if remote is None or database.transaction_depth():
        yield
        return
    claim = _Claim(uuid4(), owner_id, {target: remote.staged[source].sha256 for source, target in moves.items()})
    if not claim.acquire(is_wanted):
        yield
        return
    # After an error the claim stays until it expires, because the request may still arrive.
    with claim.restored_if_lost():
        for source, target in moves.items():
            claim.renew()
            remote.put(target, remote.staged[source].content, claim.renew)
            remote.staged[source].confirm = claim.commit
        try:
            yield
        except StoreUnavailable:
            raise  # The commit may still succeed.
        except Exception:
            claim.is_committed = False
            claim.clean_up_if_possible(remote)
            raise
    claim.clean_up_if_possible(remote)


def remove_abandoned(store: Store) -> None:
    """Delete the orphans of expired claims. Raises `StoreUnavailable`."""
    if store.remote is None:
        return
    store.guard.require()
    with reading():
        expired = list(PendingWrite.select().where(PendingWrite.expires_at <= server_now()).limit(BATCH))
    for write in expired:
        _Claim(write.write_id, write.owner_id, {write.path: write.sha256}).clean_up(store.remote)


def has_pending_writes(owner_id: UUID) -> bool:
    """Whether a file of this document may still appear in the store."""
    with reading():
        return bool(PendingWrite.select().where(PendingWrite.owner_id == owner_id).exists())


class _ClaimLost(StoreUnavailable):
    """The claim has expired, or nearly."""


class _Claim:
    """One writer's rows. `hashes` has the SHA-256 of the content for each path."""

    def __init__(self, write_id: UUID, owner_id: UUID, hashes: Mapping[str, str]) -> None:
        self._write_id, self._owner_id, self._hashes = write_id, owner_id, hashes
        self._renewed_at = boot_seconds()
        self.is_committed = False

    def acquire(self, is_wanted: Callable[[], bool]) -> bool:
        """Claim the paths. Return False, without a claim, if the files are not wanted."""
        deadline = boot_seconds() + MAX_WAIT_S
        while True:
            # Insert first and look second, so that of two rivals at least one sees the other.
            shared = {"write_id": self._write_id, "owner_id": self._owner_id, "expires_at": server_now() + LEASE}
            rows = [{**shared, "path": path, "sha256": sha256} for path, sha256 in self._hashes.items()]
            with writing():
                PendingWrite.insert_many(rows).execute()
            is_contested, wanted = self._is_contested(self._hashes), is_wanted()
            if wanted and not is_contested:
                return True
            self._release(list(self._hashes))
            if not wanted:
                return False
            if boot_seconds() > deadline:
                raise StoreUnavailable("Another process is writing a different file for the same document.")
            with network_wait():
                time.sleep(random.uniform(0.05, 0.25))  # noqa: S311 - only for jitter

    def renew(self) -> None:
        if boot_seconds() - self._renewed_at >= RENEWAL_S:
            self._change(PendingWrite.update(expires_at=server_now() + LEASE))
            self._renewed_at = boot_seconds()

    def commit(self) -> None:
        """End the claim as part of the caller's transaction."""
        if not self.is_committed:
            self._change(PendingWrite.delete())
            self.is_committed = True

    def _change(self, statement: Any) -> None:
        is_held = (PendingWrite.sha256 != DELETING) & (PendingWrite.expires_at > server_now() + MARGIN)
        with writing():
            changed = statement.where(self._rows(list(self._hashes)), is_held).execute()
        if changed != len(self._hashes):
            raise _ClaimLost("A write to the file store was suspended for too long and must be repeated.")

    @contextmanager
    def restored_if_lost(self) -> Iterator[None]:
        """Record a lost claim again: its files may have been written after the scheduler cleaned up."""
        try:
            yield
        except _ClaimLost:
            for path, sha256 in self._hashes.items():
                self._set(path, sha256, LEASE)
            raise

    def clean_up_if_possible(self, remote: RemoteFiles) -> None:
        if not self.is_committed:
            with suppress(StoreUnavailable):  # `remove_abandoned` does it later.
                self.clean_up(remote)

    def clean_up(self, remote: RemoteFiles) -> None:
        """Delete the files that no row refers to, and end the claim."""
        for path in self._hashes:
            if not _is_referenced(self._owner_id, path):
                self._set(path, DELETING, LEASE)
                if self._is_contested({path: DELETING}):
                    self._set(path, DELETING, timedelta(0))
                    continue
                # Again: a rival may have committed before it could see this claim.
                if not _is_referenced(self._owner_id, path):
                    remote.delete(path)
            self._release([path])

    def _set(self, path: str, sha256: str, lease: timedelta) -> None:
        columns = {"sha256": sha256, "expires_at": server_now() + lease}
        row = PendingWrite.insert(write_id=self._write_id, path=path, owner_id=self._owner_id, **columns)
        with writing():
            row.on_conflict(conflict_target=[PendingWrite.path, PendingWrite.write_id], update=columns).execute()

    def _is_contested(self, hashes: Mapping[str, str]) -> bool:
        others = (PendingWrite.write_id != self._write_id) & (PendingWrite.expires_at > server_now())
        with reading():
            rivals = list(PendingWrite.select().where(PendingWrite.path.in_(list(hashes)), others))
        return any(rival.sha256 != hashes[rival.path] for rival in rivals)

    def _release(self, paths: Sequence[str]) -> None:
        with writing():
            PendingWrite.delete().where(self._rows(paths)).execute()

    def _rows(self, paths: Sequence[str]) -> Any:
        return PendingWrite.path.in_(paths) & (PendingWrite.write_id == self._write_id)


def _is_referenced(owner_id: UUID, path: str) -> bool:
    with reading():
        document = Document.get_or_none(Document.document_id == owner_id)
        if document is None:
            return bool(UploadFile.select().where(UploadFile.file_id == owner_id, UploadFile.path == path).exists())
        if document.deleted_at is not None:
            return False
        if path in {place(document.user_id, owner_id) for place in (parsed_path, pages_path, archive_path)}:
            return bool(Result.select().join(Job).where(Job.document == owner_id).exists())
        if path == document.pending_path:
            return document.raw_sha256 is None
        return bool(path == document.raw_path) or path in referenced_paths(owner_id)
