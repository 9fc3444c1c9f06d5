"""Users of one tenant, each with a token and a dashboard session, and every kind of data that a user can have."""

import re
from contextlib import contextmanager
from dataclasses import dataclass, field
from hashlib import sha256
from uuid import uuid4

import httpx

from actors.scheduler.loop import sweep
from domain.ids import internal_id
from domain.money.budgets import parse_budget_key
from domain.money.settlement import DriftKind
from models.admin.tokens import TokenScope, create_token
from models.db.database import transaction
from models.money.budgets import set_budget
from models.money.drifts import record_drift
from models.outbox.endpoints import endpoint_id, record_failure
from models.tables import Attempt, Delivery, Document, Drift, Job
from tests.support.ocr import OcrSite
from tests.support.provider.complete_results import RICH

TENANT = "acme"
ANYWHERE = "http://127.0.0.1:9"
"""A loopback address for URLs that are stored, but never called."""


@dataclass
class User:
    """A caller with one token."""

    office: OcrSite
    name: str
    tenant: str
    api: httpx.Client
    browser: httpx.Client
    form_key: str

    def submit(self, content, name="letter.pdf", headers=None, **fields):
        return self.api.post("/v1/documents", files={"file": (name, content)}, data=fields, headers=headers)

    def parse(self, content, name="letter.pdf", **fields):
        """Submit a file, run its job to the end, and return the job as this user sees it."""
        return self.finish(self.submit(content, name, **fields).raise_for_status().json()["job_id"])

    def finish(self, job_id):
        self.office.site.wait(job_id)
        return self.get(f"/v1/documents/{job_id}")

    def get(self, path, **query):
        return self.api.get(path, params=query).raise_for_status().json()

    def call(self, method, path, **arguments):
        """Send a request to the API or the dashboard. The actors run if it waits for a job."""
        client = self.api
        if path.startswith("/dashboard"):
            client = self.browser
            if method != "GET":
                arguments["data"] = {"form_key": self.form_key, **arguments.get("data", {})}
        if path in ("/v1/ocr", "/process"):
            return self.office.finish(self.office.threads.submit(client.request, method, path, **arguments))
        return client.request(method, path, **arguments)


@contextmanager
def user_of(office, name, *, tenant=TENANT, is_private=True, scope=TokenScope.SUBMIT, all_tenants=False):
    """A user with a new token. With None as the name, the token is bound to no user."""
    url = office.gateway.url
    token_name = f"{name}-{uuid4().hex[:8]}"
    terms = {"tenant": tenant, "user_id": name, "is_private": is_private, "all_tenants": all_tenants}
    token = create_token(token_name, scope, now=office.world.now(), **terms)
    with (
        httpx.Client(base_url=url, headers={"Authorization": f"Bearer {token}"}, timeout=60) as api,
        httpx.Client(base_url=url, headers={"Origin": url}, timeout=60) as browser,
    ):
        browser.post("/dashboard/login", data={"token": token})
        form_key = re.search(r'name="form_key" value="([^"]+)"', browser.get("/dashboard/budgets").text)[1]
        yield User(office, name, tenant, api, browser, form_key)


@dataclass
class Belongings:
    """A user's data. `ids` lists it by the name of the path parameter, and `traces` is text that gives it away."""

    ids: dict[str, list[str]] = field(default_factory=dict)
    traces: set[str] = field(default_factory=set)
    links: list[str] = field(default_factory=list)
    artifact: str = ""


def set_daily_limit(user, millicredits):
    world = user.office.world
    key = parse_budget_key(f"user@{user.tenant}:{user.name}/day")
    set_budget(key, millicredits, initiator="operator", now=world.now(), zone=world.services.settings.budget_timezone)


