"""Decides which requests have the same result, so that a flag that changes nothing never pays for a file again.

A fingerprint is a hash of the content, a space, and a hash of the file's extension and some request fields.
"""

import hashlib
import json
from collections.abc import Mapping
from typing import Any, Final

from domain.job.duplicates import effective_options, work_key
from domain.job.page_sets import PageSet
from domain.job.states import JobState, Provenance
from domain.job.submission import extension
from domain.money.pricing import DEFAULT_TIER
from domain.settings import Routing
from llamaparse.file_names import upload_name
from parsegate.cli.parse.record.manifest import Entry, Origin
from parsegate.cli.parse.server.records import Job

LABEL_FIELDS: Final = frozenset(
    {"tags", "metadata", "priority", "document_id", "user_id"}
    | {"mode", "keep_local", "inherits_choice", "documents_only", "default_routing", "encoding"}
)
"""Request fields whose change parses nothing again. They do not affect the result, or are accounted for elsewhere."""
_VARIED_FIELDS: Final = frozenset({"options", "routing", "split"})
_ROUTINGS: Final = (None, Routing.PROVIDER, Routing.AUTO)
_TYPES_SHOWN_BY_CONTENT: Final = frozenset({"pdf", "docx", "xlsx", "pptx", "png", "jpg", "tiff"})


class Fingerprints:
    """The fingerprints of one input under a run's valid request fields.

    Args:
        content: the hash of the file, or the URL.
        is_routed: whether routing is in effect, by a flag or by the server's setting.
        revision: of a URL whose document has changed. See `RecordedUrl`.
    """

    def __init__(
        self, content: str, filename: str, fields: Mapping[str, Any], *, is_routed: bool, revision: int = 0
    ) -> None:
        self.content = content
        self._filename = filename
        self._is_routed = is_routed
        self._fixed = {"tier": DEFAULT_TIER} | {
            name: fields[name] for name in fields.keys() - LABEL_FIELDS - _VARIED_FIELDS
        }
        if revision:
            self._fixed["revision"] = revision
        self._given_options = fields.get("options", {})
        self._options = _canonical(self._given_options)
        self.page_ranges: Mapping[str, Any] = self._options.get("page_ranges", {})
        self._limit: int | None = self.page_ranges.get("max_pages")
        self.selection = json.dumps(self.page_ranges)
        routing = Routing.AUTO if is_routed else fields.get("routing")
        self.request = self._hash(filename, self._options, routing, split=bool(fields.get("split")))

    def is_same_work(self, entry: Entry) -> bool:
        """Whether the entry's job is for this request, apart from `split` and routing. `decide` checks those."""
        is_same = any(entry.fingerprint in self._requests(entry, routing) for routing in _ROUTINGS)
        return is_same and self._is_parsed_alike(entry.submitted_name)

    def is_served_by(self, entry: Entry, origin: Origin) -> bool:
        """Whether the entry has a result that this request could have had from `origin`, or a better one.

        The provider's pages are as good as routed ones. For the local parser, a tier or an option means nothing, so
        any paid result of the same pages is better than its own.
        """
        if entry.state != JobState.COMPLETED or entry.content != self.content:
            return False
        is_local = origin == Origin.LOCAL_PARSER
        if is_local and entry.is_paid and entry.selection == self.selection:
            return True
        if self._has_routed_pages(entry) and not self._is_routed and not is_local:
            return False
        is_same_result = any(entry.result_fingerprint in self._results(entry, routing) for routing in _ROUTINGS)
        return (is_same_result and self._is_parsed_alike(entry.submitted_name)) or self.is_same_work(entry)

    def of_result(self, entry: Entry, job: Job) -> str:
        """The fingerprint of a completed job of this request, without the fields that had no effect on its result."""
        if job.truncated or job.parsed_pages is None:
            return ""
        is_limited = self._limit is not None and job.parsed_pages >= self._limit
        options = self._options if is_limited else _without_limit(self._options)
        return self._hash(entry.submitted_name, options, Routing.AUTO if job.local_pages else None)

    def provenance_of(self, entry: Entry) -> Provenance:
        """What the record says of a result of this request from an earlier release. Cached pages count as real."""
        if entry.origin == Origin.LOCAL_PARSER or entry.has_local_kind:
            has_paid_pages = entry.parsed_pages > 0 and not entry.is_all_local
            return Provenance.MIXED if has_paid_pages else Provenance.STAND_IN
        if entry.is_all_local:
            return Provenance.ROUTED
        return Provenance.MIXED if self._has_routed_pages(entry) else Provenance.REAL

    def _has_routed_pages(self, entry: Entry) -> bool:
        """Whether the record shows that. Earlier releases left a routing setting out of a request's fingerprint."""
        if entry.result_fingerprint:
            return entry.result_fingerprint in self._results(entry, Routing.AUTO)
        return entry.fingerprint in self._requests(entry, Routing.AUTO)

    def _is_parsed_alike(self, other_name: str) -> bool:
        """Whether these bytes are the same work under both names. The server's own rule decides."""
        extensions = {extension(self._filename), extension(other_name)}
        detected = min(extensions & _TYPES_SHOWN_BY_CONTENT, default="bin")
        options = self._options | {"disable_cache": False}
        keys = {
            work_key(self.content, upload_name(name, lambda: detected), "", options, base_url="", tenant=None)
            for name in (self._filename, other_name)
        }
        return len(keys) == 1

    def _requests(self, entry: Entry, routing: Routing | None) -> list[str]:
        # Earlier releases recorded the options as they were given.
        return [
            self._hash(entry.submitted_name, options, routing, split=split)
            for options in (self._options, self._given_options)
            for split in (False, True)
        ]

    def _results(self, entry: Entry, routing: Routing | None) -> list[str]:
        options = [self._options]
        if self._limit is not None and entry.parsed_pages <= self._limit:
            options.append(_without_limit(self._options))
        return [self._hash(entry.submitted_name, one, routing) for one in options]

    def _hash(self, filename: str, options: Mapping[str, Any], routing: Routing | None, *, split: bool = False) -> str:
        varied = {"options": options, "routing": routing, "split": split}
        fields = self._fixed | {name: value for name, value in varied.items() if value}
        digest = hashlib.sha256(json.dumps([extension(filename), fields], sort_keys=True).encode()).hexdigest()
        return f"{self.content} {digest}"


def _canonical(options: Mapping[str, Any]) -> dict[str, Any]:
    """The options without defaults and timeouts, and with one spelling for a selection of pages."""
    canonical = _without_unset(effective_options(options))
    canonical.get("processing_control", {}).pop("timeouts", None)
    if target := canonical.get("page_ranges", {}).get("target_pages"):
        canonical["page_ranges"] = {"target_pages": str(PageSet.parse(target))}
    return _without_unset(canonical)


def _without_unset(options: Mapping[str, Any]) -> dict[str, Any]:
    copied = {name: _without_unset(value) if isinstance(value, dict) else value for name, value in options.items()}
    return {name: value for name, value in copied.items() if value not in (None, {})}


def _without_limit(options: Mapping[str, Any]) -> dict[str, Any]:
    has_limit = "max_pages" in options.get("page_ranges", {})
    return {name: value for name, value in options.items() if name != "page_ranges" or not has_limit}
