"""Decides which requests have the same result, so that a flag that changes nothing never pays for a file again.

A fingerprint is a hash of the content, a space, and a hash of the file's extension and some request fields.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

from domain.job.duplicates import effective_options
from domain.job.page_sets import PageSet
from domain.job.submission import extension
from domain.money.pricing import DEFAULT_TIER
from domain.settings import Routing
from parsegate.cli.parse.manifest import Entry
from parsegate.cli.parse.records import Job

LABEL_FIELDS: Final = frozenset({"tags", "metadata", "priority", "document_id", "user_id", "mode"})
"""Request fields whose change parses nothing again. They do not affect the result, or `Origin` accounts for them."""
_VARIED_FIELDS: Final = frozenset({"options", "routing", "split"})


class Fingerprints:
    """The fingerprints of one input under a run's valid request fields.

    Args:
        content: the hash of the file, or the URL.
        same_routings: the values of `routing`, None included, that mean the same as the request's. Empty unless that
            is the server's default.
    """

    def __init__(
        self, content: str, filename: str, fields: Mapping[str, Any], same_routings: Sequence[str | None]
    ) -> None:
        self.content, self._extension = content, extension(filename)
        self._fixed = {"tier": DEFAULT_TIER} | {
            name: fields[name] for name in fields.keys() - LABEL_FIELDS - _VARIED_FIELDS
        }
        self._given_options = fields.get("options", {})
        self._options = _canonical(self._given_options)
        self._limit: int | None = self._options.get("page_ranges", {}).get("max_pages")
        self._routings = list(same_routings) or [fields.get("routing")]
        self.request = self._hash(self._options, fields.get("routing"), split=bool(fields.get("split")))

    def equivalents(self) -> list[str]:
        """The requests whose job serves this one too. `split` changes when pages are parsed, but not how."""
        return self._variants(self._routings)

    def sufficient(self) -> list[str]:
        """The requests whose finished result serves this one. The provider's pages are as good as routed ones."""
        if Routing.AUTO not in self._routings:
            return self.equivalents()
        return self._variants([*self._routings, Routing.PROVIDER, None])

    def of_result(self, job: Job) -> str:
        """The fingerprint of a completed job of this request, without the fields that had no effect on its result."""
        if job.truncated or job.parsed_pages is None:
            return ""
        is_limited = self._limit is not None and job.parsed_pages >= self._limit
        options = self._options if is_limited else _without_limit(self._options)
        return self._hash(options, Routing.AUTO if job.local_pages else None)

    def is_served_by(self, entry: Entry) -> bool:
        """Whether a completed entry's result is one that this request could have had."""
        options = [self._options]
        if self._limit is not None and entry.parsed_pages <= self._limit:
            options.append(_without_limit(self._options))
        routings = [None, Routing.AUTO] if Routing.AUTO in self._routings else [None]
        results = [self._hash(one, routing) for one in options for routing in routings]
        return entry.result_fingerprint in results or entry.fingerprint in self.sufficient()

    def _variants(self, routings: Sequence[str | None]) -> list[str]:
        # Earlier releases recorded the options as they were given.
        variants = [
            self._hash(options, routing, split=split)
            for options in (self._options, self._given_options)
            for routing in routings
            for split in (False, True)
        ]
        return list(dict.fromkeys(variants))

    def _hash(self, options: Mapping[str, Any], routing: str | None, *, split: bool = False) -> str:
        varied = {"options": options, "routing": routing, "split": split}
        fields = self._fixed | {name: value for name, value in varied.items() if value}
        digest = hashlib.sha256(json.dumps([self._extension, fields], sort_keys=True).encode()).hexdigest()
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
