"""``POST /v1/local-only`` and its search: the tag `local-only` for files that the caller names by their hash."""

from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Final
from uuid import uuid4

import falcon.asgi
from pydantic import AfterValidator, BaseModel, Field, StringConstraints, WithJsonSchema

from domain.ids import ID_SCHEMA, CallerId, internal_id, parse_caller_id, private_id
from domain.job.submission import ShortText, Submission, UrlText
from domain.reach import Reach
from gateway.dependencies import Dependencies
from gateway.http.auth import bearer_of
from gateway.http.bodies import read_json, validate_object
from gateway.http.responses import DocumentId, JobId, Omittable, ResponseModel, Time
from gateway.http.threads import run_in
from gateway.openapi.description import JSON, json_response
from gateway.resource import Resource, operation, requires
from gateway.v1.documents.submission import SubmissionValidator
from models.admin.tokens import Bearer, TokenScope
from models.jobs.choice_histories import read_histories
from models.jobs.local_only import (
    find_by_content,
    find_by_id,
    find_by_source,
    find_routed_contents,
    is_protected,
    uploaded_documents,
)
from models.jobs.records import request_local_only
from models.tables import Document, Job

MAX_VALUES: Final = 1000
MAX_JSON_BYTES: Final = 2 * 1024 * 1024
"""Enough for the longest ids, even if JSON escapes each of their characters."""
USAGE: Final = 'Send JSON such as {"sha256": ["HEX"]}.'

Sha256 = Annotated[str, StringConstraints(pattern="^[0-9a-fA-F]{64}$", to_lower=True)]
ShownId = Annotated[str, AfterValidator(parse_caller_id), WithJsonSchema(ID_SCHEMA)]
"""A document's id as responses show it, which is always text."""


class LocalOnlySearchRequest(BaseModel, extra="forbid"):
    """The files to look for, by the SHA-256 of their bytes or by their URL."""

    sha256: list[Sha256] = Field([], max_length=MAX_VALUES, fail_fast=True)
    source_urls: list[UrlText] = Field([], max_length=MAX_VALUES, fail_fast=True)
    chosen: list[Sha256] = Field(
        [],
        max_length=MAX_VALUES,
        fail_fast=True,
        description="`kept_local` has those of these that a choice made now would keep local. Nothing is recorded.",
    )


class LocalOnlyRequest(BaseModel, extra="forbid"):
    """The documents to tag. `user_id` and `tenant` have the same rules as in a submission."""

    sha256: list[Sha256] = Field(
        [],
        max_length=MAX_VALUES,
        fail_fast=True,
        description="Tag all of the tenant's documents with these bytes that the token may change.",
    )
    document_ids: list[ShownId] = Field(
        [], max_length=MAX_VALUES, fail_fast=True, description="Also tag these, if the token may change them."
    )
    user_id: CallerId | None = Field(None, description="Limits `sha256` to this user's documents.")
    tenant: ShortText | None = Field(None, description="Defaults to the token's tenant.")


class FoundDocument(ResponseModel):
    """A document with the tag `local-only`, its newest job, and the URL by which it was found.

    Of another user's document, a user's token gets only the hash or the URL that it asked for.
    """

    sha256: str | None = Field(description="Null if the URL has not been fetched, or is that of another user.")
    document_id: Omittable[DocumentId] = None
    job_id: Omittable[JobId] = None
    source_url: Omittable[str] = Field(default=None, description="Present if it is one of the `source_urls`.")


class TaggedDocument(ResponseModel):
    """A document with the tag `local-only`, its newest job, and whether the tag came too late."""

    sha256: str | None = Field(description="Null if the document's URL has not been fetched.")
    document_id: DocumentId
    job_id: JobId
    was_uploaded: bool = Field(description="An upload to the provider had begun, or pages came from the provider.")


class LocalOnlySearchResponse(ResponseModel):
    """The documents that were found."""

    documents: list[FoundDocument]
    kept_local: list[str] = Field(
        description="The given hashes and URLs for which local mode was chosen, or whose deleted document had the tag. "
        "Those that the provider has already parsed are left out, and so are those whose choice was ended."
    )
    chosen_at: dict[str, Time] = Field(description="When local mode was last chosen, for each choice that lasts.")
    ended_at: dict[str, Time] = Field(description="When a choice was last ended, unless a later one lasts.")
    routed: list[str] = Field(
        description="Those of `chosen` of which routing has parsed every page locally, in a job for the provider."
    )
    answered_at: Time = Field(description="The server's time. It serves as `chosen_before` when you end a choice.")


class LocalOnlyResponse(ResponseModel):
    """The documents that were found. All of them have the tag now."""

    documents: list[TaggedDocument]


