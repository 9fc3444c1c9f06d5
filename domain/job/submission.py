"""A submission: a request to parse one document, received as a message or over HTTP."""

import json
import posixpath
import re
from hashlib import sha256
from typing import Annotated, Any, Final, NamedTuple, Self
from urllib.parse import unquote
from uuid import UUID

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, PrivateAttr, StringConstraints, field_validator

from domain.config.values import MAX_CALLBACK_BYTES
from domain.displayable import is_displayable
from domain.ids import DEFAULT_TENANT as DEFAULT_TENANT
from domain.ids import NO_USER as NO_USER
from domain.ids import CallerId, external_id, internal_id, private_id
from domain.job.local_choice import LocalFlags
from domain.job.local_only import with_intended_local_only_tag
from domain.job.metadata import Metadata
from domain.job.options import options_schema
from domain.money.pricing import DEFAULT_TIER, TIERS
from domain.settings import Mode, Routing, Settings
from domain.spelling import spelled_as
from domain.wire.charsets import known_encoding

MAX_NAME: Final = 255

ShortText = Annotated[str, StringConstraints(min_length=1, max_length=MAX_NAME)]
UrlText = Annotated[str, StringConstraints(min_length=1, max_length=4096)]


def _check_callback_url(url: str) -> str:
    if len(url.encode()) > MAX_CALLBACK_BYTES:
        raise ValueError(f"must be at most {MAX_CALLBACK_BYTES} bytes")
    if not url.lower().startswith(("http://", "https://")):
        raise ValueError("must start with http:// or https://")
    return url


MAX_OPTIONS_BYTES: Final = 64 * 1024
"""Measured as JSON. A batch repeats the options up to a thousand times."""


def _check_options_size(options: dict[str, Any]) -> dict[str, Any]:
    try:
        size = len(json.dumps(options))
    except (TypeError, RecursionError, OverflowError) as error:
        raise ValueError(f"cannot be serialized as JSON: {type(error).__name__}") from None
    if size > MAX_OPTIONS_BYTES:
        raise ValueError(f"must be at most {MAX_OPTIONS_BYTES:,} bytes as JSON")
    return options


CallbackText = Annotated[
    UrlText, AfterValidator(_check_callback_url), Field(json_schema_extra={"maxLength": MAX_CALLBACK_BYTES})
]

_NOT_IN_FINGERPRINT: Final = {
    *("document_id", "correlation_id"),
    *("keep_local", "inherits_choice", "only_if_local", "upload_local"),
    *("documents_only", "default_routing", "encoding"),
}
"""A repeat may differ in these. The commands add some by themselves, which must not make a repeat a conflict."""
_EXTENSION = re.compile(r"[a-z0-9]{1,10}")


