"""Every change of a `RecordedUrl`, with the change of its entry that belongs to it."""

import json
from dataclasses import asdict, replace
from typing import Final

from parsegate.cli.parse.record.manifest import Entry, Manifest
from parsegate.cli.parse.record.urls import HostFile, RecordedUrl, UrlState
from parsegate.cli.parse.server.records import Job

UNKNOWN_BYTES: Final = (
    "The server no longer has the job, so there is nothing to compare the host's file with. "
    "The result stays until that file changes."
)


def entry_with_result(manifest: Manifest, url: RecordedUrl) -> Entry | None:
    """Return the URL's entry, or the one that a run has begun to replace."""
    return manifest.by_source(url.source) if url.replaced is None else Entry.from_json(url.replaced)


def note_fetched_bytes(manifest: Manifest, url: RecordedUrl, job: Job) -> RecordedUrl:
    """Record what the server fetched for a job that has ended. The state stays."""
    return _save(manifest, replace(url, document_id=job.document_id, sha256=job.raw_sha256))


def note_result(manifest: Manifest, url: RecordedUrl, job: Job) -> None:
    """Record a completed job. A URL that was `REPLACING` becomes `SEEN`."""
    note_fetched_bytes(manifest, replace(url, revision=url.wanted_revision, replaced=None), job)


def note_answer(manifest: Manifest, url: RecordedUrl, file: HostFile, parsed_sha256: str | None) -> RecordedUrl:
    """Make a URL `SEEN`, `DECLINED` or `REPLACING`, by what its host has now.

    Args:
        parsed_sha256: of the bytes of the URL's result, if that is known.
    """
    is_new = file.sha256 != url.host_sha256
    has_nothing_to_compare = parsed_sha256 is None and url.host_file is None
    seen = replace(url, host_file=file, unconfirmed=None)
    if file.sha256 == parsed_sha256:
        return keep_result(manifest, replace(seen, why_declined=None))
    if has_nothing_to_compare:
        return decline(manifest, seen, UNKNOWN_BYTES)
    if not is_new and url.state is UrlState.DECLINED:
        return keep_result(manifest, seen)
    if is_new or url.host_revision == url.revision:
        seen = replace(seen, host_revision=url.host_revision + 1)
    return _begin_replacing(manifest, seen)


def note_unconfirmed(manifest: Manifest, url: RecordedUrl, file: HostFile) -> RecordedUrl:
    """Record the file that an `UNSEEN` URL redirects to, so that a change of it can be told."""
    return _save(manifest, replace(url, unconfirmed=file))


def decline(manifest: Manifest, url: RecordedUrl, reason: str) -> RecordedUrl:
    """Make a URL `DECLINED`."""
    return keep_result(manifest, replace(url, why_declined=reason))


def keep_result(manifest: Manifest, url: RecordedUrl) -> RecordedUrl:
    """Give a URL that is `REPLACING` its earlier entry back."""
    if url.replaced is not None:
        manifest.save(Entry.from_json(url.replaced))
    return _save(manifest, replace(url, replaced=None))


def _begin_replacing(manifest: Manifest, url: RecordedUrl) -> RecordedUrl:
    """Take the entry's job away. Its files stay until the next job replaces them."""
    entry = entry_with_result(manifest, url)
    assert entry is not None
    url = _save(manifest, replace(url, replaced=json.dumps(asdict(entry)), why_declined=None))
    for kept in list(manifest.kept_from(entry.name)):
        manifest.remove(kept)  # It would pass for a result of the new bytes.
    current = manifest.by_source(entry.source)
    if current is not None and current.document_id == entry.document_id:
        manifest.save(Entry(entry.name, entry.source, entry.label))
    return url


def _save(manifest: Manifest, url: RecordedUrl) -> RecordedUrl:
    manifest.urls.save(url)
    return url
