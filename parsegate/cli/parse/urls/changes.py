"""Finds the URLs whose documents have changed, before the plan, and makes their entries need a new job.

A URL's content stays the hash of its address, so that a tag or a choice of local mode covers all of its versions.
"""

import queue
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

import httpx

from domain.job.states import FINAL
from domain.settings import Settings
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.record.urls import HostFile, RecordedUrl, UrlState
from parsegate.cli.parse.report.progress import Report
from parsegate.cli.parse.server.interface import Server
from parsegate.cli.parse.urls import transitions
from parsegate.cli.parse.urls.hosts import MAX_CONNECTIONS_PER_HOST, Hosts
from parsegate.cli.parse.urls.stored_files import ADVICE, NotChecked, UnconfirmedName, check_is_new_version

THREADS: Final = 4 * MAX_CONNECTIONS_PER_HOST
COMPARISON_GAP_S: Final = 2.1
"""A generated file often differs only in the time of its making, and the clock of a ZIP archive ticks every 2 s."""
HAS_DOCUMENT_ID: Final = "With --document-id, the server keeps the document that it fetched first."
IS_S3: Final = f"Only the server reads s3:// URLs. {ADVICE}"


@dataclass(frozen=True, slots=True)
class _ParsedUrl:
    """An input whose job has ended. `sha256` is of the bytes that the server fetched for that job, if known."""

    input: Input
    recorded: RecordedUrl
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
            for url, answer in _ask_hosts(hosts, to_ask):
                if isinstance(answer, UnconfirmedName):
                    recorded = transitions.note_unconfirmed(self._manifest, url.recorded, answer.file)
                    self._leave(replace(url, recorded=recorded), str(answer))
                elif isinstance(answer, NotChecked):
                    self._leave(url, str(answer))
                else:
                    self._compare(url, answer)

    def _find_parsed(self, item: Input) -> _ParsedUrl | None:
        recorded = self._manifest.urls.get(item.source)
        entry = transitions.entry_with_result(self._manifest, recorded)
        if entry is None or entry.state not in FINAL:
            return None
        if entry.document_id != recorded.document_id:  # The job failed, or is one of an earlier release.
            job = self._server.find_job(str(entry.job_id))
            if job is None or job.raw_sha256 is None:
                return None if entry.has_failed else _ParsedUrl(item, recorded, None)
            recorded = transitions.note_fetched_bytes(self._manifest, recorded, job)
        return _ParsedUrl(item, recorded, recorded.sha256)

    def _leave(self, url: _ParsedUrl, reason: str) -> None:
        """Keep the result. A job that an earlier run has started for a change goes on."""
        current = self._manifest.by_source(url.input.source)
        if current is None or not current.is_unfinished:
            transitions.keep_result(self._manifest, url.recorded)
            self._report.not_checked(url.input.source, reason)

    def _compare(self, url: _ParsedUrl, file: HostFile) -> None:
        recorded = transitions.note_answer(self._manifest, url.recorded, file, url.sha256)
        if recorded.state is UrlState.DECLINED:
            self._report.not_checked(url.input.source, str(recorded.why_declined))
        elif recorded.state is UrlState.REPLACING:
            self._report.note(f"changed   {url.input.shown}")


def _ask_hosts(hosts: Hosts, urls: Sequence[_ParsedUrl]) -> Iterator[tuple[_ParsedUrl, HostFile | NotChecked]]:
    """Yield each URL's answer. Those with new bytes are asked again after all others, so that they share the wait."""
    new: dict[_ParsedUrl, tuple[HostFile, float]] = {}
    for url, answer in _ask_all(partial(_ask, hosts), urls):
        if isinstance(answer, HostFile) and answer.sha256 not in {url.sha256, url.recorded.host_sha256}:
            new[url] = answer, time.monotonic() + COMPARISON_GAP_S
        else:
            yield url, answer
    yield from _ask_all(lambda url: _confirm(hosts, url, *new[url]), list(new))


def _ask(hosts: Hosts, url: _ParsedUrl) -> HostFile:
    """Return the host's file, if it is the result's or looks like a new version of it. Raises `NotChecked`."""
    location = url.input.location
    file = hosts.get(location, url.recorded.host_file or url.recorded.unconfirmed)
    if file.sha256 != url.sha256:
        check_is_new_version(file, url.recorded.host_file, httpx.URL(location), url.recorded.unconfirmed)
    return file


def _confirm(hosts: Hosts, url: _ParsedUrl, file: HostFile, due: float) -> HostFile:
    """Return the file if its host sends it again, at `due` by `time.monotonic` or later. Raises `NotChecked`."""
    time.sleep(max(due - time.monotonic(), 0))
    if hosts.get(url.input.location).sha256 != file.sha256:
        raise NotChecked(f"Its host sends other bytes for each request. {ADVICE}")
    return file


def _ask_all(
    ask: Callable[[_ParsedUrl], HostFile], urls: Sequence[_ParsedUrl]
) -> Iterator[tuple[_ParsedUrl, HostFile | NotChecked]]:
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
                answers.put((url, ask(url)))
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
