"""Chooses the `expand` values that fetch a job's full result.

One request asks for everything. Tier ``fast`` may lack Markdown and items, and a self-hosted or future provider may
refuse other values, so a refusal narrows the request until it is accepted.
"""

import re
import threading
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from domain.clock import boot_seconds

COST: Final = frozenset({"usage", "job_metadata"})
_ESSENTIAL: Final = COST | {"text", "markdown"}
_STANDARD: Final = _ESSENTIAL | {"items", "metadata", "images_content_metadata"}
_FULL_TEXTS: Final = frozenset(
    {"markdown_full", "text_full", "markdown_full_content_metadata", "text_full_content_metadata"}
)
"""In the provider's guides, but not in its SDK's list. They can be made from the pages."""
_IF_PRESENT: Final = _FULL_TEXTS | frozenset(
    {"forms"}
    | {
        f"{kind}_content_metadata"
        for kind in ("text", "markdown", "items", "metadata", "forms", "xlsx", "output_pdf", "raw_words")
    }
)
"""Always requested: some versions of the provider make these files whatever the options say."""
_ADDITIONAL_OUTPUTS: Final[Mapping[str, str]] = {
    "word_bbox": "raw_words_content_metadata",
    "stripped_md": "stripped_markdown_content_metadata",
    "concatenated_stripped_txt": "concatenated_stripped_markdown_content_metadata",
}
_NOT_ALWAYS_ON_FAST: Final = ("items", "markdown")
_VALID_VALUES: Final = re.compile(r"\b(?:valid|allowed|expected|supported|use|one of)\b")
"""Where an error message stops naming what it refuses, and may go on to list what it accepts."""
REMEMBER_S: Final = 3600.0
MAX_REMEMBERED: Final = 10_000
FAILURES_BEFORE_NARROWING: Final = 5


@dataclass(frozen=True)
class ResultRequest:
    """The result to fetch: a provider job, and the tier and options that it was created with."""

    provider_job_id: str
    tier: str
    options: Mapping[str, Any]

    @property
    def wanted(self) -> frozenset[str]:
        """The expansions that every job has, and those that the options asked for."""
        output, processing = _section(self.options, "output_options"), _section(self.options, "processing_options")
        additional = output.get("additional_outputs")
        wanted = {
            name for key, name in _ADDITIONAL_OUTPUTS.items() if isinstance(additional, list) and key in additional
        }
        if output.get("save_output_pdf"):
            wanted.add("output_pdf_content_metadata")
        if _section(output, "tables_as_spreadsheet").get("enable"):
            wanted.add("xlsx_content_metadata")
        if processing.get("forms") == "enrich":
            wanted.add("forms")
        return _STANDARD | wanted

    def lacking(self, expand: frozenset[str]) -> list[str]:
        """The expansions that the job should have, but `expand` leaves out."""
        return sorted((self.wanted - self.not_on_tier) - expand)

    @property
    def not_on_tier(self) -> frozenset[str]:
        """The expansions that the tier may not have at all."""
        if self.tier != "fast":
            return frozenset()
        return frozenset(
            name for name in self.wanted | _IF_PRESENT if any(subject in name for subject in _NOT_ALWAYS_ON_FAST)
        )


class Expansions:
    """Chooses the `expand` values for a result, and remembers refusals. Thread-safe.

    What ``fast`` lacks is remembered by version, which saves two calls per job. Any other refusal may concern one job
    alone, and is remembered for that job only: under a tight rate limit a message may get just one call.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._refused: dict[tuple[str, str], tuple[frozenset[str], float]] = {}
        self._failures: Counter[str] = Counter()

    def choose(self, request: ResultRequest) -> frozenset[str]:
        """Choose the parts of a result to request: every wanted one that the provider is not known to refuse."""
        refused = self._recall(_job_key(request)) | self._recall(_tier_key(request))
        if request.tier == "fast":
            refused |= {"forms", "forms_content_metadata"}  # the option is not available on this tier
        return (request.wanted | _IF_PRESENT) - refused

    def narrow(self, request: ResultRequest, expand: frozenset[str], message: str) -> bool:
        """Record that the provider refused `expand` with `message`; False if nothing is left to leave out."""
        words = set(re.findall(r"[a-z_]+", _VALID_VALUES.split(message.lower(), maxsplit=1)[0]))
        named = frozenset(name for name in expand if {name, name.removesuffix("_content_metadata")} & words)
        # Items go first whichever the message names: a tier with items but no Markdown is not plausible.
        by_tier = [
            frozenset(name for name in expand & request.not_on_tier if subject in name)
            for subject in _NOT_ALWAYS_ON_FAST
        ]
        if any(by_tier) and words.intersection(_NOT_ALWAYS_ON_FAST):
            self._remember(_tier_key(request), by_tier[0] or by_tier[1])
            return True
        # From the smallest loss to the greatest.
        steps = (
            named - request.wanted,
            named - _ESSENTIAL,
            expand & _FULL_TEXTS,
            expand - request.wanted,
            *by_tier,
            expand - _STANDARD,
            expand & {"items"},  # the largest part, and so the likeliest to fail
            expand - _ESSENTIAL,
        )
        refused = next((step for step in steps if step), frozenset())
        if refused:
            self._remember(_job_key(request), refused)
        else:
            self.forget(request)
        return bool(refused)

    def count_failure(self, request: ResultRequest) -> bool:
        """Count a server error. True every `FAILURES_BEFORE_NARROWING` times: then one part may be the cause."""
        with self._lock:
            if len(self._failures) > MAX_REMEMBERED:
                self._failures.clear()
            self._failures[request.provider_job_id] += 1
            return self._failures[request.provider_job_id] % FAILURES_BEFORE_NARROWING == 0

    def forget(self, request: ResultRequest) -> None:
        """Ask for everything again next time: what a running job lacked, it may have once it is completed."""
        with self._lock:
            self._refused.pop(_job_key(request), None)
            self._failures.pop(request.provider_job_id, None)

    def _recall(self, key: tuple[str, str]) -> frozenset[str]:
        refused, until = self._refused.get(key, (frozenset(), 0.0))
        return refused if boot_seconds() < until else frozenset()

    def _remember(self, key: tuple[str, str], refused: frozenset[str]) -> None:
        with self._lock:
            self._refused[key] = (self._recall(key) | refused, boot_seconds() + REMEMBER_S)
            if len(self._refused) > MAX_REMEMBERED:
                del self._refused[next(iter(self._refused))]


def _job_key(request: ResultRequest) -> tuple[str, str]:
    return "job", request.provider_job_id


def _tier_key(request: ResultRequest) -> tuple[str, str]:
    return request.tier, str(request.options.get("version") or "latest")


def _section(options: Mapping[str, Any], name: str) -> Mapping[str, Any]:
    section = options.get(name)
    return section if isinstance(section, Mapping) else {}
