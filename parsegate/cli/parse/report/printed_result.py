"""Prints one document's result, for ``parsegate parse`` without ``-o``.

The run is an ordinary one into a temporary folder. Repeating it finds the same job, by its idempotency key.
"""

import contextlib
import os
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import click

from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.report.progress import Report


@contextlib.contextmanager
def output_folder(output: str | None) -> Iterator[Path]:
    """Yield the folder that the user named, or else a temporary one."""
    if output is not None:
        yield Path(output)
        return
    with tempfile.TemporaryDirectory(prefix="parsegate-parse-") as folder:
        yield Path(folder)


def check_single(number: int, things: str) -> None:
    """Raise a usage error if there is more than one of the things."""
    if number > 1:
        raise click.UsageError(f"Only one result can go to standard output. Add -o DIR for {number:,} {things}.")


def print_result(item: Input, kind: str, manifest: Manifest, report: Report) -> None:
    """Print the input's result, if it has one. A result that lacks pages is also reported as a failure."""
    entry = manifest.by_source(item.source)
    if entry is None or kind not in entry.outputs:
        return
    with (manifest.folder / entry.outputs[kind][0]).open("rb") as file:
        shutil.copyfileobj(file, sys.stdout.buffer)
        file.seek(max(os.fstat(file.fileno()).st_size - 1, 0))
        if file.read() != b"\n":
            sys.stdout.buffer.write(b"\n")
    sys.stdout.buffer.flush()
    if entry.lacks_pages:
        report.failed(item.shown, f"The printed result is incomplete. See the warnings above (job {entry.job_id}).")
