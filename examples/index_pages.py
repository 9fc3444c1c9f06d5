"""Keeps an index of every document's pages in step with Parsegate's events.

    AMQP_URL=amqp://events:PASSWORD@rabbitmq:5672/parsegate PARSEGATE_URL=http://gateway:8080 PARSEGATE_TOKEN=pg_... \\
        python examples/index_pages.py index.db

The token needs the scope `read`, with `all_tenants` to follow every tenant. Run one copy: two would share the events.
The index is the SQLite table `page`. To use a search engine or a vector store instead, change the class `Index`.

Events can arrive twice, late and out of order, so `document.parsed` only notes that a result is to be fetched.
The server then has the last word: it gives the current result, or 410 if the document was deleted meanwhile.
Each time it connects, the program also compares the index with the server, because it may have missed events.
"""

import json
import logging
import math
import os
import sqlite3
import sys
import time
from collections.abc import Mapping
from contextlib import closing, suppress
from queue import Empty, SimpleQueue
from typing import Any

import pika
from pika.exceptions import AMQPError

from parsegate_client import Client, NotFound, ParsegateError, Result

QUEUE = "events.index"
"""The user `events` may declare queues whose names start with ``events.``."""
QUEUE_ARGUMENTS = {"x-queue-type": "quorum", "x-delivery-limit": 2**31 - 1}
"""RabbitMQ 4 would otherwise drop an event after 20 deliveries, as when this program crashes at each start."""
EVENT_TYPES = ("document.parsed", "deletion.requested", "tenant.deleted")
JOB_FIELDS = ("tenant", "user_id", "document_id", "job_id", "finished_at")
IDLE_S = 1
RECONNECT_S = 2
REPAIR_RETRY_S = 10
MAX_RETRY_S = 300

# Private tokens let the users of one tenant choose the same `document_id`, so the user is part of the key.
IS_DOCUMENT = "tenant = :tenant AND user_id = :user_id AND document_id = :document_id"
SCHEMA = """
PRAGMA secure_delete = ON;
CREATE TABLE IF NOT EXISTS page (
    tenant, user_id, document_id, page_number, markdown, provenance, parsed_at,
    PRIMARY KEY (tenant, user_id, document_id, page_number)
);
CREATE TABLE IF NOT EXISTS document (
    tenant, user_id, document_id, job_id, parsed_at, PRIMARY KEY (tenant, user_id, document_id)
);
CREATE TABLE IF NOT EXISTS pending (
    tenant, user_id, document_id, job_id PRIMARY KEY, parsed_at, tries DEFAULT 0, due_at
);
CREATE INDEX IF NOT EXISTS pending_by_time ON pending (due_at);
"""

log = logging.getLogger("index")
Key = tuple[str, str, str]


def key_of(data: Mapping[str, Any]) -> Key:
    return data["tenant"], data["user_id"], data["document_id"]


class Index:
    """The pages, the job that each document's came from, and the results that are yet to be fetched.

    Each change is durable when its method returns.
    """

    def __init__(self, database: sqlite3.Connection) -> None:
        self._database = database
        database.row_factory = sqlite3.Row
        database.executescript(SCHEMA)

    def documents(self) -> dict[Key, dict[str, Any]]:
        return {key_of(row): dict(row) for row in self._database.execute("SELECT * FROM document")}

    def documents_without_job(self) -> set[Key]:
        """Those that another program has indexed."""
        columns = "SELECT tenant, user_id, document_id FROM"
        return {key_of(row) for row in self._database.execute(f"{columns} page EXCEPT {columns} document")}

    def add_pending(self, data: Mapping[str, Any], parsed_at: str) -> None:
        with self._database:
            self._database.execute(
                "INSERT OR IGNORE INTO pending (tenant, user_id, document_id, job_id, parsed_at, due_at) "
                "VALUES (:tenant, :user_id, :document_id, :job_id, :parsed_at, :now)",
                {**data, "parsed_at": parsed_at, "now": time.time()},
            )

    def next_pending(self) -> dict[str, Any] | None:
        query = "SELECT * FROM pending WHERE due_at <= ? ORDER BY due_at LIMIT 1"
        row = self._database.execute(query, [time.time()]).fetchone()
        return None if row is None else dict(row)

    def postpone(self, pending: Mapping[str, Any]) -> None:
        due_at = time.time() + min(2 ** pending["tries"], MAX_RETRY_S)
        with self._database:
            query = "UPDATE pending SET tries = tries + 1, due_at = ? WHERE job_id = ?"
            self._database.execute(query, [due_at, pending["job_id"]])

    def drop_pending(self, pending: Mapping[str, Any]) -> None:
        with self._database:
            self._database.execute("DELETE FROM pending WHERE job_id = :job_id", pending)

    def replace_pages(self, pending: Mapping[str, Any], result: Result) -> None:
        with self._database:
            self._database.execute(f"DELETE FROM page WHERE {IS_DOCUMENT}", pending)  # noqa: S608
            self._database.execute(
                "INSERT OR REPLACE INTO document VALUES (:tenant, :user_id, :document_id, :job_id, :parsed_at)", pending
            )
            for page in result.pages:
                if not page.success:
                    continue
                markdown = page.markdown.encode(errors="replace").decode()  # SQLite refuses a lone surrogate.
                self._database.execute(
                    "INSERT INTO page VALUES (:tenant, :user_id, :document_id, :number, :text, :origin, :parsed_at)",
                    {**pending, "number": page.page_number, "text": markdown, "origin": page.provenance},
                )

    def remove_document(self, data: Mapping[str, Any]) -> None:
        with self._database:
            for table in ("page", "document"):
                self._database.execute(f"DELETE FROM {table} WHERE {IS_DOCUMENT}", data)  # noqa: S608

    def remove_tenant(self, tenant: str, deleted_at: str) -> None:
        """Keep what was parsed later: a tenant's name can be used again. The times are in UTC, and sort as text."""
        with self._database:
            for table in ("page", "document"):
                query = f"DELETE FROM {table} WHERE tenant = ? AND parsed_at <= ?"  # noqa: S608
                self._database.execute(query, [tenant, deleted_at])


