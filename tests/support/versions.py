"""An upload service that saves and deletes files by version, on a site whose queue and clock the test drives."""

import json
from datetime import timedelta

from actors.scheduler.loop import sweep
from domain.wire.messages import validate_message
from models.tables import Document, FollowUp, Job
from tests.support.provider.simulator_control import make_pdf

PAGE_CREDITS = 3
"""The price of each of the service's files, which have one page."""


class VersionedUploads:
    """Sends plain messages, and reads the events and the store."""

    def __init__(self, world):
        self.world = world

    def source(self, text):
        path = self.world.folder / f"{text}.pdf"
        if not path.exists():
            make_pdf(path, [f"The text {text}."])
        return path.as_uri()

    def send(self, **fields):
        """Handle one message, but none of those that it leads to."""
        self.world.handle(validate_message(json.dumps(fields).encode(), "submit"))

    def save(self, version, text, name="report", **fields):
        self.send(version_of=name, version=version, source=self.source(text), **fields)

    def delete(self, version, name="report", **fields):
        self.send(version_of=name, version=version, delete=True, **fields)

    def parse(self, version, text, name="report", **fields):
        self.save(version, text, name, **fields)
        self.finish()

    def step(self, seconds=6):
        """Let the provider finish, and do whatever is due after this long."""
        self.world.drain()
        self.world.settle_simulator()
        self.world.ahead += timedelta(seconds=seconds)
        sweep(self.world.services)
        self.world.drain()

    def finish(self):
        """Go on until every job has ended or waits for budget, and the events are published."""
        is_running = Job.finished_at.is_null() & Job.waits_for.is_null()
        for _ in range(60):
            self.step()
            if not Job.select().where(is_running).exists() and not FollowUp.select().exists():
                self.step()
                return
        raise AssertionError("The jobs did not end.")

    def job(self, document_id):
        jobs = Job.select(Job, Document).join(Document).where(Document.external_id == document_id)
        return jobs.order_by(Job.created_at.desc()).get()

    def stored(self):
        """The ids of the documents whose file or result is kept."""
        is_stored = Document.deleted_at.is_null() & Document.source.is_null(False)
        return sorted(str(document.given_id) for document in Document.select().where(is_stored))

    def events(self, event_type):
        return [json.loads(body)["data"] for kind, body in self.world.events if kind == event_type]

    def announced(self):
        return [data["document_id"] for data in self.events("deletion.requested")]

    def purchases(self):
        return self.world.stats()["jobs_created"]


def random_messages(random):
    """One file's messages, in order: (version, text), without a text for a deletion. A repeated text is an undo."""
    messages = []
    for version in range(1, random.randint(2, 6)):
        text = random.choice(["a", "a", "b", "b", "c", None])
        messages.append((version, text))
        if text is not None and random.random() < 0.1:
            messages.append((version, None))
    return messages


def living_version(messages):
    """The model: the highest version and its text, unless a deletion is as high."""
    version, text = max(messages, key=lambda message: (message[0], message[1] is None))
    return None if text is None else (version, text)
