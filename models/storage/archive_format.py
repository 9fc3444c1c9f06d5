"""The archive with everything that the provider made for a job: one ZIP file beside the job's Markdown.

It holds ``manifest.json``, each part of the provider's response as it was sent, and each linked file. Members are
numbered, so no name that the provider chose becomes a path. One file means that a result appears, is copied and is
deleted in one step.

The manifest has:

- ``version``: 1.
- ``parts``: the member for each top-level field of the response, such as ``items``. Links, webhook settings,
  ``user_metadata`` and the provider's ``job`` are not stored.
- ``files``: the member for each artifact name.
- ``artifacts``: the fields of each `Artifact`.
- ``interrupted``: only while a download is unfinished, the member with the file's beginning, its ``offset`` and its
  ``version``.
"""

import json
import zipfile
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, fields, replace
from hashlib import sha256
from typing import IO, Any, Final, cast
from uuid import UUID

from domain.errors import FileArchived, NotFound, ResultLost
from domain.result.artifacts import LINK_FIELD, Artifact, ResumePoint
from models.storage.errors import store_errors
from models.storage.store import CHUNK_BYTES, Store, Writer

FORMAT_VERSION: Final = 1
MANIFEST: Final = "manifest.json"
_DAMAGE: Final = (zipfile.BadZipFile, zlib.error, EOFError, KeyError, TypeError, ValueError, NotImplementedError)


class ResultArchive:
    """An open archive. Reading raises `ResultLost` if it is damaged, and `StoreUnavailable` if the store is down.

    Attributes:
        parts: the names of the response's top-level fields that were not null, such as ``markdown``, ``items`` or
            ``images_content_metadata``, including unknown ones. The provider's `job` is not stored.
        artifacts: every linked file by name, in the provider's order, including those that failed to download.
    """

    def __init__(self, file: IO[bytes], job_id: UUID) -> None:
        self._job_id = job_id
        with self._reading():
            self._zip = zipfile.ZipFile(file)
            manifest = json.loads(self._zip.read(MANIFEST))
            self._parts: Mapping[str, str] = manifest["parts"]
            self._files: Mapping[str, str] = manifest["files"]
            self._interrupted: Mapping[str, Mapping[str, Any]] = manifest.get("interrupted", {})
            artifacts = [_decode_artifact(entry) for entry in manifest["artifacts"]]
        self.parts: Sequence[str] = list(self._parts)
        self.artifacts: Mapping[str, Artifact] = {artifact.name: artifact for artifact in artifacts}

    def read_part(self, name: str) -> bytes | None:
        """A part as the JSON text that the provider sent; None if it sent none. Links in it are null."""
        if name not in self._parts:
            return None
        with self._reading():
            return self._zip.read(self._parts[name])

    def load_part(self, name: str) -> Any:
        """A part, decoded; None if the provider sent none."""
        encoded = self.read_part(name)
        return None if encoded is None else json.loads(encoded)

    def load_part_with_links(self, name: str, link: Callable[[Artifact], str | None]) -> Any:
        """A decoded part that describes files, with `link(artifact)` in place of each of the provider's links."""
        root = {name: self.load_part(name)}
        for artifact in self.artifacts.values():
            if artifact.pointer[0] == name:
                entry: Any = root
                for step in artifact.pointer:
                    entry = entry[step]
                entry[LINK_FIELD] = link(artifact)
        return root[name]

    def iter_artifact(self, name: str) -> Iterator[bytes]:
        """An artifact's bytes in chunks. Damage is detected by checksum, at the latest with the last chunk.

        Raises:
            NotFound: the result has no such artifact.
            ResultLost: it could not be downloaded, or is damaged; the provider may still have it.
        """
        if name not in self.artifacts:
            raise NotFound(f"The result of job {self._job_id} has no artifact named {name[:200]!r}.")
        if not self.artifacts[name].is_stored:
            cause = str(self.artifacts[name].error).rstrip(".")
            raise ResultLost(
                f"Artifact {name!r} could not be downloaded from the provider ({cause}). "
                "Parsegate is trying again; repeat the request in a minute.",
                job_id=self._job_id,
            )
        return self._artifact_chunks(name)

    def _artifact_chunks(self, name: str) -> Iterator[bytes]:
        return self._chunks(self._files[name])

    def resume_point(self, name: str) -> ResumePoint | None:
        """Where the download of a missing artifact can continue, if the archive has its beginning."""
        entry = self._interrupted.get(name)
        return None if entry is None else ResumePoint(entry["offset"], entry["version"])

    def iter_interrupted(self, name: str) -> Iterator[bytes]:
        """The bytes before an artifact's `resume_point`."""
        return self._chunks(self._interrupted[name]["member"])

    def verify(self) -> None:
        """Read every part and stored artifact, so that damage is found."""
        interrupted = (entry["member"] for entry in self._interrupted.values())
        for member in (*self._parts.values(), *self._files.values(), *interrupted):
            for _ in self._chunks(member):
                pass

    def _chunks(self, member: str) -> Iterator[bytes]:
        with self._reading(), self._zip.open(member) as opened:
            while chunk := opened.read(CHUNK_BYTES):
                yield chunk

    @contextmanager
    def _reading(self) -> Iterator[None]:
        with store_errors("read", is_local=False):
            try:
                yield
            except _DAMAGE:
                raise _lost(self._job_id) from None


