"""A typical Celery or Dramatiq pipeline: four steps, each with its own commit.

It has the guarantees a careful author would provide. Files are durable before they are referenced, reservations stay
within the budget, the billable call is recorded before it is made, and a repeated step only triggers the next one
again. If a worker dies during the billable call, its successor searches the provider for the job once, so a call still
in transit is paid for twice.

It fetches and stores what Parsegate does: the job with every expansion, and every file that the response links to.
It keeps the Markdown, the pages as JSON, and a ZIP archive of the response's parts and the files.
"""

import io
import json
import os
import threading
from collections.abc import Mapping
from hashlib import sha256
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote, urlsplit
from zipfile import ZIP_DEFLATED, ZipFile

import httpx
import pika
import psycopg

DATABASE_URL: Final = os.environ.get("PEER_DATABASE_URL", "")
AMQP_URL: Final = os.environ.get("PEER_AMQP_URL", "")
PROVIDER_URL: Final = os.environ.get("PEER_PROVIDER_URL", "")
STORE: Final = Path(os.environ.get("PEER_STORE", "."))
EVENTS: Final = "peer.events"
CREDITS: Final = 1
INLINE: Final = ("text", "markdown", "metadata", "markdown_full", "text_full")
LINKED: Final = (*INLINE, "images", "xlsx", "output_pdf", "raw_words")
EXPAND: Final = ("usage", "job_metadata", *INLINE, *(f"{name}_content_metadata" for name in LINKED))
"""What Parsegate asks for on the tier `fast`, which has no items."""
SCHEMA: Final = """
CREATE TABLE budget (day date PRIMARY KEY, allowed bigint NOT NULL, reserved bigint NOT NULL DEFAULT 0,
    spent bigint NOT NULL DEFAULT 0, CHECK (reserved + spent <= allowed));
CREATE TABLE document (document_id uuid PRIMARY KEY, path text NOT NULL, sha256 text NOT NULL, state text NOT NULL,
    pages int, calls int NOT NULL DEFAULT 0, provider_job_id text, result_path text, result_sha256 text,
    created_at timestamptz DEFAULT now(), finished_at timestamptz);
INSERT INTO budget VALUES (current_date, 1000000000), (current_date + 1, 1000000000);
"""


class Connections:
    """Of one thread, kept open."""

    def __init__(self) -> None:
        self.database = psycopg.connect(DATABASE_URL)
        self.http = httpx.Client(base_url=PROVIDER_URL, headers={"Authorization": "Bearer llx-test"}, timeout=60)
        self.downloads = httpx.Client(timeout=60)
        self.broker = pika.BlockingConnection(pika.URLParameters(AMQP_URL))
        self.events = self.broker.channel()
        self.events.exchange_declare(EVENTS, "topic", durable=True)
        self.events.confirm_delivery()


_of_thread: Final = threading.local()


def mine() -> Connections:
    """This thread's connections; made in the process that uses them."""
    if not hasattr(_of_thread, "connections"):
        _of_thread.connections = Connections()
    found: Connections = _of_thread.connections
    return found


def path_of(source: str) -> Path:
    """The file that a submission refers to."""
    return Path(unquote(urlsplit(source).path))