def apply_event(index: Index, event: Mapping[str, Any]) -> None:
    data = event["data"]
    match event["type"]:
        case "document.parsed":
            index.add_pending(data, event["time"])
        case "deletion.requested":
            index.remove_document(data)
            log.info("removed %s", data["document_id"])
        case "tenant.deleted":
            index.remove_tenant(data["tenant"], event["time"])
            log.info("removed the tenant %s", data["tenant"])


def repair(index: Index, client: Client) -> bool:
    """Note every document on which the index and the server differ. Return False if the server could not be read."""
    newest: dict[Key, dict[str, Any]] = {}
    try:
        for job in client.jobs(state="completed", limit=1000):  # newest first
            newest.setdefault(key_of(job.raw), {name: job.raw[name] for name in JOB_FIELDS})
    except ParsegateError as error:
        log.warning("could not compare the index with the server, and will try again: %s", error)
        return False
    indexed = index.documents()
    for key, job_fields in newest.items():
        if key not in indexed or indexed[key]["job_id"] != job_fields["job_id"]:
            index.add_pending(job_fields, job_fields["finished_at"])
    # The server lists neither deleted nor expired documents. Fetching the result tells which it is.
    for key in indexed.keys() - newest.keys():
        index.add_pending(indexed[key], indexed[key]["parsed_at"])
    if unknown := index.documents_without_job() - newest.keys():
        log.warning("kept %d documents that the server does not list, and whose jobs are unknown", len(unknown))
    return True


def fetch_result(index: Index, client: Client, pending: Mapping[str, Any]) -> None:
    """Bring a document up to date. One that cannot be read now is tried again later, and holds up nothing else."""
    try:
        update_document(index, client, pending)
    except ParsegateError as error:
        # A proxy's own 404 has no code. `not_found` means a job that this token cannot see.
        if not isinstance(error, NotFound) or error.code != "not_found":
            log.warning("could not fetch %s, and will try again: %s", pending["document_id"], error)
            index.postpone(pending)
            return
        log.info("skipped %s: %s", pending["document_id"], error)
    index.drop_pending(pending)


def update_document(index: Index, client: Client, pending: Mapping[str, Any]) -> None:
    document_id = pending["document_id"]
    try:
        result = client.result(pending["job_id"])
    except NotFound as error:
        if error.code != "document_deleted":
            raise
        erasure = client.request("GET", f"/v1/documents/{pending['job_id']}/erasure").json()
        if erasure["is_requested"]:  # Otherwise it has only expired, and its pages stay.
            index.remove_document(pending)
            log.info("removed %s", document_id)
        return
    index.replace_pages(pending, result)
    log.info("indexed %s", document_id)
    for warning in result.warnings:
        log.warning("%s: %s", document_id, warning)


def consume(index: Index, client: Client, parameters: pika.URLParameters) -> None:
    """Apply events and fetch results, until the connection or the queue is gone."""
    # pika calls back on threads of its own, and hides their exceptions. So they only pass things to this thread.
    inbox: SimpleQueue[tuple[pika.spec.Basic.Deliver, bytes]] = SimpleQueue()
    with pika.Connection(parameters) as connection:
        channel = connection.channel()
        channel.queue_declare(QUEUE, durable=True, arguments=QUEUE_ARGUMENTS)
        for event_type in EVENT_TYPES:
            channel.queue_bind(QUEUE, "parsegate.events", event_type)
        channel.basic_qos(prefetch_count=20)
        channel.add_on_cancel_callback(lambda _frame: channel.close())  # as when the queue is deleted
        channel.basic_consume(QUEUE, lambda _channel, method, _properties, body: inbox.put((method, body)))
        log.info("ready")
        repair_at = 0.0  # Only now: whatever happens during the repair reaches the queue.
        while channel.is_open:
            if time.monotonic() >= repair_at:
                repair_at = math.inf if repair(index, client) else time.monotonic() + REPAIR_RETRY_S
            # One thread does both, so a deletion cannot slip in between a fetch and the storing of its pages.
            pending = index.next_pending()
            try:
                method, body = inbox.get(block=pending is None, timeout=IDLE_S)
            except Empty:
                if pending is not None:
                    fetch_result(index, client, pending)
            else:
                apply_event(index, json.loads(body))
                channel.basic_ack(method.delivery_tag)


def main() -> None:
    if len(sys.argv) != 2 or "AMQP_URL" not in os.environ:
        raise SystemExit(__doc__)
    logging.basicConfig(stream=sys.stdout, format="%(message)s")
    log.setLevel(logging.INFO)
    logging.getLogger("pika").setLevel(logging.CRITICAL)  # It logs several tracebacks for each failed connection.
    parameters = pika.URLParameters(os.environ["AMQP_URL"])
    with closing(sqlite3.connect(sys.argv[1])) as database, Client(max_retries=0) as client:
        index = Index(database)
        while True:
            try:
                consume(index, client, parameters)
                log.warning("the connection to RabbitMQ or its queue is gone, reconnecting")
            except (AMQPError, OSError) as error:
                log.warning("could not use RabbitMQ, reconnecting: %r", error)
            time.sleep(RECONNECT_S)


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        main()
