"""The words for states, tiers, modes and the other closed sets of codes. Templates use ``code | words("state")``."""

from collections.abc import Mapping
from typing import Final

from domain.settings import Rate
from gateway.dashboard.words.reasons import spell_out

MAX_COUNT: Final = 1000
"""A page that polls stops counting jobs after this many."""

LABELS: Final[Mapping[str, Mapping[str, str]]] = {
    "state": {
        "received": "Received",
        "reserved": "Ready to send",
        "submitting": "Sending",
        "in_doubt": "Confirming receipt",
        "parsing": "Parsing",
        "ingesting": "Saving result",
        "completed": "Completed",
        "failed": "Failed",
        "deferred": "Waiting",
        "rejected": "Rejected",
        "cancelled": "Cancelled",
    },
    "wait_cause": {
        "budget": "Waiting for budget",
        "credits": "Waiting for credits",
        "duplicate": "Waiting for a duplicate",
    },
    "attempt": {
        "open": "Not sent yet",
        "submitting": "Sending",
        "in_doubt": "Confirming receipt",
        "sent": "Sent",
        "completed": "Completed",
        "failed": "Failed",
        "cancelled": "Cancelled",
        "never_made": "Never reached LlamaParse",
    },
    # The local parser's are in `domain.job.provenance_labels`, which the command line uses too.
    "provenance": {
        "real": "LlamaParse",
        "cached": "Reused",
        "mixed": "Mixed",
    },
    "page_reason": {
        "plain_text": "Plain text",
        "blank": "Blank page",
        "scan": "Scanned page",
        "table": "Has a table",
        "picture": "Has a picture",
        "formula": "Has a formula",
        "form": "Has a form",
        "garbled": "The file's own text cannot be read reliably",
        "layout": "Complex layout",
        "unreadable": "The local parser cannot read it",
        "comment": "Comments or tracked changes",
        "script": "Scripts or macros",
        "number_format": "An unknown number format",
        "omitted_content": "Content that the local parser leaves out",
        "unknown_content": "Content that the local parser does not know",
        "provider_option": "An option needs LlamaParse",
        "encoded_text": "File type that LlamaParse does not read",
        "non_document": "Not a document",
        "long_sheet": "Sheet that LlamaParse would cut",
        "not_pdf": "File type that is not routed",
        "duplicate": "Already parsed",
    },
    "tier": {
        "fast": "Fast",
        "cost_effective": "Cost-effective",
        "agentic": "Agentic",
        "agentic_plus": "Agentic Plus",
    },
    "mode": {
        "real": "LlamaParse",
        "hybrid": "LlamaParse with fallback",
        "mock": "Local parser only",
    },
    "scope": {
        "read": "Read only",
        "submit": "Submit",
        "admin": "Admin",
    },
    "endpoint": {
        "upload": "File uploads",
        "create": "Parse requests",
        "read": "Status and result requests",
    },
    "breaker": {
        "closed": "Available",
        "half_open": "Testing recovery",
        "open": "Stopped",
    },
    "limit": {
        "parse": "Parse requests",
        "upload": "File uploads",
        "read": "Status and result requests",
        "hourly": "All requests together",
        "in_flight": "Jobs at LlamaParse at once",
    },
    "wait": {
        "parse": "The limit on parse requests",
        "upload": "The limit on file uploads",
        "read": "The limit on status requests",
        "hourly": "The limit on all requests together",
        "in_flight": "The limit on jobs at LlamaParse at once",
        "outage": "LlamaParse to recover",
        "key_rejected": "A valid API key",
        "provider_pause": "A pause that LlamaParse asked for",
        "credits": "Credits in the LlamaParse account",
        "budget": "Room in a budget",
        "admission": "Its turn",
        "twin": "A job with the same pages",
        "retry": "The next try",
    },
    "call": {
        "ok": "ok",
        "busy": "rate limited",
        "failed": "failed",
        "refused": "API key rejected",
        "unknown": "outcome unknown",
    },
    "event": {
        "document.parsed": "Document parsed",
        "document.failed": "Document failed",
        "document.deferred": "Document waiting",
        "budget.threshold": "Budget threshold reached",
        "budget.exhausted": "Budget used up",
        "billing.drift": "Billing discrepancy",
        "service.degraded": "Service degraded",
        "service.recovered": "Service recovered",
        "batch.completed": "Batch completed",
        "endpoint.disabled": "Receiver disabled",
        "deletion.requested": "Deletion requested",
        "tenant.deleted": "Tenant deleted",
    },
    "actor": {
        "submit_document": "Accept the document",
        "fetch_source": "Download the source",
        "check_budget": "Price the document",
        "check_waiting": "Start waiting jobs",
        "upload_file": "Upload the file",
        "start_parse": "Start parsing",
        "search_in_doubt": "Look for the job at LlamaParse",
        "reconcile": "Compare jobs with LlamaParse",
        "ingest_result": "Fetch the result",
        "ingest_003": "Store a result of the 003 pipeline",
        "refetch_result": "Fetch the result again",
        "fetch_missing_files": "Fetch missing files",
        "recheck_zero_costs": "Check a zero bill",
        "refresh_versions": "Check parser versions",
        "review_versions": "Check the file's other versions",
        "erase_document": "Delete the document",
        "notify": "Send an event",
    },
}
_UNITS: Final = ((86400, "day"), (3600, "hour"), (60, "minute"), (1, "second"))


def words(code: str, kind: str) -> str:
    """Return the words for a code of a kind in `LABELS`. A code from another version is spelled out."""
    return LABELS[kind].get(code) or spell_out(code)


def counted(number: int, noun: str) -> str:
    """Format a count with its noun, as in ``1 job`` or ``1,200 jobs``."""
    return f"{number:,} {noun}" if number == 1 else f"{number:,} {noun}s"


def counted_jobs(count: int) -> str:
    """Format a count of jobs that may have stopped at its limit."""
    return f"More than {MAX_COUNT:,} jobs" if count > MAX_COUNT else counted(count, "job")


def describe_span(seconds: int) -> str:
    """Format a duration to follow "per" or "the last": ``10 seconds``, or ``hour`` for exactly one."""
    size, unit = next((size, unit) for size, unit in _UNITS if seconds % size == 0)
    return unit if seconds == size else counted(seconds // size, unit)


def describe_rate(rate: Rate) -> str:
    """Format a rate, as in ``50 per 10 seconds``."""
    return f"{rate.count:,} per {describe_span(rate.seconds)}"