def keep(files: Mapping[str, bytes]) -> tuple[str, str]:
    """Store files atomically and durably. Return the first one's path and hash."""
    stored = []
    for name, content in files.items():
        path, part = STORE / name, STORE / f"{name}.part"
        with part.open("wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        part.replace(path)
        stored.append((str(path), sha256(content).hexdigest()))
    folder = os.open(STORE, os.O_RDONLY)
    os.fsync(folder)
    os.close(folder)
    return stored[0]


def take(document_id: str, source: str) -> None:
    """Store a document's bytes and record it, unless it is known."""
    kept = keep({f"{document_id}.txt": path_of(source).read_bytes()})
    with mine().database.transaction():
        mine().database.execute(
            "INSERT INTO document (document_id, path, sha256, state) VALUES (%s, %s, %s, 'received') "
            "ON CONFLICT DO NOTHING",
            (document_id, *kept),
        )


def reserve(document_id: str) -> bool:
    """Count the pages and hold their price, unless that was done; False if there is no room."""
    database = mine().database
    with database.transaction():
        row = database.execute("SELECT path FROM document WHERE document_id = %s", (document_id,)).fetchone()
        assert row is not None
        pages = max(1, Path(row[0]).read_text().count("\f"))
        held = database.execute(
            "UPDATE budget SET reserved = reserved + %s WHERE day = current_date AND reserved + spent + %s <= allowed",
            (pages * CREDITS, pages * CREDITS),
        )
        if not held.rowcount:
            return False
        changed = database.execute(
            "UPDATE document SET state = 'reserved', pages = %s WHERE document_id = %s AND state = 'received'",
            (pages, document_id),
        )
        if not changed.rowcount:
            raise psycopg.Rollback
    return True


def parse(document_id: str) -> None:
    """Upload the document and make the paid call, which is on record first."""
    database = mine().database
    with database.transaction():
        row = database.execute(
            "UPDATE document SET state = 'submitting', calls = calls + 1 "
            "WHERE document_id = %s AND state IN ('reserved', 'submitting') RETURNING path, calls",
            (document_id,),
        ).fetchone()
    if row is None:
        return
    path, calls = row
    job_id = made_before(document_id) if calls > 1 else None
    job_id = job_id or order(document_id, Path(path))
    with database.transaction():
        database.execute(
            "UPDATE document SET state = 'parsing', provider_job_id = %s WHERE document_id = %s", (job_id, document_id)
        )


def made_before(document_id: str) -> str | None:
    """The provider's job of a document, if it is among the newest: the worker that had it made may have died."""
    jobs = mine().http.get("/api/v2/parse", params={"page_size": 1000}).raise_for_status().json()["items"]
    return next((job["id"] for job in jobs if (job["user_metadata"] or {}).get("document") == document_id), None)


def order(document_id: str, path: Path) -> str:
    """Upload a document and have it parsed; answers the provider's id of its job."""
    http = mine().http
    with path.open("rb") as content:
        answer = http.post("/api/v1/beta/files", files={"file": (path.name, content)}, data={"purpose": "parse"})
    file_id = answer.raise_for_status().json()["id"]
    payload = {"file_id": file_id, "tier": "fast", "version": "latest", "user_metadata": {"document": document_id}}
    job_id: str = http.post("/api/v2/parse", json=payload).raise_for_status().json()["id"]
    return job_id


def result_of(job_id: str) -> tuple[dict[str, Any], dict[str, bytes]] | None:
    """A completed job's response, and the files that it links to. None while the job is running."""
    response = mine().http.get(f"/api/v2/parse/{job_id}", params={"expand": EXPAND}).raise_for_status().json()
    if response["job"]["status"] != "COMPLETED":
        return None
    links = {name: file["presigned_url"] for name, file in response["result_content_metadata"].items()}
    links |= {image["filename"]: image["presigned_url"] for image in response["images_content_metadata"]["images"]}
    downloads = mine().downloads
    return response, {name: downloads.get(url).raise_for_status().content for name, url in links.items() if url}


def keep_result(document_id: str, response: Mapping[str, Any], files: Mapping[str, bytes]) -> tuple[str, str]:
    """Store a result's three files. Return the Markdown's path and hash."""
    archive = io.BytesIO()
    with ZipFile(archive, "w", ZIP_DEFLATED, compresslevel=1) as members:
        for name, part in response.items():
            members.writestr(f"parts/{name}.json", json.dumps(part))
        for name, content in files.items():
            members.writestr(f"files/{name}", content)
    pages = response["markdown"]["pages"]
    return keep(
        {
            f"{document_id}.md": "\n\n".join(page["markdown"] for page in pages).encode(),
            f"{document_id}.json": json.dumps(pages).encode(),
            f"{document_id}.zip": archive.getvalue(),
        }
    )


def collect(document_id: str) -> bool:
    """Fetch the result, store it, settle its price and tell of it; False while there is none."""
    database = mine().database
    row = database.execute(
        "SELECT provider_job_id, pages, state FROM document WHERE document_id = %s", (document_id,)
    ).fetchone()
    database.commit()
    assert row is not None
    if row[2] == "completed":
        # Redelivery: the worker that finished the job may have died before publishing the event.
        publish_event("document.parsed", {"document_id": document_id})
    if row[2] != "parsing":
        return True
    result = result_of(row[0])
    if result is None:
        return False
    kept = keep_result(document_id, *result)
    with database.transaction():
        ended = database.execute(
            "UPDATE document SET state = 'completed', result_path = %s, result_sha256 = %s, finished_at = now() "
            "WHERE document_id = %s AND state = 'parsing'",
            (*kept, document_id),
        )
        if ended.rowcount:
            cost = row[1] * CREDITS
            database.execute(
                "UPDATE budget SET reserved = reserved - %s, spent = spent + %s WHERE day = current_date", (cost, cost)
            )
    if ended.rowcount:
        publish_event("document.parsed", {"document_id": document_id})
    return True


def publish_event(routing_key: str, payload: dict[str, Any]) -> None:
    """Publish an event, confirmed."""
    properties = pika.BasicProperties(delivery_mode=2, content_type="application/json")
    mine().events.basic_publish(EVENTS, routing_key, json.dumps(payload).encode(), properties)
