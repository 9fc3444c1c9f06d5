"""What an output folder's record knows about its URLs: the bytes of each result, and what the host has now."""

import json
from collections.abc import Callable
from dataclasses import asdict, dataclass
from enum import Enum, auto
from typing import Any, Final

SCHEMA: Final = "CREATE TABLE IF NOT EXISTS urls (source TEXT PRIMARY KEY, facts TEXT);"


@dataclass(frozen=True, slots=True)
class HostFile:
    """What a host answered to the command.

    Args:
        kind: what the first bytes show, such as ``pdf``, ``html`` or ``text``.
        media_type: from ``Content-Type``.
        name: from ``Content-Disposition``, or else from the address at the end of the redirects.
        address: a hash of that address without its query. The validators hold only there.
        etag: only a strong one.
        last_modified: only one that was old enough to stand for these bytes.
    """

    sha256: str
    kind: str
    media_type: str
    name: str
    address: str
    etag: str | None
    last_modified: str | None
    is_no_store: bool


class UrlState(Enum):
    """What the command knows of the file at a URL."""

    UNSEEN = auto()
    """Only the server has seen it."""
    SEEN = auto()
    """The command has seen it too, and no change is under way."""
    REPLACING = auto()
    """It has changed, and the earlier result stays until the new one is written."""
    DECLINED = auto()
    """It may differ from the result, but is not parsed until it changes again."""


@dataclass(frozen=True, slots=True)
class RecordedUrl:
    """One URL. Only `parsegate.cli.parse.urls.transitions` changes it.

    A revision numbers a change that a run followed. It is part of a fingerprint, so each has its own jobs.

    Args:
        document_id, sha256, revision: of the last result. `sha256` is of the bytes that the server fetched.
        host_file: the last answer that had those bytes, or that a run followed.
        host_revision: the last that was given out. It is that of `host_file`, if a run followed this.
        replaced: the earlier `Entry` as JSON, while it is `REPLACING`.
        why_declined: why `host_file` is `DECLINED`.
        unconfirmed: while it is `UNSEEN`, the last stored file that the URL redirected to.
    """

    source: str
    document_id: str | None = None
    sha256: str | None = None
    revision: int = 0
    host_file: HostFile | None = None
    host_revision: int = 0
    replaced: str | None = None
    why_declined: str | None = None
    unconfirmed: HostFile | None = None

    @property
    def state(self) -> UrlState:
        if self.replaced is not None:
            return UrlState.REPLACING
        if self.why_declined is not None:
            return UrlState.DECLINED
        return UrlState.UNSEEN if self.host_file is None else UrlState.SEEN

    @property
    def wanted_revision(self) -> int:
        """The revision for which the output folder has, or wants, a result."""
        return self.host_revision if self.state is UrlState.REPLACING else self.revision

    @property
    def host_sha256(self) -> str | None:
        return None if self.host_file is None else self.host_file.sha256


class RecordedUrls:
    """A part of the output folder's record.

    Args:
        run: executes a statement with its values, and returns the rows.
    """

    def __init__(self, run: Callable[..., list[Any]]) -> None:
        self._run = run

    def get(self, source: str) -> RecordedUrl:
        """Return what is known about the URL with this `Input.source`, which may be nothing."""
        rows = self._run("SELECT facts FROM urls WHERE source = ?", source)
        if not rows:
            return RecordedUrl(source)
        facts = json.loads(rows[0][0])
        for name in ("host_file", "unconfirmed"):
            if facts.get(name) is not None:
                facts[name] = HostFile(**facts[name])
        return RecordedUrl(**facts)

    def save(self, url: RecordedUrl) -> None:
        self._run("INSERT OR REPLACE INTO urls VALUES (?, ?)", url.source, json.dumps(asdict(url)))
