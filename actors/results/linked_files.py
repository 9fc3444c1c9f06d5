"""Writes a provider job's response and its linked files into a staged archive."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from http import HTTPStatus
from typing import Final

from actors.context import Context, log
from domain.errors import CallRefused, Misconfigured, Transient
from domain.job.artifacts import LINK_FIELD, Artifact, describe, find_links, has_links
from domain.job.documents import StagedArchive
from llamaparse.client import LlamaParseClient
from llamaparse.downloads import Downloader, DownloadFailed, media_type
from llamaparse.egress.address_guard import AddressGuard
from llamaparse.result_body import FullResult
from models.storage.result_archive import ArchiveWriter, ResultArchive, write_archive
from models.storage.store import staged_path
from models.tables import Job

TRIES_PER_FILE: Final = 3
MAX_UNREACHABLE: Final = 3
"""After this many consecutive files whose server does not respond, the rest are skipped: each would time out."""
_EXPIRED: Final = frozenset({HTTPStatus.BAD_REQUEST, HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN, HTTPStatus.GONE})
_ECHOES_REQUEST: Final = frozenset({"job_metadata", "raw_parameters"})


def stage_archive(
    context: Context,
    provider: LlamaParseClient,
    job: Job,
    result: FullResult,
    *,
    allow_missing: bool,
    on_progress: Callable[[], None] = lambda: None,
    earlier: ResultArchive | None = None,
) -> StagedArchive:
    """Stream a result and its linked files to the store's staging area. The caller moves or deletes the file.

    Args:
        allow_missing: record a file that keeps failing as missing, instead of raising.
        on_progress: called for every downloaded chunk.
        earlier: an intact archive of the same result; its files are not downloaded again.

    Raises:
        DownloadFailed: a file failed for a reason that may pass.
        StoreUnavailable: the store can't be written now.
    """
    path, guard = staged_path(job.job_id), AddressGuard(context.settings.private_hosts)
    with (
        provider.downloader(guard) as downloader,
        context.store.writing(path) as writer,
        write_archive(writer) as archive,
    ):
        for name in result.parts:
            archive.add_part(name, _without_credentials(result, name))
        files = _FileCollector(downloader, archive, _Links(provider, result), on_progress)
        for artifact in files.links.artifacts:
            if earlier is not None and (stored := earlier.artifacts.get(artifact.name)) and stored.is_stored:
                archive.add_artifact(replace(stored, pointer=artifact.pointer), earlier.iter_artifact(stored.name))
            else:
                files.add(artifact, allow_missing=allow_missing)
    missing = [artifact for artifact in archive.artifacts if not artifact.is_stored]
    if missing:
        log.error("result files missing", job_id=str(job.job_id), files=len(missing), error=missing[0].error)
    return StagedArchive(path, writer.content.size, _warnings(result, missing, len(archive.artifacts)))


class _Links:
    """A result's links. They expire, so a long download renews them."""

    def __init__(self, provider: LlamaParseClient, result: FullResult) -> None:
        self._provider, self._result = provider, result
        self.artifacts, self.urls = linked_files(result)
        self.may_renew = True

    def renew(self) -> None:
        """Fetch new links, unless no file has been downloaded since the last renewal."""
        if not self.may_renew:
            return
        self.may_renew = False
        expand = [name for name in self._result.expand if has_links(name)]
        try:
            self.urls |= linked_files(self._provider.get_result(self._result.job.id, expand))[1]
        except (Transient, Misconfigured, CallRefused) as error:
            log.warning("could not renew download links", error=str(error))


class _FileCollector:
    def __init__(
        self, downloader: Downloader, archive: ArchiveWriter, links: _Links, on_progress: Callable[[], None]
    ) -> None:
        self._downloader, self._archive, self._on_progress = downloader, archive, on_progress
        self._unreachable = 0
        self.links = links

    def add(self, artifact: Artifact, *, allow_missing: bool) -> None:
        """Download a file, or record it as missing; see `stage_archive`."""
        if self._unreachable >= MAX_UNREACHABLE:
            self._archive.add_missing(artifact, "the download server did not respond")
            return
        try:
            self._download_with_retries(artifact)
        except DownloadFailed as error:
            if not allow_missing and not error.permanent:
                raise
            self._unreachable = self._unreachable + 1 if error.unreachable else 0
            self._archive.add_missing(artifact, str(error))
        else:
            self._unreachable, self.links.may_renew = 0, True

    def _download_with_retries(self, artifact: Artifact) -> None:
        for _ in range(TRIES_PER_FILE - 1):
            try:
                return self._download(artifact)
            except DownloadFailed as error:
                if error.permanent or error.unreachable:
                    raise
                if error.status in _EXPIRED:
                    self.links.renew()
        return self._download(artifact)

    def _download(self, artifact: Artifact) -> None:
        self._on_progress()
        size, announced_type = artifact.attributes.get("size_bytes"), artifact.attributes.get("content_type")
        url = self.links.urls[artifact.name]
        with self._downloader.open(url, expected_bytes=size if isinstance(size, int) else None) as download:
            content_type = download.content_type or media_type(announced_type) or artifact.content_type
            self._archive.add_artifact(
                replace(artifact, content_type=content_type), self._with_progress(download.chunks)
            )

    def _with_progress(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        for chunk in chunks:
            self._on_progress()
            yield chunk


def linked_files(result: FullResult) -> tuple[list[Artifact], dict[str, str]]:
    """The files that a result links to, and their URLs by name."""
    artifacts, urls, used_names = [], {}, set[str]()
    for name in sorted(filter(has_links, result.parts)):
        for pointer, entry in find_links(result.decoded(name), (name,)):
            if entry.get("exists") is not False:
                artifacts.append(describe(pointer, entry, used_names))
                urls[artifacts[-1].name] = entry[LINK_FIELD]
    return artifacts, urls


def _without_credentials(result: FullResult, name: str) -> bytes | memoryview:
    """A part without credentials: links, and our webhook settings and ids where the provider echoes the request."""
    if has_links(name):
        part = result.decoded(name)
        for _, entry in find_links(part, (name,)):
            entry[LINK_FIELD] = None
        return json.dumps(part).encode()
    if name in _ECHOES_REQUEST:
        return json.dumps(_without_private_fields(result.decoded(name))).encode()
    return result.encoded(name)


def _without_private_fields(value: object) -> object:
    if not isinstance(value, dict):
        return value
    return {
        key: _without_private_fields(child)
        for key, child in value.items()
        if "webhook" not in key.lower() and key != "user_metadata"
    }


def _warnings(result: FullResult, missing: list[Artifact], total: int) -> tuple[str, ...]:
    warnings = []
    if result.lacking:
        warnings.append(
            f"The provider refused to return these parts of the result: {', '.join(result.lacking)}. "
            "Request them from the provider directly; the job's history names the provider's job."
        )
    if missing:
        warnings.append(
            f"{len(missing):,} of the result's {total:,} files could not be downloaded from the provider "
            f"({str(missing[0].error).rstrip('.')}). The artifact list shows which. "
            "Requesting one makes Parsegate try again, at no cost."
        )
    return tuple(warnings)
