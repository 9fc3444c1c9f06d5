"""An in-memory model of the provider, with faults, in simulated time.

It counts created jobs and charges independently of the code under test.
"""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from email.utils import format_datetime
from hashlib import sha256
from random import Random
from typing import Any, Final
from urllib.parse import parse_qs
from uuid import UUID, uuid4

import httpx

from domain.clock import format_utc
from tests.simulation.documents import length_of, page_text, selected_pages
from tests.simulation.fibers import Fibers
from tests.simulation.profile import Profile
from tests.simulation.provider_cache import ProviderCache, request_key

BASE_URL: Final = "https://provider.example"
PROJECT: Final = "project-1"
PAGE_CREDITS: Final = {"fast": 1, "cost_effective": 3, "agentic": 10, "agentic_plus": 25}
CREATED_PAGE: Final = 5
"""The page size of the job list, small enough to force pagination."""


@dataclass
class ProviderJob:
    """A provider job. It ends at `ends_at` with `outcome`, and its usage is available from `told_at`."""

    job_id: str
    file_id: str
    tier: str
    user_metadata: dict[str, str]
    created_at: datetime
    ends_at: datetime
    outcome: str
    told_at: datetime
    listed_at: datetime
    text: str
    webhook: bool
    from_cache: bool = False
    cancelled_at: datetime | None = None
    is_deleted: bool = False
    pages: tuple[int, ...] = (1,)
    failed_pages: tuple[int, ...] = ()

    @property
    def parsegate_job(self) -> str:
        return self.user_metadata["parsegate_job"]

    @property
    def document_id(self) -> UUID:
        return UUID(self.user_metadata["parsegate_document"])

    def status(self, now: datetime) -> str:
        """The status that a `GET` returns."""
        if self.cancelled_at is not None:
            return "CANCELLED"
        return self.outcome if now >= self.ends_at else "RUNNING"

    @property
    def credits(self) -> int:
        """What it is billed, if it completes."""
        return 0 if self.from_cache else PAGE_CREDITS[self.tier] * len(self.pages)

    @property
    def read_pages(self) -> set[int]:
        """The pages that it delivers, if it completes."""
        return set(self.pages) - set(self.failed_pages)