class Submission(BaseModel):
    """A request to parse one document.

    Args:
        document_id: your id for the document, of 1 to 128 characters. Repeating a request with the same id is safe and
            is not billed again. A document without a result accepts a corrected request.
        user_id: your id for the document's owner, of 1 to 128 characters. Budgets and usage can be per user.
        source: the document's URL (``file://``, ``https://``, ``s3://``, or a URL in Parsegate's store). Not set
            for an upload.
        filename: the name to display and to detect the file type from. Defaults to the last segment of the source.
        tier: the LlamaParse tier.
        options: LlamaParse parse options, such as `page_ranges`. Options without a published price are rejected.
        tenant: the tenant that budgets, usage and access apply to.
        priority: from -100 to 100. Jobs with a higher priority start first.
        mode: overrides the active mode for this job. Any token or message may ask for `mock`, which is local mode.
            The others require an admin token.
        tags: labels for the usage report. With `local-only`, the document is parsed locally and never uploaded.
        metadata: up to 50 string pairs of your own, returned on the job and its events. In a form, JSON text.
        correlation_id: an id that is included in the job's log lines and events.
        split: parse the document in page ranges as the budget allows, if it does not fit at once.
        routing: `auto` parses easy pages and files locally, for free. Defaults to `PARSEGATE_ROUTING`.
        default_routing: replaces the server's `PARSEGATE_ROUTING`. Unlike `routing`, it does not make a repeated
            request a different one. The commands send `auto` if that is their own setting.
        encoding: the charset of a text file that is not Unicode and states none, such as `windows-1252`. The local
            parser uses it instead of a guess. It does not change what LlamaParse reads.
        callback_url: the URL that receives this document's events.
        keep_local: choose local mode. Unlike `mode`, it does not make a repeated request a different one.
        inherits_choice: with `keep_local`, the request only follows an earlier choice or a switch to local mode. So
            it does not stop the review that buys documents after that switch. The commands set it.
        only_if_local: refuse the submission unless the server is in local mode, and keep the job local if it is.
        upload_local: if this repeats a document that was parsed in local mode, retry it with LlamaParse.
        documents_only: in any mode, do not upload a private key, text that holds one, JSON, a sheet that the provider
            would cut, or plain text or an unknown type under a name that is not a document's. The commands set it.
    """

    model_config = ConfigDict(extra="forbid", frozen=True, str_strip_whitespace=False, defer_build=True)

    document_id: CallerId
    user_id: CallerId = NO_USER
    source: UrlText | None = None
    filename: ShortText | None = None
    tier: Annotated[ShortText, spelled_as(TIERS)] = Field(default=DEFAULT_TIER, json_schema_extra={"enum": list(TIERS)})
    options: Annotated[dict[str, Any], AfterValidator(_check_options_size)] = Field(
        default_factory=dict, json_schema_extra=lambda schema: schema.update(options_schema())
    )
    tenant: ShortText = DEFAULT_TENANT
    # Stop at the first invalid tag: a message can hold half a million, and each would get its own error.
    tags: tuple[ShortText, ...] = Field(default=(), max_length=20, fail_fast=True)
    priority: int = Field(default=0, ge=-100, le=100, strict=True)
    mode: Annotated[Mode | None, spelled_as(Mode)] = None
    correlation_id: UUID | None = None
    callback_url: CallbackText | None = None
    metadata: Metadata = Field(default_factory=dict)
    split: bool = Field(default=False, strict=True)
    routing: Annotated[Routing | None, spelled_as(Routing)] = None
    default_routing: Annotated[Routing | None, spelled_as(Routing)] = None
    encoding: Annotated[ShortText, AfterValidator(known_encoding)] | None = None
    keep_local: bool = Field(default=False, strict=True)
    inherits_choice: bool = Field(default=False, strict=True)
    only_if_local: bool = Field(default=False, strict=True)
    upload_local: bool = Field(default=False, strict=True)
    documents_only: bool = Field(default=False, strict=True)
    _receiver_settings: Settings | None = PrivateAttr(default=None)
    _is_private: bool = PrivateAttr(default=False)
    _has_private_id: bool = PrivateAttr(default=False)
    _earlier_tags: tuple[str, ...] = PrivateAttr(default=())

    @field_validator("tags")
    @classmethod
    def _add_intended_tag(cls, tags: tuple[str, ...]) -> tuple[str, ...]:
        return with_intended_local_only_tag(tags)

    def received_with(self, settings: Settings) -> Self:
        """A copy that falls back on a process's settings. Its fingerprint is the same, so a repeat survives them."""
        copy = self.model_copy()
        copy._receiver_settings = settings
        return copy

    def with_earlier_tags(self, tags: tuple[str, ...]) -> Submission:
        """A copy that also repeats the request from which an earlier release read these tags."""
        copy = self.model_copy()
        copy._earlier_tags = with_intended_local_only_tag(tags)
        return copy

    def as_private(self, *, has_private_id: bool) -> Submission:
        """A copy for a private token. With `has_private_id`, `document_id` names a document only within its user."""
        copy = self.model_copy()
        copy._is_private = True
        copy._has_private_id = has_private_id
        return copy

    @property
    def is_private(self) -> bool:
        """Whether a private token submits it."""
        return self._is_private

    @property
    def private_user(self) -> UUID | None:
        """The user to whose pages reuse is limited; None unless the submission is private."""
        return self.user_uuid if self._is_private else None

    @property
    def receiver_settings(self) -> Settings | None:
        """The settings of the gateway or worker that received it."""
        return self._receiver_settings

    @property
    def local_flags(self) -> LocalFlags:
        """What it says about local mode, besides `mode`."""
        return LocalFlags(
            keep_local=self.keep_local,
            inherits_choice=self.inherits_choice,
            only_if_local=self.only_if_local,
            upload_local=self.upload_local,
        )

    @property
    def effective_routing(self) -> Routing:
        """The request's own routing, or else its default, or else the receiver's."""
        settings = self._receiver_settings
        return self.routing or self.default_routing or (Routing.PROVIDER if settings is None else settings.routing)

    @property
    def document_uuid(self) -> UUID:
        """The document's id in tables and store paths."""
        if self._has_private_id:
            return private_id(self.tenant, self.user_uuid, self.document_id)
        return internal_id(self.tenant, self.document_id)

    @property
    def external_document_id(self) -> str | None:
        """The id as given, if `document_uuid` is derived from it."""
        return str(self.document_id) if self._has_private_id else external_id(self.document_id)

    @property
    def user_uuid(self) -> UUID:
        """The user's id in tables and store paths."""
        return internal_id(self.tenant, self.user_id)

    def fingerprint(self, content_sha256: str | None = None) -> str:
        """The SHA-256 of the request in hex, which tells a repeated submission from a conflicting one.

        Args:
            content_sha256: the file's hash, for an upload, which has no `source`.
        """
        # Fields added in later releases are omitted when unset, so that stored fingerprints stay valid.
        unset = {name for name in ("mode", "metadata", "split") if not getattr(self, name)}
        unset |= set() if self.routing is Routing.AUTO else {"routing"}
        fields = self.model_dump(mode="json", include=set(Submission.model_fields) - _NOT_IN_FINGERPRINT - unset)
        fields["content_sha256"] = content_sha256
        return sha256(json.dumps(fields, sort_keys=True, separators=(",", ":")).encode()).hexdigest()

    def repeats(self, fingerprint: str, content_sha256: str | None = None) -> bool:
        """Whether this is the same request as the one with a stored fingerprint."""
        if fingerprint == self.fingerprint(content_sha256):
            return True
        earlier = self.model_copy(update={"tags": self._earlier_tags or self.tags})
        if fingerprint == earlier.fingerprint(content_sha256):
            return True
        # Releases up to 0.13 kept the escape with which a form sends a quote in a name.
        escaped_name = self.filename and self.filename.replace('"', "%22")
        if fingerprint == earlier.model_copy(update={"filename": escaped_name}).fingerprint(content_sha256):
            return True
        # Release 0.1 removed special spaces and joiners from an upload's name before it took the fingerprint.
        name = self.filename and safe_filename("".join(filter(str.isprintable, self.filename)))
        return fingerprint == earlier.model_copy(update={"filename": name}).fingerprint(content_sha256)

    @property
    def display_name(self) -> str:
        """The filename, or the source's last part, percent-decoded."""
        if self.filename is not None:
            return safe_filename(self.filename)
        if self.source is not None and self.source.lower().startswith("s3://"):
            return safe_filename(self.source)  # A key is not encoded, and may contain "?" or "#".
        path = (self.source or "").split("?", 1)[0].split("#", 1)[0]
        return safe_filename(unquote(posixpath.basename(path.rstrip("/"))))


