"""Relates the files that a run excludes to the jobs of earlier runs."""

import os
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.parse.plan.planner import read_input
from parsegate.cli.parse.record.manifest import filename_of
from parsegate.cli.parse.results.writer import FileFailed
from parsegate.cli.parse.server.records import Job


class Excluded:
    """The files and folders in `Finder.excluded`."""

    def __init__(self, paths: Collection[str]) -> None:
        # An input's source has the links in its folder resolved.
        self._paths = {os.path.realpath(path) if os.path.isdir(path) else path for path in paths}

    def covers(self, source: str) -> bool:
        """Whether an input is excluded, or is in an excluded folder."""
        if source in self._paths:
            return True
        return any(str(folder) in self._paths for folder in Path(source).parents)

    def find_files(self, jobs: Sequence[Job]) -> dict[Job, str]:
        """Return the path of an excluded file for each job that has its content."""
        if not jobs:
            return {}
        sizes = {job.raw_bytes for job in jobs}
        by_name: dict[str, str] = {}
        by_content: dict[str, str] = {}
        for path in self._walk():
            by_name.setdefault(filename_of(path), path)
            if content := _hash_if_size_matches(path, sizes):
                by_content.setdefault(content, path)
        found = {}
        for job in jobs:
            if job.raw_sha256 in by_content:
                found[job] = by_content[job.raw_sha256]
            elif job.raw_sha256 is None and job.filename in by_name:  # Its source is not fetched yet.
                found[job] = by_name[job.filename]
        return found

    def _walk(self) -> Iterator[str]:
        for path in sorted(self._paths):
            yield path
            for folder, _, names in os.walk(path):
                for name in sorted(names):
                    yield os.path.join(folder, name)


def _hash_if_size_matches(path: str, sizes: Collection[int | None]) -> str | None:
    try:
        if not os.path.isfile(path) or os.path.getsize(path) not in sizes:
            return None
        return read_input(Input(path, path, path, path)).content
    except OSError, FileFailed:
        return None