@dataclass
class Provider(httpx.BaseTransport):
    """The provider's HTTP API.

    `on_made` is called with each new job and `on_upload` with each new file's id, so that violations are caught at
    once. `on_event` is called with a job and the arrival time of its webhook.
    """

    fibers: Fibers
    random: Random
    profile: Profile
    on_made: Callable[[ProviderJob], None]
    on_event: Callable[[ProviderJob, datetime], None]
    on_upload: Callable[[str], None]
    files: dict[str, str] = field(default_factory=dict)
    """The text of each file, by id."""
    hashes: dict[str, str] = field(default_factory=dict)
    """The SHA-256 of each file that arrived, also of those that were deleted since."""
    external: dict[str, str] = field(default_factory=dict)
    """The uploader's external id for each file."""
    jobs: dict[str, ProviderJob] = field(default_factory=dict)
    landing: list[tuple[datetime, dict[str, Any]]] = field(default_factory=list)
    """Requests that timed out for the client and take effect later."""
    neighbours: dict[str, ProviderJob] = field(default_factory=dict)
    """Jobs of another installation that uses the same account."""
    dropped: list[str] = field(default_factory=list)
    """The Parsegate job id of each create call that was left in doubt and created nothing."""
    bills: int = 0
    """How many responses with a cost reached the client."""
    calm: bool = False
    """No faults any more."""
    cache: ProviderCache = field(default_factory=ProviderCache)

    def __post_init__(self) -> None:
        for number in range(1, self.profile.neighbours_jobs + 1):
            began = self.fibers.now + timedelta(seconds=self.random.uniform(0, 400))
            ids = {f"parsegate_{what}": str(uuid4()) for what in ("job", "attempt", "document")}
            self.neighbours[f"pjb-n{number}"] = ProviderJob(
                job_id=f"pjb-n{number}",
                file_id=f"file-n{number}",
                tier="fast",
                user_metadata={"parsegate_instance": "neighbour", **ids},
                created_at=began,
                ends_at=began + timedelta(days=1),
                outcome="COMPLETED",
                told_at=began + timedelta(days=1),
                listed_at=began,
                text="A neighbour's document.",
                webhook=False,
            )

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        """One call: on its way, there, and on its way back."""
        began, limit_s = self.fibers.now, float(request.extensions["deadline_s"])
        body = request.read()
        self.fibers.pause(f"{request.method} {request.url.path} on its way", self._way_s())
        if (self.fibers.now - began).total_seconds() > limit_s:
            # A process that was frozen meanwhile: the transport sends nothing after the call's deadline.
            raise httpx.ConnectTimeout("the deadline for the whole call has passed")
        if self._happens(self.profile.unreachable):
            raise httpx.ConnectError("connection refused")
        reply = self._create(body) if self._is_create(request) else self._free(request, body)
        self.fibers.pause(f"{request.method} {request.url.path} on its way back", self._way_s())
        if (self.fibers.now - began).total_seconds() > limit_s:
            raise httpx.ReadTimeout("the deadline for the whole call has passed")
        self.bills += reply.extensions.get("tells_cost", False)
        return reply

    def advance(self) -> None:
        """Apply the delayed requests that are now due."""
        for at, payload in list(self.landing):
            if at <= self.fibers.now:
                self.landing.remove((at, payload))
                self._make(payload)

    def next_at(self) -> datetime | None:
        """When the next delayed request takes effect."""
        return min((at for at, _ in self.landing), default=None)

    def _is_create(self, request: httpx.Request) -> bool:
        return (request.method, request.url.path) == ("POST", "/api/v2/parse")

    def _happens(self, probability: float) -> bool:
        return not self.calm and self.random.random() < probability

    def _way_s(self) -> float:
        return self.random.expovariate(1 / self.profile.way_s)

    # The paid call

    def _create(self, body: bytes) -> httpx.Response:
        payload, profile = json.loads(body), self.profile
        if self._happens(profile.create_busy):
            return self._answer(429, {"detail": "Too many requests"})
        if self._happens(profile.create_unpaid):
            return self._answer(402, {"detail": "Insufficient credits"})
        if self._happens(profile.create_rejected):
            return self._answer(422, {"detail": "no such version"})
        if self._happens(profile.create_refused):
            self.dropped.append(payload["user_metadata"]["parsegate_job"])
            return self._answer(503, {"detail": "try again"})
        if self._happens(profile.create_lost_before):
            self.dropped.append(payload["user_metadata"]["parsegate_job"])
            self.fibers.pause("waiting for an answer that never comes", self.random.uniform(1, 60))
            raise httpx.ReadTimeout("no answer")
        if self._happens(profile.create_lands_late):
            self.landing.append((self.fibers.now + timedelta(seconds=self.random.uniform(0, profile.late_s)), payload))
            self.fibers.pause("a gateway gives up", self.random.uniform(0, 30))
            return self._answer(504, {"detail": "Gateway Timeout"})
        made = self._earlier(payload) or self._make(payload)
        if self._happens(profile.create_lost_after):
            self.fibers.pause("the answer is lost", self.random.uniform(0, 60))
            raise httpx.RemoteProtocolError("the server closed the connection")
        return self._answer(200, self._row(made))

    def _earlier(self, said: dict[str, Any]) -> ProviderJob | None:
        """The running or completed job for the same text and tier, if the cache answers with that."""
        if not self.profile.returns_earlier_jobs or said.get("disable_cache"):
            return None
        text = self.files[said["file_id"]]
        wanted = (text, said["tier"], selected_pages(text, said["page_ranges"]))
        same = (job for job in self.jobs.values() if (job.text, job.tier, job.pages) == wanted and not job.is_deleted)
        return next((job for job in same if job.status(self.fibers.now) in {"RUNNING", "COMPLETED"}), None)

    def _make(self, said: dict[str, Any]) -> ProviderJob:
        random, now, profile = self.random, self.fibers.now, self.profile
        text = self.files[said["file_id"]]
        pages = selected_pages(text, said["page_ranges"])
        outcome = "COMPLETED" if pages else "FAILED"
        if self._happens(profile.fails):
            outcome = "FAILED"
        ends_at = now + timedelta(seconds=random.uniform(0.5, profile.longest_parse_s))
        never_ends = self._happens(profile.never_ends)
        if never_ends:
            ends_at = now + timedelta(days=365)
        made = ProviderJob(
            job_id=f"pjb-{len(self.jobs) + 1}",
            file_id=said["file_id"],
            tier=said["tier"],
            user_metadata=said["user_metadata"],
            created_at=now,
            ends_at=ends_at,
            outcome=outcome,
            told_at=ends_at + timedelta(seconds=random.uniform(0, profile.usage_late_s)),
            listed_at=now + timedelta(seconds=random.uniform(0, profile.list_lag_s)),
            text=text,
            webhook="webhook_configurations" in said and not never_ends,
            from_cache=self._is_served_from_cache(text, said),
            pages=pages,
            failed_pages=tuple(page for page in pages if length_of(text) > 1 and self._page_fails()),
        )
        self.jobs[made.job_id] = made
        self.on_made(made)
        if made.webhook:
            self._send_events(made)
        return made

    def _is_served_from_cache(self, text: str, request: dict[str, Any]) -> bool:
        if not self.profile.has_timed_cache:
            return self._happens(self.profile.from_cache)
        key = request_key(text, request["tier"], request)
        return self.cache.serves(key, self.fibers.now, is_disabled=bool(request.get("disable_cache")))

    def _page_fails(self) -> bool:
        return (self.profile.is_calm or not self.calm) and self.random.random() < self.profile.page_fails

    def _send_events(self, made: ProviderJob) -> None:
        copies = 0 if self._happens(self.profile.event_lost) else 1 + self._happens(self.profile.event_doubled)
        for _ in range(copies):
            late_s = self.random.uniform(0, self.profile.event_late_s)
            self.on_event(made, made.ends_at + timedelta(seconds=late_s))

    # Everything else

    def _free(self, request: httpx.Request, body: bytes) -> httpx.Response:
        if self._happens(self.profile.read_fails):
            return self._answer(self.random.choice([500, 502, 429]), {"detail": "not now"})
        path = request.url.path
        if request.method == "POST" and path == "/api/v1/beta/files":
            return self._upload(body)
        if request.method == "GET" and path == "/api/v1/beta/files":
            return self._list_files(parse_qs(request.url.query.decode()))
        if request.method == "GET" and path == "/api/v2/parse":
            return self._list(parse_qs(request.url.query.decode()))
        match = re.fullmatch(r"/api/v2/parse/([^/]+)(/cancel)?", path)
        job = (self.jobs | self.neighbours).get(match[1]) if match else None
        if match and job is not None and not job.is_deleted:
            return self._one(request.method, job, cancel=match[2] is not None)
        match = re.fullmatch(r"/api/v1/beta/files/([^/]+)", path)
        if match and match[1] in self.files:
            return self._file(request.method, match[1])
        return self._answer(404, {"detail": "not found"})

    def _upload(self, body: bytes) -> httpx.Response:
        text = body.partition(b'filename="')[2].partition(b"\r\n\r\n")[2].partition(b"\r\n--")[0].decode()
        file_id = f"file-{len(self.external) + 1}"
        self.files[file_id] = text
        self.external[file_id] = body.partition(b'name="external_file_id"\r\n\r\n')[2].partition(b"\r\n")[0].decode()
        self.hashes[file_id] = sha256(text.encode()).hexdigest()
        self.on_upload(file_id)
        return self._answer(200, {"id": file_id, "name": "a", "project_id": PROJECT, "purpose": "parse"})

    def _list_files(self, query: dict[str, list[str]]) -> httpx.Response:
        [wanted] = query["external_file_id"]
        found = [file_id for file_id in self.files if self.external[file_id] == wanted]
        items = [{"id": file_id, "external_file_id": wanted, "project_id": PROJECT} for file_id in found[:1]]
        return self._answer(200, {"items": items, "next_page_token": "more" if found[1:] else None})

    def _file(self, method: str, file_id: str) -> httpx.Response:
        if method == "DELETE":
            del self.files[file_id]
            return self._answer(204, None)
        return self._answer(200, {"id": file_id, "name": "a", "project_id": PROJECT})

    def _list(self, query: dict[str, list[str]]) -> httpx.Response:
        start = int(query.get("page_token", ["0"])[0])
        since = query.get("created_at_on_or_after", [""])[0]
        found = [
            job
            for job in (*self.neighbours.values(), *self.jobs.values())
            if job.listed_at <= self.fibers.now and not job.is_deleted and self._stamp(job) >= since
        ]
        page = found[start : start + CREATED_PAGE]
        token = str(start + CREATED_PAGE) if start + CREATED_PAGE < len(found) else None
        return self._answer(200, {"items": [self._row(job) for job in page], "next_page_token": token})

    def _one(self, method: str, job: ProviderJob, *, cancel: bool) -> httpx.Response:
        now = self.fibers.now
        if cancel:
            if job.status(now) != "RUNNING":
                return self._answer(400, {"detail": "the job has ended"})
            job.cancelled_at = job.ends_at = now
            job.told_at = now
            return self._answer(200, self._row(job))
        if method == "DELETE":
            if job.status(now) == "RUNNING":
                return self._answer(400, {"detail": "the job has not ended"})
            job.is_deleted = True
            return self._answer(200, {"id": job.job_id, "project_id": PROJECT})
        answer: dict[str, Any] = {"job": self._row(job)}
        if job.status(now) == "COMPLETED":
            texts = {page: page_text(job.text, page) if page in job.read_pages else "" for page in job.pages}
            # The plain text and the error name the job, so that a copy shows which parse it comes from.
            failure = {"error": f"Failed in {job.job_id}."}
            pages = [
                {"page_number": page, "success": bool(text), **({"markdown": text} if text else failure)}
                for page, text in texts.items()
            ]
            answer["markdown"] = {"pages": pages}
            plain = [{"page_number": page, "text": text and f"{text} {job.job_id}"} for page, text in texts.items()]
            answer["text"] = {"pages": plain}
        if now >= job.told_at:
            billed = job.credits if job.status(now) == "COMPLETED" else 0
            answer["job"]["usage"] = {"credits": billed}
            answer["job_metadata"] = {"job_is_cache_hit": job.from_cache}
        reply = self._answer(200, answer)
        reply.extensions["tells_cost"] = now >= job.told_at
        return reply

    def _stamp(self, job: ProviderJob) -> str:
        return format_utc(job.created_at - self.profile.stamps_early)

    def _row(self, job: ProviderJob) -> dict[str, Any]:
        status, failure = job.status(self.fibers.now), self.profile.failure if job.pages else "NO_DATA_FOUND_IN_FILE"
        return {
            "id": job.job_id,
            "project_id": PROJECT,
            "status": status,
            "tier": job.tier,
            "created_at": self._stamp(job),
            "user_metadata": job.user_metadata,
            "error_message": failure if status == "FAILED" else None,
        }

    def _answer(self, status: int, body: dict[str, Any] | None) -> httpx.Response:
        headers = {"Date": format_datetime(self.fibers.now, usegmt=True), "Content-Type": "application/json"}
        content = b"" if body is None else json.dumps(body).encode()
        return httpx.Response(status, headers=headers, stream=httpx.ByteStream(content))

    def billed(self) -> list[ProviderJob]:
        """The jobs that cost something, or will."""
        return [job for job in self.jobs.values() if job.outcome == "COMPLETED" and job.cancelled_at is None]