def finish_work(user, word):
    """Give a user results, a copy, a failure, a deleted document, a budget and a discrepancy. All contain `word`."""
    office = user.office
    content = office.pdf(2, word)
    labels = {"tags": word, "metadata": f'{{"case": "{word}"}}'}
    bought = user.parse(content, f"{word}.pdf", document_id="report", routing="provider", **labels)
    user.parse(content, f"{word}-copy.pdf", routing="provider")
    user.parse(b"%PDF-1.7 broken", f"{word}-broken.pdf", document_id="draft")
    deleted = user.parse(office.pdf(1, word), f"{word}-deleted.pdf", document_id="gone")
    user.api.delete(f"/v1/documents/{deleted['job_id']}").raise_for_status()
    office.world.drain()

    upload = {"files": {"file": (f"{word}-upload.pdf", content)}}
    file_id = user.api.post("/api/v1/beta/files", data={"purpose": "parse"}, **upload).json()["id"]
    ocr_file_id = user.api.post("/v1/files", **upload).json()["id"]
    rich_id = user.api.post("/api/v2/parse", json=RICH | {"file_id": file_id}).json()["id"]
    user.finish(rich_id)

    now = office.world.now()
    attempt = Attempt.get(Attempt.job == bought["job_id"])
    record_drift(attempt, DriftKind.OVER_PRICE, 1, now=now)
    set_daily_limit(user, 900_000)
    return Belongings(
        ids={
            "job_id": [bought["job_id"]],
            "file_id": [file_id, ocr_file_id],
            "drift_id": [str(Drift.get(Drift.attempt == attempt.attempt_id).drift_id)],
        },
        traces={word, sha256(content).hexdigest()},
        links=[user.get(f"/v1/files/{ocr_file_id}/url")["url"]],
        artifact=next(
            item["name"]
            for item in user.get(f"/v1/documents/{rich_id}/artifacts")["artifacts"]
            if item["name"].endswith((".png", ".jpg"))
        ),
    )


def start_work(user, word, belongings):
    """Add a job that waits for budget, a batch, deliveries and a failing receiver, and list all the user's ids."""
    receiver = f"{ANYWHERE}/{word}"
    set_daily_limit(user, int(user.get(f"/v1/documents/{belongings.ids['job_id'][0]}")["credits"] * 1000))
    waiting = user.submit(user.office.pdf(1, f"{word} waits"), f"{word}-waiting.pdf").json()["job_id"]
    user.office.world.drain()
    assert user.get(f"/v1/documents/{waiting}")["state"] == "deferred"
    batch = {"documents": [f"{ANYWHERE}/{word}.pdf"], "callback_url": receiver}
    batch_id = user.api.post("/v1/batches", json=batch).raise_for_status().json()["batch_id"]
    now = user.office.world.now()
    delivery_ids = [uuid4(), uuid4()]
    event = {"event_type": "test", "target": receiver, "body": word, "created_at": now, "given_up_at": now}
    with transaction():
        # The workers must leave the batch alone, so that any change of it is a request's doing.
        Job.update(due_at=now.replace(year=now.year + 1, day=1)).where(Job.batch_id == batch_id).execute()
        Delivery.create(delivery_id=delivery_ids[0], job=waiting, tenant=user.tenant, **event)
        Delivery.create(delivery_id=delivery_ids[1], batch_id=batch_id, tenant=user.tenant, **event)
        record_failure(user.tenant, receiver, word, now)
    sweep(user.office.world.services)  # It sends the budget's alert.
    user.office.world.drain()

    user_id = internal_id(user.tenant, user.name)
    jobs = list(Job.select().join(Document).where(Document.user_id == user_id))
    belongings.ids |= {
        "job_id": [str(job.job_id) for job in jobs],
        "batch_id": [batch_id],
        "delivery_id": [str(delivery_id) for delivery_id in delivery_ids],
        "endpoint_id": [str(endpoint_id(user.tenant, receiver))],
    }
    belongings.traces |= {str(user_id), *(str(job.document_id) for job in jobs)}
    belongings.traces |= {value for name, values in belongings.ids.items() if name != "drift_id" for value in values}
