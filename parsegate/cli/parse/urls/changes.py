"""Finds the URLs whose documents have changed, before the plan, and makes their entries need a new job.

A URL's content stays the hash of its address, so that a tag or a choice of local mode covers all of its versions.
"""

import json
import queue
import threading
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass
from typing import Final

import httpx

from domain.job.states import FINAL
from domain.settings import Settings
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.record.manifest import Entry, Manifest
from parsegate.cli.parse.record.urls import HostFile, RecordedUrl
from parsegate.cli.parse.report.progress import Report
from parsegate.cli.parse.server.interface import Server
from parsegate.cli.parse.urls.hosts import MAX_CONNECTIONS_PER_HOST, Hosts
from parsegate.cli.parse.urls.stored_files import ADVICE, NotChecked, UnconfirmedName, check_is_new_version

THREADS: Final = 4 * MAX_CONNECTIONS_PER_HOST
HAS_DOCUMENT_ID: Final = "With --document-id, the server keeps the document that it fetched first."
IS_S3: Final = f"Only the server reads s3:// URLs. {ADVICE}"
UNKNOWN_BYTES: Final = (
    "The server no longer has the job, so there is nothing to compare the host's file with. "
    "The result stays until that file changes."
)


@dataclass(frozen=True, slots=True)
class _ParsedUrl:
    """An input whose job has ended. `sha256` is of the bytes that the server fetched for that `entry`, if known."""

    input: Input
    recorded: RecordedUrl
    entry: Entry
    sha256: str | None


class UrlChanges:
    """Checks a run's URLs. Those that it cannot vouch for keep their results, and go to `Report.not_checked`."""

    def __init__(self, manifest: Manifest, server: Server, settings: Settings, report: Report) -> None:
        self._manifest = manifest
        self._server = server
        self._settings = settings
        self._report = report

    def check(self, inputs: Sequence[Input], *, has_document_id: bool) -> None:
        """Ask about the URLs that were parsed before. A new one is left to the server, since it may work only once."""
        to_ask = []
        for url in filter(None, (self._find_parsed(item) for item in inputs if item.is_url)):
            if has_document_id:
                self._leave(url, HAS_DOCUMENT_ID)
            elif url.input.location.lower().startswith("s3:"):
                self._leave(url, IS_S3)
            else:
                to_ask.append(url)
        if not to_ask:
            return
        with self._report.progress("Checking URLs"), closing(Hosts(self._settings)) as hosts:
            for url, answer in _ask_all(hosts, to_ask):
                if isinstance(answer, UnconfirmedName):
                    url.recorded.unconfirmed = answer.file
                if isinstance(answer, NotChecked):
                    self._leave(url, str(answer))
                else:
                    self._compare(url, answer)

    def _find_parsed(self, item: Input) -> _ParsedUrl | None:
        recorded = self._manifest.urls.get(item.source)
        entry = self._manifest.by_source(item.source)
        if recorded.replaced is not None:
            entry = Entry.from_json(recorded.replaced)
        if entry is None or entry.state not in FINAL:
            return None
        if entry.document_id != recorded.document_id:  # The job failed, or is one of an earlier release.
            job = self._server.find_job(str(entry.job_id))
            if job is None or job.raw_sha256 is None:
                return None if entry.has_failed else _ParsedUrl(item, recorded, entry, None)
            recorded.document_id = job.document_id
            recorded.sha256 = job.raw_sha256
            self._manifest.urls.save(recorded)
        return _ParsedUrl(item, recorded, entry, recorded.sha256)

    def _leave(self, url: _ParsedUrl, reason: str) -> None:
        """Keep the result. A job that an earlier run has started for a change goes on."""
        current = self._manifest.by_source(url.input.source)
        if current is None or not current.is_unfinished:
            restore_result(self._manifest, url.recorded)
            self._report.not_checked(url.input.source, reason)

    def _compare(self, url: _ParsedUrl, file: HostFile) -> None:
        recorded = url.recorded
        is_new = file.sha256 != recorded.host_sha256
        if is_new:
            can_compare = url.sha256 is not None or recorded.host_file is not None
            recorded.why_declined = None if can_compare else UNKNOWN_BYTES
        recorded.host_file = file
        recorded.unconfirmed = None
        if file.sha256 == url.sha256:
            restore_result(self._manifest, recorded)
        elif recorded.why_declined is not None:
            restore_result(self._manifest, recorded)
            self._report.not_checked(url.input.source, recorded.why_declined)
        else:
            self._follow(url, is_new=is_new)

    def _follow(self, url: _ParsedUrl, *, is_new: bool) -> None:
        """Take the entry's job away. Its files stay until the next job replaces them."""
        recorded, entry = url.recorded, url.entry
        if is_new or recorded.host_revision == recorded.revision:
            recorded.host_revision += 1
        recorded.replaced = json.dumps(asdict(entry))
        self._manifest.urls.save(recorded)
        for kept in list(self._manifest.kept_from(entry.name)):
            self._manifest.remove(kept)  # It would pass for a result of the new bytes.
        current = self._manifest.by_source(entry.source)
        if current is not None and current.document_id == entry.document_id:
            self._manifest.save(Entry(entry.name, entry.source, entry.label))
        self._report.note(f"changed   {url.input.shown}")


def restore_result(manifest: Manifest, recorded: RecordedUrl) -> None:
    """Give a URL its earlier entry back, if a run has begun to replace that, and save `recorded`."""
    if recorded.replaced is not None:
        manifest.save(Entry.from_json(recorded.replaced))
        recorded.replaced = None
    manifest.urls.save(recorded)


def _ask(hosts: Hosts, url: _ParsedUrl) -> HostFile:
    """Return the host's file, if it is the result's or looks like a new version of it. Raises `NotChecked`."""
    location = url.input.location
    file = hosts.get(location, url.recorded.host_file or url.recorded.unconfirmed)
    if file.sha256 == url.sha256:
        return file
    check_is_new_version(file, url.recorded.host_file, httpx.URL(location), url.recorded.unconfirmed)
    if file.sha256 != url.recorded.host_sha256 and hosts.get(location).sha256 != file.sha256:
        raise NotChecked(f"Its host sends other bytes for each request. {ADVICE}")
    return file


def _ask_all(hosts: Hosts, urls: Sequence[_ParsedUrl]) -> Iterator[tuple[_ParsedUrl, HostFile | NotChecked]]:
    """Yield the answers as they arrive. The threads are daemons, so that Ctrl-C does not wait for a download."""
    waiting: queue.Queue[_ParsedUrl] = queue.Queue()
    answers: queue.SimpleQueue[tuple[_ParsedUrl, HostFile | Exception]] = queue.SimpleQueue()

    def work() -> None:
        while True:
            try:
                url = waiting.get()
            except queue.ShutDown:
                return
            try:
                answers.put((url, _ask(hosts, url)))
            except Exception as error:  # noqa: BLE001 - the main thread reports or raises it
                answers.put((url, error))

    for url in urls:
        waiting.put(url)
    try:
        for _ in urls[:THREADS]:
            threading.Thread(target=work, name="check URLs", daemon=True).start()
        for _ in urls:
            url, answer = answers.get()
            if not isinstance(answer, HostFile | NotChecked):
                raise answer
            yield url, answer
    finally:
        waiting.shutdown(immediate=True)