@contextmanager
def open_archive_at(store: Store, path: str, job_id: UUID) -> Iterator[ResultArchive]:
    """The archive at a path, which may be a staged one. Raises `ResultLost` and `StoreUnavailable`."""
    with ExitStack() as stack:
        try:
            file = stack.enter_context(store.open_lazily(path))
        except FileArchived as error:
            raise ResultLost(str(error), job_id=job_id, reason=error.reason) from None
        except NotFound:
            raise _lost(job_id) from None
        yield ResultArchive(file, job_id)


def _decode_artifact(entry: Mapping[str, Any]) -> Artifact:
    origin = tuple(entry["origin"]) if "origin" in entry else None
    return Artifact(**{**entry, "pointer": tuple(entry["pointer"]), "origin": origin})


def _encode_artifact(artifact: Artifact) -> dict[str, Any]:
    entry = {key.name: getattr(artifact, key.name) for key in fields(Artifact)}
    if artifact.origin is None:
        del entry["origin"]
    if artifact.pages is None:
        del entry["pages"]
    return entry


def _lost(job_id: UUID) -> ResultLost:
    return ResultLost(
        f"The stored result of job {job_id} is missing or damaged. "
        "Parsegate is fetching it from the provider again; repeat the request in a minute.",
        job_id=job_id,
    )


class ArchiveWriter:
    """Writes an archive in constant memory. Every method raises `StoreUnavailable` if the store can't be written."""

    def __init__(self, archive: zipfile.ZipFile) -> None:
        self._zip = archive
        self._parts: dict[str, str] = {}
        self._files: dict[str, str] = {}
        self._interrupted: dict[str, dict[str, Any]] = {}
        self._members = 0
        self.artifacts: list[Artifact] = []

    def add_part(self, name: str, encoded: bytes | memoryview) -> None:
        """Add a part of the provider's response, as JSON text."""
        view = memoryview(encoded)
        self._parts[name] = self._add(
            "parts", (view[start : start + CHUNK_BYTES] for start in range(0, len(view), CHUNK_BYTES))
        )

    def add_artifact(self, artifact: Artifact, chunks: Iterable[bytes]) -> None:
        """Add a file. If `chunks` raises, the manifest does not list what was written, and it can be added again."""
        digest, size = sha256(), 0
        is_text = artifact.content_type.startswith("text/") or artifact.content_type.endswith("json")

        def measured() -> Iterator[bytes]:
            nonlocal size
            for chunk in chunks:
                digest.update(chunk)
                size += len(chunk)
                yield chunk

        self._files[artifact.name] = self._add("files", measured(), compress=is_text)
        self.artifacts.append(replace(artifact, size=size, sha256=digest.hexdigest(), error=None, origin=None))

    def add_missing(self, artifact: Artifact, error: str) -> None:
        """Record a file that could not be downloaded."""
        self.artifacts.append(replace(artifact, error=error))

    def add_interrupted(self, name: str, chunks: Iterable[bytes], resume_at: ResumePoint) -> None:
        """Keep the beginning of a file whose download broke off at `resume_at`."""
        self._interrupted[name] = {"member": self._add("files", chunks, compress=False), **asdict(resume_at)}

    def copy_interrupted(self, source: ResultArchive, name: str) -> None:
        """Copy the beginning of a missing file, unless `source` has none or this archive has a newer one."""
        resume_at = source.resume_point(name)
        if resume_at is not None and name not in self._interrupted:
            self.add_interrupted(name, source.iter_interrupted(name), resume_at)

    def write_manifest(self) -> None:
        """Add the manifest, after everything else."""
        artifacts = [_encode_artifact(artifact) for artifact in self.artifacts]
        manifest = {"version": FORMAT_VERSION, "parts": self._parts, "files": self._files, "artifacts": artifacts}
        if self._interrupted:
            manifest["interrupted"] = self._interrupted
        # Unlike `writestr`, this adds no timestamp: a repeated write has the same bytes, which `placement` relies on.
        with self._zip.open(MANIFEST, "w") as opened:
            opened.write(json.dumps(manifest).encode())

    def _add(self, folder: str, chunks: Iterable[bytes | memoryview], *, compress: bool = True) -> str:
        self._members += 1
        member = f"{folder}/{self._members}"
        # A name gets the archive's compression, a `ZipInfo` none: images and Office files are compressed already.
        with self._zip.open(member if compress else zipfile.ZipInfo(member), "w", force_zip64=True) as opened:
            for chunk in chunks:
                opened.write(chunk)
        return member


class _Sink:
    """A store's writer as the unseekable file that `zipfile` writes to. Its many small writes are batched."""

    def __init__(self, writer: Writer) -> None:
        self.writer: Writer | None = writer
        self._buffer = bytearray()

    def write(self, chunk: bytes) -> int:
        self._buffer += chunk
        if len(self._buffer) >= CHUNK_BYTES:
            self.flush()
        return len(chunk)

    def flush(self) -> None:
        batch, self._buffer = bytes(self._buffer), bytearray()
        if self.writer is not None:
            self.writer.write(batch)


@contextmanager
def write_archive(writer: Writer) -> Iterator[ArchiveWriter]:
    """Write an archive to a file of the store, which the caller commits afterwards."""
    sink = _Sink(writer)
    archive = zipfile.ZipFile(cast(IO[bytes], sink), "w", zipfile.ZIP_DEFLATED, compresslevel=1)
    try:
        archive_writer = ArchiveWriter(archive)
        yield archive_writer
        archive_writer.write_manifest()
        archive.close()
        sink.flush()
    finally:
        # After an error, closing must not write again: the store may be what failed.
        sink.writer = None
        with suppress(ValueError):
            archive.close()
