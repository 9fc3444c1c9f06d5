"""Reads the archives of a result's parts as the one archive that they will be merged into. Nothing is written."""

import json
from collections.abc import Iterator, Mapping, Sequence
from hashlib import sha256
from uuid import UUID

from domain.result.artifacts import IMAGES_PART, Artifact, has_links
from models.storage.archive_format import ResultArchive
from models.storage.archive_merge import Content, Side, merge_part, part_names, with_size


class JoinedArchive(ResultArchive):
    """A `ResultArchive` that merges each part of the provider's response when it is asked for."""

    def __init__(self, sides: Sequence[Side], job_id: UUID) -> None:
        self._job_id = job_id
        self._sides = sides
        self._interrupted = {}
        self.parts = part_names(sides)
        self._joined = _JoinedFiles(sides, self.parts)
        self.artifacts = self._joined

    def read_part(self, name: str) -> bytes | None:
        if name not in self.parts:
            return None
        return json.dumps(self._joined.merge(name)).encode()

    def verify(self) -> None:
        for side in self._sides:
            if side.archive is not None:
                side.archive.verify()

    def _artifact_chunks(self, name: str) -> Iterator[bytes]:
        yield from self._joined.contents[name]()


class _JoinedFiles(Mapping[str, Artifact]):
    """The files by name, found a part at a time. Images come first, so that reading one joins no other file."""

    def __init__(self, sides: Sequence[Side], parts: Sequence[str]) -> None:
        self._sides = sides
        self._with_links = sorted(filter(has_links, parts), key=lambda name: name != IMAGES_PART)
        self._descriptions: dict[str, object] = {}
        self._files: dict[str, dict[str, Artifact]] = {}
        self.contents: dict[str, Content] = {}

    def merge(self, part: str) -> object:
        """A part for all pages, decoded."""
        if part in self._descriptions:
            return self._descriptions[part]
        files: dict[str, Artifact] = {}

        def add_file(artifact: Artifact, content: Content) -> Artifact:
            if artifact.is_stored and artifact.sha256 is None:
                artifact = _measured(artifact, content)
            files[artifact.name] = artifact
            self.contents[artifact.name] = content
            return artifact

        merged = merge_part(part, self._sides, add_file)
        if has_links(part):
            self._descriptions[part] = merged
            self._files[part] = files
        return merged

    def _by_part(self) -> Iterator[Mapping[str, Artifact]]:
        for part in self._with_links:
            self.merge(part)
            yield self._files[part]

    def __getitem__(self, name: str) -> Artifact:
        for files in self._by_part():
            if name in files:
                return files[name]
        raise KeyError(name)

    def __iter__(self) -> Iterator[str]:
        return (name for files in self._by_part() for name in files)

    def __len__(self) -> int:
        return sum(map(len, self._by_part()))


def _measured(artifact: Artifact, content: Content) -> Artifact:
    digest = sha256()
    size = 0
    for chunk in content():
        digest.update(chunk)
        size += len(chunk)
    return with_size(artifact, size, digest.hexdigest())
