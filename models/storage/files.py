"""Files uploaded through the LlamaCloud-compatible API, which a later parse request names by id."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final
from uuid import UUID

from domain.config.storage_quotas import NO_QUOTAS, StorageQuotas
from domain.errors import NotFound
from domain.reach import Reach
from models.admin.runtime_settings import find_setting, put_setting
from models.db.database import reading, server_now, transaction
from models.service_tables import Setting
from models.storage.purge import needs_purging, next_rewrite, purge
from models.storage.usage import enforce_quota
from models.tables import Job, UploadFile

SORT_KEYS: Final = ("created_at", "name", "id")
_REQUESTED_REWRITE: Final = "rewrite_for_deleted_files"
_ROUTINE_REWRITE: Final = "rewrite_for_expired_files"
"""These settings hold the number of the rewrite that the files' names wait for."""


@dataclass(frozen=True)
class FileFilter:
    """Conditions on files. None matches any value."""

    reach: Reach
    external_file_id: str | None = None
    file_ids: Sequence[UUID] | None = None
    name: str | None = None


def add_file(file: UploadFile, store_content: Callable[[], None], quotas: StorageQuotas = NO_QUOTAS) -> None:
    """Insert the file's row and store its content, or do neither. Raises `StorageQuotaExceeded`."""
    with transaction():
        file.save(force_insert=True)
        enforce_quota(quotas, file.tenant, file.bytes)
        store_content()


def get_file(file_id: UUID | None, reach: Reach) -> UploadFile:
    """Return a file that is in reach, or raise `NotFound`."""
    with reading():
        found: UploadFile | None = UploadFile.get_or_none(UploadFile.file_id == file_id)
    if found is None or not reach.covers(found.tenant, found.user_id):
        raise NotFound("File not found")
    return found


def find_files_of(job: Job, reach: Reach) -> Sequence[UploadFile]:
    """Return the files in reach and in a job's tenant that have the content of its document, oldest first."""
    in_reach = _conditions(FileFilter(reach.narrowed_to(job.tenant)))
    query = UploadFile.select().where(UploadFile.sha256 == job.document.content_sha256, *in_reach)
    with reading():
        return list(query.order_by(UploadFile.created_at, UploadFile.file_id))


def delete_file(file: UploadFile, *, has_expired: bool = False) -> None:
    """Delete a file's row. The caller deletes its content; documents created from it have their own copies."""
    with transaction():
        UploadFile.delete().where(UploadFile.file_id == file.file_id).execute()
        if needs_purging():
            name = _ROUTINE_REWRITE if has_expired else _REQUESTED_REWRITE
            put_setting(name, next_rewrite(), "parsegate", server_now())


def purge_deleted(now: datetime) -> None:
    """Remove the names of deleted files from SQLite's files. If that must wait, a later call does it."""
    if needs_purging():
        _purge_names(_REQUESTED_REWRITE, now, is_routine=False)
        _purge_names(_ROUTINE_REWRITE, now, is_routine=True)


def _purge_names(setting: str, now: datetime, *, is_routine: bool) -> None:
    awaited = find_setting(setting)
    if awaited is None:
        return
    delay = purge(awaited.value, now, is_routine=is_routine)
    if delay is None:
        with transaction():
            # A file that was deleted meanwhile has stored a higher number.
            Setting.delete().where(Setting.name == setting, Setting.value == awaited.value).execute()


def find_past_expiry(now: datetime, limit: int) -> Sequence[UploadFile]:
    """Files whose own expiry has passed, earliest first."""
    query = UploadFile.select().where(UploadFile.expires_at <= now)
    with reading():
        return list(query.order_by(UploadFile.expires_at).limit(limit))


def find_expired(until: datetime, limit: int) -> Sequence[UploadFile]:
    """Files uploaded by `until`, oldest first."""
    query = UploadFile.select().where(UploadFile.created_at <= until)
    with reading():
        return list(query.order_by(UploadFile.created_at).limit(limit))


def list_files(
    filters: FileFilter, order_by: str, limit: int, after: tuple[Any, UUID] | None = None
) -> Sequence[UploadFile]:
    """List up to `limit` files: newest first, or by name or id.

    Args:
        order_by: one of `SORT_KEYS`.
        after: the sort key and id of the previous page's last file, which may have been deleted.
    """
    key: Any = {"created_at": UploadFile.created_at, "name": UploadFile.name, "id": UploadFile.file_id}[order_by]
    newest_first, query = order_by == "created_at", UploadFile.select().where(*_conditions(filters))
    if after is not None:
        value, file_id = after
        if newest_first:
            query = query.where(key <= value, (key < value) | (UploadFile.file_id < file_id))
        else:
            query = query.where(key >= value, (key > value) | (UploadFile.file_id > file_id))
    order = (key.desc(), UploadFile.file_id.desc()) if newest_first else (key, UploadFile.file_id)
    with reading():
        return list(query.order_by(*order).limit(limit))


def _conditions(filters: FileFilter) -> list[Any]:
    conditions: list[Any] = [UploadFile.tenant == filters.reach.tenant]
    if filters.reach.user_id is not None:
        conditions.append(UploadFile.user_id == filters.reach.user_id)
    if filters.external_file_id is not None:
        conditions.append(UploadFile.external_file_id == filters.external_file_id)
    if filters.file_ids is not None:
        conditions.append(UploadFile.file_id.in_(list(filters.file_ids)))
    if filters.name is not None:
        conditions.append(UploadFile.name == filters.name)
    return conditions