class LocalOnlySearch(Resource):
    """``POST /v1/local-only/search``."""

    @requires(TokenScope.READ)
    @operation(
        "searchLocalOnly",
        {200: json_response(LocalOnlySearchResponse)},
        errors=(415, 422),
        body={JSON: LocalOnlySearchRequest},
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Find the `local-only` documents and the choices of local mode for given bytes or URLs.

        It covers all users of the tenant, unless the token is private. The tag that `PUT /process` gives every text
        file does not count.
        """
        request = validate_object(LocalOnlySearchRequest, await read_json(req, MAX_JSON_BYTES, USAGE))
        resp.media = await run_in(self._pool, _search, request, bearer_of(req), self._clock())


class LocalOnly(Resource):
    """``POST /v1/local-only``."""

    def __init__(self, dependencies: Dependencies) -> None:
        super().__init__(dependencies)
        self._validator = SubmissionValidator(dependencies.settings)

    @requires(TokenScope.SUBMIT)
    @operation(
        "tagLocalOnly", {200: json_response(LocalOnlyResponse)}, errors=(415, 422), body={JSON: LocalOnlyRequest}
    )
    async def on_post(self, req: falcon.asgi.Request, resp: falcon.asgi.Response) -> None:
        """Give existing documents the tag `local-only`.

        No job of theirs is uploaded afterwards. The tag cannot be removed, and repeating the request is safe.
        A new submission of the same bytes is protected only by a tag of its own.
        """
        request = validate_object(LocalOnlyRequest, await read_json(req, MAX_JSON_BYTES, USAGE))
        fields = {"document_id": uuid4(), "user_id": request.user_id, "tenant": request.tenant}
        owner = self._validator.validate(req, fields)
        resp.media = await run_in(self._pool, self._tag, request, owner, bearer_of(req))

    def _tag(self, request: LocalOnlyRequest, owner: Submission, bearer: Bearer) -> LocalOnlyResponse:
        jobs = []
        for job in _find(request, owner, bearer):
            latest = job if is_protected(job) else request_local_only(job.document_id, bearer.name, self._clock())
            if latest is not None:
                jobs.append(latest)
        uploaded = uploaded_documents([job.document_id for job in jobs])
        documents = [
            TaggedDocument(
                sha256=job.document.content_sha256,
                document_id=job.document.given_id,
                job_id=job.job_id,
                was_uploaded=job.document_id in uploaded,
            )
            for job in jobs
        ]
        return LocalOnlyResponse(documents=documents)


def _search(request: LocalOnlySearchRequest, bearer: Bearer, now: datetime) -> LocalOnlySearchResponse:
    reach = bearer.reach
    searched = reach.with_colleagues()
    found = [*find_by_content(request.sha256, searched), *find_by_source(request.source_urls, searched)]
    documents = []
    of_colleagues = []
    for job in filter(is_protected, {job.document_id: job for job in found}.values()):
        if reach.covers(job.tenant, job.document.user_id):
            documents.append(_describe_document(job, request))
        else:
            of_colleagues.append(job.document)
    documents += _matched_values(of_colleagues, request)
    histories = read_histories([*request.sha256, *request.chosen], request.source_urls, searched)
    own_reach = bearer.tenant_reach.with_colleagues()
    chosen_at = histories.lasting_choices()
    kept = chosen_at.keys() & {*request.sha256, *request.source_urls}
    kept |= set(request.chosen) - histories.whole_results(own_reach.tenant)
    return LocalOnlySearchResponse(
        documents=documents,
        kept_local=sorted(kept),
        chosen_at=chosen_at,
        ended_at=histories.ends(own_reach.tenant),
        routed=sorted(find_routed_contents(request.chosen, own_reach)),
        answered_at=now,
    )


def _describe_document(job: Job, request: LocalOnlySearchRequest) -> FoundDocument:
    document = job.document
    found = FoundDocument(sha256=document.content_sha256, document_id=document.given_id, job_id=job.job_id)
    if document.source in request.source_urls:  # A URL may hold a secret, so no other is shown.
        found.source_url = document.source
    return found


def _matched_values(documents: Sequence[Document], request: LocalOnlySearchRequest) -> list[FoundDocument]:
    """An entry for each hash and URL of the request that these documents have. It does not say how many have it."""
    hashes = set(request.sha256) & {document.content_sha256 for document in documents}
    urls = set(request.source_urls) & {document.source for document in documents}
    by_hash = [FoundDocument(sha256=sha256) for sha256 in sorted(hashes)]
    by_url = [FoundDocument(sha256=None, source_url=url) for url in sorted(urls)]
    return by_hash + by_url


def _find(request: LocalOnlyRequest, owner: Submission, bearer: Bearer) -> list[Job]:
    """The newest job of each document that the request names and the token may change."""
    document_ids = [internal_id(owner.tenant, given) for given in request.document_ids]
    document_ids += [private_id(owner.tenant, owner.user_uuid, given) for given in request.document_ids]
    listed = find_by_id(document_ids, Reach(bearer.reach.tenant, bearer.user_id))
    user_id = bearer.user_id if request.user_id is None else owner.user_uuid
    with_content = find_by_content(request.sha256, Reach(owner.tenant, user_id))
    return list({job.document_id: job for job in [*with_content, *listed]}.values())
