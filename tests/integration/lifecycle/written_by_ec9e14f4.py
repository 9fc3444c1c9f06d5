"""Runs on the source of commit ec9e14f4: leaves local-only documents, and a file that two private users paid for.

Arguments: the database URL, the data folder and the simulator's URL. Prints the hash of each local-only file.
"""

import json
import sys
from contextlib import nullcontext
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from types import SimpleNamespace

from models.admin.tokens import TokenScope, create_token
from models.db.database import open_database
from models.migrations import migrate
from tests.support import serving_site
from tests.support.ocr import ocr_site
from tests.support.private_users import user_of
from tests.support.samples.mixed_pdfs import mixed_pdf


def write_tagged(office):
    files = {name: f"a,b\n1,{name}\n".encode() for name in ("notes", "main.py", "table.csv", "tagged.txt")}
    files["local.pdf"] = office.pdf()
    for name in ("notes", "main.py", "table.csv"):
        office.process(files[name], name).raise_for_status()
    office.process(files["local.pdf"], "local.pdf", {"Parsegate-Model": "local"}).raise_for_status()
    upload = {"file": ("tagged.txt", files["tagged.txt"])}
    office.http.post("/v1/documents", files=upload, data={"tags": "local-only"}).raise_for_status()
    files["parsed.csv"] = b"a,b\n1,2\n"  # as `parse --mode local --tag local-only` sends it
    fields = {"tags": "local-only", "mode": "mock"}
    upload = {"file": ("parsed.csv", files["parsed.csv"])}
    token = create_token("parse", TokenScope.ADMIN, now=datetime.now(UTC))
    headers = {"Authorization": f"Bearer {token}", "Idempotency-Key": "parse-1"}
    office.http.post("/v1/documents", files=upload, data=fields, headers=headers).raise_for_status()
    return {sha256(content).hexdigest(): name for name, content in files.items()}


def write_private(office):
    """Pays 10 credits twice for one file, and saves 30 on another."""
    hard = mixed_pdf("T")
    with user_of(office, "alice") as alice, user_of(office, "bob") as bob:
        alice.parse(hard, tier="agentic")
        bob.parse(hard, tier="agentic")
        bob.parse(mixed_pdf("ppp"), tier="agentic", routing="auto")


if __name__ == "__main__":
    database_url, folder, simulator_url = sys.argv[1:]
    open_database(database_url)
    migrate()
    serving_site.state_of = lambda *_: nullcontext()
    with ocr_site(SimpleNamespace(base_url=simulator_url), Path(folder)) as opened:
        write_private(opened)
        print(json.dumps(write_tagged(opened)))
