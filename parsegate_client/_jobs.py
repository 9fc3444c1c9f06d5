"""Operations on jobs: submit, get, list, wait, cancel, retry and delete."""

from __future__ import annotations

import math
import time
from collections.abc import Mapping
from contextlib import ExitStack
from datetime import date, datetime
from typing import Any, Final
from urllib.parse import quote
from uuid import UUID, uuid4

from parsegate_client._connection import Connection
from parsegate_client._steps import Operation, Sleep, blocking
from parsegate_client._uploads import Source, form_fields, is_url, json_fields, name_of, open_source
from parsegate_client.errors import JobDeferred, ParsegateError, WaitTimeout
from parsegate_client.records import Deletion, Job

FIRST_POLL_S: Final = 0.05
MAX_POLL_S: Final = 2.0
MAX_DEFERRED_S: Final = 10.0
"""How long a wait without a timeout tolerates a deferred job. Running jobs may release enough budget by then."""

JobId = str | UUID | Job
DocumentId = str | int | UUID


def job_path(job_id: JobId) -> str:
    return f"/v1/documents/{path_segment(job_id.job_id if isinstance(job_id, Job) else str(job_id))}"


def path_segment(text: str) -> str:
    if text in {"", ".", ".."}:
        raise ValueError(f"Invalid id or name {text!r}.")
    return quote(text, safe="")


def query(parameters: Mapping[str, Any]) -> dict[str, Any]:
    """Return query parameters without those that are None. A time without a zone is local time."""
    return {name: _query_value(value) for name, value in parameters.items() if value is not None}


def _query_value(value: object) -> object:
    if isinstance(value, list | tuple | set | frozenset):
        return ",".join(map(str, value))
    if isinstance(value, datetime):
        value = value.astimezone()
    return value.isoformat() if isinstance(value, date) else value


def create(connection: Connection, source: Source, fields: Mapping[str, Any]) -> Operation[Job]:
    """Submit a document, and return a job that has only its ids and state. `fields` may have an `idempotency_key`."""
    fields = dict(fields)
    key = _idempotency_key(fields.pop("idempotency_key", None), fields.get("document_id"))
    headers = {} if key is None else {"Idempotency-Key": key}
    with ExitStack() as opened:
        if is_url(source):
            body: dict[str, Any] = {"json": {**json_fields(fields), "source_url": source}}
        else:
            file = yield from blocking(lambda: open_source(source, opened))
            # The name goes in a field, because a part's header cannot carry every character.
            fields["filename"] = fields.get("filename") or name_of(source)
            body = {"files": {"file": ("document", file)}, "data": form_fields(fields)}
        try:
            return (
                yield from connection.json(
                    "POST", "/v1/documents", Job.from_json, repeatable=True, headers=headers, **body
                )
            )
        except ParsegateError as error:
            error.idempotency_key = key
            raise


def _idempotency_key(given: object, document_id: object) -> str | None:
    if given is None or given == "":
        # A document id makes the request repeatable by itself. A key would replay the document's first job, even if
        # that has since been retried.
        return str(uuid4()) if document_id is None or document_id == "" else None
    key = str(given)
    if not (key.isascii() and key.isprintable() and key == key.strip()):
        raise ValueError("An idempotency key must be printable ASCII, without spaces at either end.")
    return key


def submit(connection: Connection, source: Source, fields: Mapping[str, Any]) -> Operation[Job]:
    job = yield from create(connection, source, fields)
    return (yield from _with_details(connection, job))


def retry(connection: Connection, job_id: JobId, fields: Mapping[str, Any], request_id: str | None) -> Operation[Job]:
    options: dict[str, Any] = {}
    if body := {name: value for name, value in fields.items() if value is not None}:
        options["json"] = body
    if request_id is not None:
        options["headers"] = {"Correlation-Id": str(request_id)}
    # The server answers a repeated retry with the same new job.
    job = yield from connection.json("POST", f"{job_path(job_id)}/retry", Job.from_json, repeatable=True, **options)
    return (yield from _with_details(connection, job))


def _with_details(connection: Connection, job: Job) -> Operation[Job]:
    try:
        return (yield from get(connection, job, deadline=0))
    except ParsegateError:
        # The job exists, so the caller must get its id, even if the token may not read it.
        return job


def get(connection: Connection, job_id: JobId, deadline: float = math.inf) -> Operation[Job]:
    return connection.json("GET", job_path(job_id), Job.from_json, deadline=deadline)


def cancel(connection: Connection, job_id: JobId) -> Operation[Job]:
    return connection.json("POST", f"{job_path(job_id)}/cancel", Job.from_json)


def cancel_unsent(connection: Connection, job_id: JobId) -> Operation[Job]:
    return connection.json("POST", f"{job_path(job_id)}/cancel-unsent", Job.from_json, repeatable=True)


def delete_document(
    connection: Connection, document_id: DocumentId, tenant: str | None, *, block_unseen: bool
) -> Operation[Deletion]:
    body = json_fields({"document_id": document_id, "tenant": tenant, "block_unseen": block_unseen})
    return connection.json("POST", "/v1/deletions", Deletion.from_json, repeatable=True, json=body)


def list_page(
    connection: Connection, filters: Mapping[str, Any]
) -> Operation[tuple[list[Job], Mapping[str, Any] | None]]:
    """Return a page of jobs and the filters for the next page, or None after the last page."""

    def decode(page: Any) -> tuple[list[Job], Mapping[str, Any] | None]:
        following = {**filters, "cursor": page["next_cursor"]} if page["next_cursor"] else None
        return [Job.from_json(job) for job in page["items"]], following

    return connection.json("GET", "/v1/documents", decode, params=query(filters))


def wait(connection: Connection, job_id: JobId, timeout: float | None) -> Operation[Job]:
    deadline = math.inf if timeout is None else time.monotonic() + timeout
    pause, deferred_since = FIRST_POLL_S, math.inf
    while not (job := (yield from get(connection, job_id, deadline))).finished:
        now = time.monotonic()
        deferred_since = min(deferred_since, now) if job.state == "deferred" else math.inf
        if now >= deadline or (timeout is None and now - deferred_since >= MAX_DEFERRED_S):
            raise _still_waiting(job)
        yield Sleep(min(pause, deadline - now))
        pause = min(pause * 1.3, MAX_POLL_S)
    return job


def _still_waiting(job: Job) -> WaitTimeout:
    if job.state != "deferred":
        return WaitTimeout(f"Job {job.job_id} has not finished (state: {job.state}). It continues on the server.", job)
    return JobDeferred(_describe_deferral(job), job)


def _describe_deferral(job: Job) -> str:
    if job.needs_higher_limit:
        return (
            f"Job {job.job_id} costs more than a budget's whole limit, so waiting will not help. "
            "Raise the limit, or cancel the job."
        )
    start = f"at about {job.expected_start_at:%Y-%m-%d %H:%M %Z}" if job.expected_start_at else "by itself"
    if job.waits_for == "budget":
        return (
            f"Job {job.job_id} is waiting for budget and starts {start}. "
            "Raise the budget, wait longer, or cancel the job."
        )
    if job.waits_for == "credits":
        return (
            f"Job {job.job_id} is waiting for credits in the provider account, and tries again {start}. "
            "Buy credits or raise the credit limit in LlamaCloud, or cancel the job."
        )
    cause = f" {job.message}" if job.message else ""
    return f"Job {job.job_id} is deferred and starts {start}.{cause} Wait longer, or cancel the job."
