"""Opens the logs that ``local list`` and ``local remove`` read."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Final

import click

from domain.errors import RequestRejected
from parsegate.cli.local_memory.log import LocalLog, Place
from parsegate.cli.local_memory.places import merge
from parsegate.cli.parse.record.manifest import STATE_FOLDER, open_manifest

output_option: Final = click.option(
    "-o",
    "--output",
    metavar="DIR",
    type=click.Path(file_okay=False, path_type=Path),
    help="Also read this output folder, which may have places that your home directory lacks.",
)


@contextmanager
def opening_record(folder: Path | None, *, may_write: bool = False) -> Iterator[LocalLog | None]:
    """Yield an output folder's log, or None without a folder. Raises `RequestRejected` for any other folder."""
    if folder is None:
        yield None
        return
    if not (folder / STATE_FOLDER).is_dir():
        raise RequestRejected(f"{folder} is not an output folder of 'parsegate parse'.")
    with open_manifest(folder, partial(click.echo, err=True), dry_run=not may_write) as manifest:
        yield manifest.log


def read_places(logs: Iterable[LocalLog | None]) -> dict[str, Place]:
    """The places that have not ended, by their path."""
    merged = merge(place for log in logs if log is not None for place in log.all_places())
    return {path: place for path, place in merged.items() if place.is_on}