def safe_filename(name: str) -> str:
    """A name without folders and control characters, at most 255 characters; ``document`` if nothing is left."""
    base = posixpath.basename(name.replace("\\", "/"))
    kept = "".join(character for character in base if is_displayable(character)).lstrip(" ").rstrip()
    return kept[-MAX_NAME:] if kept not in {"", ".", ".."} else "document"


def describe_size_limit(max_bytes: int) -> str:
    """The file size limit, worded for an error message."""
    size = f"{max_bytes // 1_000_000:,} MB" if max_bytes % 1_000_000 == 0 else f"{max_bytes:,} bytes"
    return f"the limit of {size} (PARSEGATE_MAX_FILE_MB)"


def extension(filename: str) -> str:
    """The extension in lower case without its dot, or ``bin``."""
    suffix = posixpath.splitext(filename)[1][1:].lower()
    return suffix if _EXTENSION.fullmatch(suffix) else "bin"


def raw_path(user_id: UUID, document_id: UUID, filename: str) -> str:
    """The store path of a document, as in the 003 pipeline."""
    return f"files/user/{user_id}/raw/{document_id}.{extension(filename)}"


def parsed_path(user_id: UUID, document_id: UUID) -> str:
    """The store path of a document's Markdown, as in the 003 pipeline."""
    return f"files/user/{user_id}/parsed/{document_id}.md"


def pages_path(user_id: UUID, document_id: UUID) -> str:
    """The store path of a document's pages, as JSON."""
    return f"files/user/{user_id}/parsed/{document_id}.json"


def archive_path(user_id: UUID, document_id: UUID) -> str:
    """The store path of the archive with the provider's full result."""
    return f"files/user/{user_id}/parsed/{document_id}.zip"


def partial_folder(user_id: UUID, document_id: UUID) -> str:
    """The store folder for the pages of a document's jobs that have not completed."""
    return f"files/user/{user_id}/parts/{document_id}"


def partial_path(user_id: UUID, document_id: UUID, writer_id: UUID) -> str:
    """The store path of a partial result's Markdown. Each attempt writes its own, so none replaces what it reads."""
    return f"{partial_folder(user_id, document_id)}/{writer_id}.md"


def pending_path(user_id: UUID, document_id: UUID, fingerprint: str) -> str:
    """The store path of a corrected upload, until it replaces the document's file."""
    return f"{partial_folder(user_id, document_id)}/{fingerprint}.upload"


class ResultPaths(NamedTuple):
    """The store paths of a result's files."""

    markdown: str
    pages: str
    archive: str


def result_paths(markdown_path: str) -> ResultPaths:
    """The files of the complete or partial result whose Markdown is at this path."""
    stem = markdown_path.removesuffix(".md")
    return ResultPaths(markdown_path, f"{stem}.json", f"{stem}.zip")
