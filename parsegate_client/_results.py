"""Operations on results: parse, read a result, and download its artifacts."""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import IO, Any, Final, Literal, get_args
from uuid import uuid4

from parsegate_client import _jobs
from parsegate_client._connection import Connection
from parsegate_client._jobs import JobId, job_path, path_segment
from parsegate_client._steps import Operation, blocking
from parsegate_client._uploads import Source
from parsegate_client.errors import APIError, JobFailed, NotFound, ParsegateError
from parsegate_client.records import Artifact, Job, Page, Result

Part = Literal["items", "metadata", "forms", "artifacts"]
Destination = str | os.PathLike[str]

_UNSAFE_CHARACTERS: Final = re.compile(r'[\x00-\x1f\x7f/\\:*?"<>|]|^\.|[. ]$')
_WINDOWS_DEVICE: Final = re.compile(r"(con|prn|aux|nul|com\d|lpt\d)(\.|$)", re.IGNORECASE)


def parse(
    connection: Connection, source: Source, timeout: float | None, include: Collection[Part], fields: Mapping[str, Any]
) -> Operation[Result]:
    parts = _check_parts(include)
    job = yield from _jobs.create(connection, source, fields)
    try:
        job = yield from _jobs.wait(connection, job, timeout)
        return (yield from _read(connection, job, parts))
    except ParsegateError as error:
        error.job_id = job.job_id
        raise


def result(connection: Connection, job_id: JobId, include: Collection[Part]) -> Operation[Result]:
    parts = _check_parts(include)
    job = yield from _jobs.get(connection, job_id)
    return (yield from _read(connection, job, parts))


def _check_parts(include: Collection[str]) -> set[str]:
    parts = {include} if isinstance(include, str) else set(include)
    if unknown := parts - set(get_args(Part)):
        raise ValueError(f"Cannot include {min(unknown)!r}. Use any of {', '.join(get_args(Part))}.")
    return parts


def _read(connection: Connection, job: Job, include: set[str]) -> Operation[Result]:
    path = f"{job_path(job)}/result"
    try:
        markdown = yield from connection.request("GET", path)
    except APIError as error:
        if error.code == "no_result":
            raise JobFailed((yield from _finished(connection, job))) from None
        raise
    job = yield from _finished(connection, job)
    parts = {}
    for name in sorted(include - {"artifacts"}):
        try:
            parts[name] = yield from connection.json("GET", path, dict, params={"format": name})
        except NotFound as error:
            # The rest is paid for, so a part that the provider did not produce must not hide it.
            if error.code != "not_in_result":
                raise
    files = (yield from artifacts(connection, job)) if "artifacts" in include else None

    def decode(body: Any) -> Result:
        items = {page.get("page_number"): page.get("items") for page in parts.get("items", {}).get("pages") or ()}
        pages = [
            Page.from_json(page, items=(items.get(page["page_number"]) or []) if "items" in include else None)
            for page in body["pages"]
        ]
        text = "\n\n".join(filter(None, (page.text.strip("\n") for page in pages if page.success)))
        return Result.from_json(
            body, job=job, markdown=markdown.text, text=text, pages=pages, parts=parts, artifacts=files
        )

    return (yield from connection.json("GET", path, decode, params={"format": "json"}))


def _finished(connection: Connection, job: Job) -> Operation[Job]:
    """Return the final state of a job that has ended, perhaps only since it was fetched."""
    return job if job.finished else (yield from _jobs.get(connection, job))


def artifacts(connection: Connection, job_id: JobId) -> Operation[list[Artifact]]:
    return connection.json(
        "GET", f"{job_path(job_id)}/artifacts", lambda body: [Artifact.from_json(each) for each in body["artifacts"]]
    )


def download(connection: Connection, job_id: JobId, name: str, destination: Destination) -> Operation[Path]:
    path, target = f"{job_path(job_id)}/artifacts/{path_segment(name)}", Path(destination)
    if os.fspath(destination).endswith(("/", os.sep)) or (yield from blocking(target.is_dir)):
        target /= _safe_name(name)

    def attempt() -> Operation[Path]:
        with ExitStack() as cleanup:
            file = yield from blocking(partial(_create_beside, target, cleanup))
            response = yield from connection.open("GET", path)
            yield from connection.receive(response, file.write)
            yield from blocking(file.close)
            yield from blocking(partial(os.replace, file.name, target))
        return target

    return (yield from connection.retrying(attempt, repeatable=True))


def download_all(connection: Connection, job_id: JobId, directory: Destination) -> Operation[dict[str, Path]]:
    saved: dict[str, Path] = {}
    missing, taken = [], set()
    for artifact in (yield from artifacts(connection, job_id)):
        name = _safe_name(artifact.name)
        while name.casefold() in taken:
            name = f"_{name}"
        taken.add(name.casefold())
        try:
            saved[artifact.name] = yield from download(connection, job_id, artifact.name, Path(directory, name))
        except NotFound as error:
            missing.append(error)
    if missing:
        raise missing[0]
    return saved


def _create_beside(target: Path, cleanup: ExitStack) -> IO[bytes]:
    """Create a temporary file in the target's folder. `cleanup` removes it unless it was renamed."""
    target.parent.mkdir(parents=True, exist_ok=True)
    temporary = target.parent / f".{uuid4().hex}.part"
    cleanup.callback(temporary.unlink, missing_ok=True)
    return cleanup.enter_context(temporary.open("xb"))


def _safe_name(name: str) -> str:
    """Return a name that stays inside its folder on every system."""
    safe = _UNSAFE_CHARACTERS.sub("_", name)
    return f"_{safe}" if _WINDOWS_DEVICE.match(safe) else safe
