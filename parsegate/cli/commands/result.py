"""``parsegate result``: print a job's result, and list or save its files."""

import json
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from hashlib import file_digest, sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from urllib.parse import quote

import click

from domain.errors import InvalidResponse
from domain.result.artifacts import safe_name
from parsegate.cli.commands.parameters import Choice
from parsegate.cli.connection import call, connect
from parsegate.cli.data_choice import reads_data
from parsegate.cli.job_ids import JOB_ID, resolve_job_id
from parsegate.cli.output import print_json
from parsegate.cli.tables import print_rows, printable
from parsegate_client import Client, ParsegateError

FORMATS = ("markdown", "text", "json", "items", "metadata", "forms")


@click.command()
@click.argument("job_id", type=JOB_ID)
@click.option(
    "--format", "form", default="markdown", show_default=True, type=Choice(FORMATS), help="The result format."
)
@click.option("--list-artifacts", is_flag=True, help="List the result's files instead; as JSON with --format json.")
@click.option(
    "--save-artifacts",
    "folder",
    metavar="DIR",
    type=click.Path(file_okay=False, path_type=Path),
    help="Save the result's files in DIR instead. Existing files are never overwritten.",
)
@click.option(
    "--artifact",
    "names",
    metavar="NAME",
    multiple=True,
    help="Write this file to standard output instead. With --save-artifacts, save only this one; may be repeated.",
)
@reads_data
def result(job_id: str, form: str, list_artifacts: bool, folder: Path | None, names: Sequence[str]) -> None:
    """Print a job's result, or list or save its images and other files.

    Warnings about an incomplete result go to standard error.

    Example: parsegate result 0b9f6c1e --format text
    """
    if list_artifacts and (folder is not None or names):
        raise click.UsageError("--list-artifacts can't be combined with --save-artifacts or --artifact")
    if len(names) > 1 and folder is None:
        raise click.UsageError("Only one artifact can go to standard output. Add --save-artifacts DIR.")
    with connect() as client:
        job_id = resolve_job_id(client, job_id)
        if not list_artifacts and folder is None and not names:
            response = client.request("GET", f"/v1/documents/{job_id}/result", params={"format": form})
            click.echo(response.text)
            _warn(json.loads(response.headers.get("Parsegate-Warnings", "[]")))
            return
        listing = call(client, "GET", f"/v1/documents/{job_id}/artifacts")
        _warn(listing["warnings"])
        artifacts = _select_artifacts(listing["artifacts"], names)
        if list_artifacts and form == "json":
            print_json(listing)
        elif not artifacts:
            click.echo("The result has no artifacts.", err=True)
        elif list_artifacts:
            _print_list(artifacts)
        elif folder is None:
            sys.stdout.buffer.writelines(_download(client, job_id, names[0]))
        elif not _save_all(client, job_id, artifacts, folder):
            sys.exit(1)


def _download(client: Client, job_id: str, name: str) -> Iterator[bytes]:
    with client.stream("GET", f"/v1/documents/{job_id}/artifacts/{quote(name, safe='')}") as response:
        yield from response.iter_bytes()


def _warn(warnings: Iterable[str]) -> None:
    for warning in warnings:
        _report(f"warning: {warning}")


def _report(line: str) -> None:
    click.echo(printable(line), err=True)


def _select_artifacts(artifacts: Sequence[Mapping[str, Any]], names: Sequence[str]) -> list[Mapping[str, Any]]:
    by_name = {artifact["name"]: artifact for artifact in artifacts}
    for name in names:
        if name not in by_name:
            raise click.ClickException(f"The result has no artifact named {name!r}. --list-artifacts shows the names.")
    return [by_name[name] for name in dict.fromkeys(names or by_name)]


def _print_list(artifacts: Sequence[Mapping[str, Any]]) -> None:
    rows = [
        {
            "name": artifact["name"],
            "kind": artifact["kind"],
            "type": artifact["content_type"],
            "bytes": "missing" if artifact["error"] else artifact["size_bytes"],
        }
        for artifact in artifacts
    ]
    print_rows(rows, wrap={"name"}, optional=["type"])


def _save_all(client: Client, job_id: str, artifacts: Sequence[Mapping[str, Any]], folder: Path) -> bool:
    """Save every file that can be saved, and print its path. False if any could not."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise click.ClickException(f"{folder} can't be created: {error.strerror}") from None
    saved_all = True
    for artifact in artifacts:
        path = folder / safe_name(artifact["name"])
        try:
            _save(_download(client, job_id, artifact["name"]), path, artifact["sha256"])
        except (ParsegateError, InvalidResponse, OSError) as error:
            _report(f"{path} was not saved: {error}")
            saved_all = False
        else:
            click.echo(path)
    return saved_all


def _save(chunks: Iterable[bytes], path: Path, expected_sha256: str | None) -> None:
    """Write a file atomically. The provider chose the name, so an existing file is never replaced."""
    if path.is_file():
        with path.open("rb") as existing:
            if file_digest(existing, "sha256").hexdigest() == expected_sha256:
                return
    if path.exists() or path.is_symlink():
        raise FileExistsError("a different file has that name. Move it, or choose another folder.")
    with TemporaryDirectory(dir=path.parent, prefix=".parsegate-") as staging:
        partial, digest = Path(staging, "partial"), sha256()
        with partial.open("wb") as file:
            for chunk in chunks:
                digest.update(chunk)
                file.write(chunk)
        if expected_sha256 not in (None, digest.hexdigest()):
            raise InvalidResponse("the download does not match its checksum. Try again.")
        partial.replace(path)
