"""Descriptions of the fields in the everyday responses. Related schemas share them, so each is written once."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

_JOB: Final = {
    "job_id": "The job's id. A retry of the document gets a new one.",
    "document_id": "Your id for the document, or a generated UUID.",
    "user_id": "Your id for the document's owner.",
    "tenant": "The tenant that budgets, usage and access apply to.",
    "filename": "The document's file name.",
    "state": "The job's state. `completed`, `failed`, `rejected` and `cancelled` are final.",
    "status_003": 'The state under its name in the "003" pipeline.',
    "tier": "The LlamaParse tier.",
    "pages": "The number of pages priced, or null until they are counted.",
    "pages_guessed": "True if the file's pages could only be estimated.",
    "parsed_pages": "The number of pages in the result.",
    "estimate_credits": "The quoted cost in credits, or null until the job is priced.",
    "credits": "The cost so far, in credits.",
    "usd": "The cost so far, in dollars.",
    "provenance": "The result's source: the provider (`real`), `cached`, fallback (`mock`), `local` or `mixed`.",
    "routing": "`auto` if the job may parse easy pages locally.",
    "local_pages": "The number of pages that `routing=auto` parsed locally.",
    "local_version": "The version of the local parser, if it made any of the result's pages.",
    "saved_credits": "What the local pages would have cost, in credits.",
    "routing_note": "Why routing was off for the document.",
    "reason": "A stable code that says why the job ended without a result.",
    "message": "Why the job failed or is waiting, for people. The wording may change.",
    "tags": "The labels given with the submission.",
    "metadata": "The string pairs given with the submission.",
    "priority": "Jobs with a higher priority start first.",
    "correlation_id": "An id that is included in the job's log lines and events.",
    "due_at": "When Parsegate next checks the job. Null in a final state.",
    "created_at": "When the job was created.",
    "updated_at": "When the job last changed.",
    "finished_at": "When the job reached a final state.",
    "parsed_path": "The path of the result's Markdown in the store.",
    "parsed_sha256": "The SHA-256 of the file at `parsed_path`.",
    "simulated": "True if the bundled simulator stood in for the provider. The result and cost are then not real.",
    "mode": "The mode that was chosen for this job, or null if it follows the active mode.",
    "reused_from": "The job whose result was copied, at no cost.",
    "redoes": "The earlier job that this one repeats.",
    "batch_id": "The batch that the job belongs to.",
    "queue_position": "The job's position among those waiting to start.",
    "expected_start_at": "When a waiting job is expected to start.",
    "history": "The state changes of the job and its attempts.",
}
_COMPLETENESS: Final = {
    "truncated": "True if pages may be missing at the end of the result.",
    "failed_pages": "The numbers of the pages that could not be parsed.",
    "warnings": "What is missing from the result, and how to get it.",
}
_RESULT: Final = _COMPLETENESS | {name: _JOB[name] for name in ("job_id", "document_id", "provenance")}
_PAGE: Final = {
    "page_number": "The page's number in the document, starting at 1.",
    "markdown": "The page as Markdown.",
    "text": "The page as plain text.",
    "success": "False if the page could not be parsed.",
    "error": "Why the page could not be parsed.",
    "provenance": "The page's source: the provider (`real`), `cached`, fallback (`mock`) or routing (`local`).",
    "reason": "With `routing=auto`, a stable code that says why the page was parsed there, such as `table`.",
    "header": "The page's running header.",
    "footer": "The page's running footer.",
}
_QUOTE: Final = {name: _JOB[name] for name in ("filename", "tier", "pages_guessed")} | {
    "files": "The quote for each document, in the sequence given.",
    "kind": "The detected file type.",
    "pages": "The number of pages that are quoted.",
    "paid_pages": "With `routing=auto`, the most pages that would be billed.",
    "local_pages": "With `routing=auto`, the pages that would be parsed locally, for free.",
    "saved_credits": "The price of the local pages, in credits.",
    "saved_usd": "The price of the local pages, in dollars.",
    "routing_note": "Why every page is priced despite `routing=auto`.",
    "credits": "The price, in credits.",
    "usd": "The price, in dollars.",
    "is_upper_bound": "False if the submission can cost more than this price.",
    "price_note": "Why the document can cost more, for people.",
    "usd_per_credit": "The assumed price of a credit. The provider reports only credits, so check it on your invoice.",
    "rate_source": "The plan whose list price is assumed, or `setting` for `PARSEGATE_USD_PER_CREDIT`.",
    "rate_date": "The date of that price list or setting. Null for a setting without a date.",
    "fits": "True if the budgets have room now.",
    "starts_at": "Null if parsing could start now; otherwise the expected time, or `never`.",
    "reason": "Why the document does not fit or cannot be priced, for people.",
    "estimated_pages": "The estimated number of pages, without headroom.",
    "estimated_credits": "The cost of the estimated pages, in credits.",
    "sheets": "The number of sheets in a spreadsheet.",
    "error": "A stable code that says why the document cannot be priced.",
    "waiting": "The number of jobs that are already waiting for admission.",
    "mode": "The mode that the documents would be parsed in.",
    "on_budget_exhausted": "What happens to a document that does not fit.",
}
_BATCH: Final = {name: _JOB[name] for name in ("tenant", "credits", "usd")} | {
    "batch_id": "The batch's id.",
    "state": "`completed` once every job has ended, with or without a result.",
    "documents": "The number of documents.",
    "ended": "The number of jobs in a final state.",
    "states": "The number of jobs in each state.",
    "quote": "The batch's price.",
    "settled": "True once the cost is final.",
    "correlation_id": "An id that is included in the log lines about the batch.",
    "created_at": "When the batch was submitted.",
    "finished_at": "When the batch completed.",
    "jobs": "The URL that lists the batch's jobs.",
    "items": "The job of each submitted document.",
}
_BUDGET: Final = {
    "budget": "The budget's key, such as `tenant:acme/month`.",
    "name": "The budget's name in words.",
    "unit": "The unit in which the limit was set.",
    "limit_usd": "The limit in dollars, without a temporary increase.",
    "limit_credits": "The limit in credits, without a temporary increase.",
    "extra_usd": "The temporary increase, in dollars.",
    "extra_until": "When the temporary increase ends.",
    "spent_usd": "Dollars spent in this window.",
    "spent_credits": "Credits spent in this window.",
    "reserved_usd": "Dollars reserved for running jobs.",
    "reserved_credits": "Credits reserved for running jobs.",
    "free_usd": "Dollars that remain for new jobs.",
    "free_credits": "Credits that remain for new jobs.",
    "window": "The current day or month.",
    "note": "A warning for people, for example that the budget is exhausted.",
    "forecast": "The projected spending at the end of the window.",
    "changed_by": "Who last changed the budget.",
    "changed_at": "When the budget was last changed.",
    "daily_limit_usd": "The limit of the global daily budget, in dollars.",
    "budgets": "Every budget that the token may see.",
}
_FORECAST: Final = {
    "expected_usd": "The expected spending in the whole window, in dollars.",
    "low_usd": "The lower end of the 80% interval.",
    "high_usd": "The upper end of the 80% interval.",
    "past_days": "The number of complete days that the forecast is based on, at most 7.",
    "reaches_limit_at": "When spending is expected to reach the limit, or null if not within the window.",
}
_USAGE: Final = {
    "key": "The group's value, such as a day or a tenant.",
    "documents": "The number of documents.",
    "pages": "The number of pages.",
    "credits": "The settled cost, in credits.",
    "usd": "The settled cost, in dollars.",
    "by": "What the rows are grouped by.",
    "since": "The start of the period, or null if it has none.",
    "until": "The end of the period, or null if it has none.",
    "rows": "The usage of each group.",
    "rows_left_off": "The number of rows omitted because of the row limit.",
    "saved_credits": "What cached results and pages routed locally would have cost, in credits.",
    "saved_usd": "What cached results and pages routed locally would have cost, in dollars.",
    "routing_saved_credits": "The part of `saved_credits` that routing saved.",
}
_PROBLEM: Final = {
    "type": "`/problems/` followed by a stable reason code.",
    "title": "A short name for the error.",
    "status": "The HTTP status code.",
    "detail": "What happened and what to do, for people. The wording may change.",
    "instance": "The request's path.",
    "correlation_id": "The request id. It appears in every log line about the request.",
}

DESCRIPTIONS: Final[Mapping[tuple[str, ...], Mapping[str, str]]] = {
    ("JobResponse", "JobDetailResponse", "SubmissionResponse", "RetryResponse"): _JOB | _COMPLETENESS,
    ("ResultResponse", "ResultPart", "ArtifactList", "ParseJobResponse", "ReaderJob"): _RESULT,
    ("PageResponse",): _PAGE,
    ("QuoteResponse", "FileQuote"): _QUOTE,
    ("BatchResponse", "BatchSubmissionResponse"): _BATCH,
    ("BudgetResponse", "BudgetsResponse"): _BUDGET,
    ("ForecastResponse",): _FORECAST,
    ("UsageResponse", "UsageLine"): _USAGE,
    ("ProblemDetails",): _PROBLEM,
}
"""Field descriptions, by the names of the schemas that share them."""


def describe_fields(name: str, schema: Mapping[str, Any]) -> None:
    """Add descriptions to the fields of a named schema, unless their types have given them one."""
    descriptions = next((fields for names, fields in DESCRIPTIONS.items() if name in names), {})
    for field, value in schema.get("properties", {}).items():
        if field in descriptions:
            value.setdefault("description", descriptions[field])
