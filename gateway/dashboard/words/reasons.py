"""A few words for each reason code of a job, a dead letter or a rejected webhook. The message has the details."""

import re
from collections.abc import Mapping
from typing import Final

REASONS: Final[Mapping[str, str]] = {
    # Money
    "budget_exhausted": "Budget used up",
    "over_a_whole_window": "Costs more than the whole budget",
    "above_quote": "Costs more than was quoted",
    "credits_exhausted": "LlamaParse account out of credits",
    "not_priced": "No known price",
    "storage_quota_exceeded": "Storage quota used up",
    # The document
    "DOCUMENT_TOO_LARGE": "Document too large",
    "NO_DATA_FOUND_IN_FILE": "No readable content",
    "PDF_IS_BROKEN": "Damaged PDF",
    "PDF_IS_PROTECTED": "Password needed",
    "TOO_MANY_PAGES": "Too many pages",
    "UNSUPPORTED_FILE_TYPE": "Unreadable file",
    "document_deleted": "Document deleted",
    "document_refused": "Document cannot be parsed",
    "file_archived": "File in archive storage",
    "file_empty": "Empty file",
    "file_missing": "No file",
    "file_too_large": "File too large",
    "lfs_pointer": "Git LFS pointer",
    "no_such_pages": "No such pages",
    "source_is_folder": "Source is a folder",
    "source_is_web_page": "Source sent a web page",
    "source_missing": "Source not found",
    "source_refused": "Source not allowed",
    "source_too_many_redirects": "Source redirects too often",
    "source_unavailable": "Source not responding",
    # The provider
    "JOB_EXPIRE": "Expired at LlamaParse",
    "TIMEOUT": "Timed out at LlamaParse",
    "UNKNOWN": "Failed at LlamaParse",
    "answer_lost": "No response from LlamaParse",
    "call_refused": "Rejected by LlamaParse",
    "cancelled_at_provider": "Cancelled at LlamaParse",
    "credential_refused": "API key rejected",
    "failed_003": "Failed in the 003 pipeline",
    "gone_at_provider": "No longer at LlamaParse",
    "never_taken": "Never accepted by LlamaParse",
    "no_result": "No result arrived",
    "odd_answer": "Unexpected response from LlamaParse",
    "provider_busy": "LlamaParse's rate limit reached",
    "provider_unavailable": "LlamaParse unavailable",
    "sent_elsewhere": "Sent to another provider",
    "stuck": "Never finished at LlamaParse",
    # The request
    "attempt_open": "Still open at LlamaParse",
    "cancelled": "Cancelled",
    "dead_letter": "Submission never processed",
    "field_ignored": "Price option in the wrong place",
    "job_has_ended": "Job already ended",
    "job_was_sent": "Job already sent",
    "malformed_limit": "Invalid rate limit",
    "message_refused": "Invalid message",
    "not_found": "Not found",
    "not_local": "Server no longer in local mode",
    "nothing_to_retry": "Nothing to retry",
    "order_conflict": "Id already used",
    "order_refused": "Invalid request",
    "stays_local": "Document stays local",
    "tenant_being_deleted": "Tenant is being deleted",
    "token_name_taken": "Token name already used",
    "unknown_limit": "Unknown rate limit",
    # Parsegate
    "bad_setting": "Invalid setting",
    "body_gone": "Event's document deleted",
    "cannot_cut": "Pages cannot be reused",
    "closed_attempt": "Attempt already closed",
    "endpoint_disabled": "Receiver disabled",
    "error": "Error",
    "internal_error": "Internal error",
    "listener_full": "Subscriber's queue full",
    "misconfigured": "Configuration problem",
    "no_preview": "No preview",
    "no_slot": "Waiting for the rate limit",
    "not_deleted": "Document not deleted",
    "permanent": "Permanent failure",
    "result_gone": "Stored result missing",
    "sent_just_now": "Event just sent",
    "parser_unavailable": "Local parser could not start",
    "restart_needed": "Waiting for a restart",
    "store_refused": "Database or broker denied access",
    "store_unavailable": "Database, broker or store unavailable",
    "too_soon": "Too early",
    "transient": "Temporary failure",
    "waiting": "Waiting",
    "wrong_schema": "Database needs migrating",
    # RabbitMQ's reasons for a dead letter
    "delivery_limit": "Delivered too many times",
    "expired": "Message expired",
    "maxlen": "Queue full",
    "rejected": "Rejected by a consumer",
    "unknown": "Unknown reason",
    # Webhooks
    "bad_signature": "Invalid signature",
    "digest_mismatch": "Content does not match its checksum",
    "document_mismatch": "Names another document",
    "job_mismatch": "Names another job",
    "job_missing": "Names no job",
    "malformed_event": "Invalid event",
    "no_such_parse": "Names an unknown LlamaParse job",
    "not_this_attempts_job": "Belongs to another attempt",
    "other_parse_job": "Names another parse",
    "other_provider_job": "Names another LlamaParse job",
    "signature_doubled": "More than one signature",
    "signature_malformed": "Unreadable signature",
    "signature_missing": "Not signed",
    "signature_wrong": "Wrong signature",
    "unknown_job": "Unknown job",
}
_HTTP_STATUS: Final = re.compile(r"(source_)?http_(\d+)")


def describe_reason(code: str) -> str:
    """Return a reason's words. A code from another version is spelled out."""
    if code in REASONS:
        return REASONS[code]
    if status := _HTTP_STATUS.fullmatch(code):
        problem = "Source could not be downloaded" if status[1] else REASONS["call_refused"]
        return f"{problem} (HTTP {status[2]})"
    return spell_out(code)


def spell_out(code: str) -> str:
    return re.sub(r"[_.]", " ", code).capitalize()
