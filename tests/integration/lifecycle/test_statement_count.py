"""Counts the PostgreSQL statements for one ordinary document. Run with `-s` to print them."""

import re
import time
from uuid import uuid4

from tests.support.samples.documents import TestDocument
from tests.support.samples.fifty_documents import submit_message
from tests.support.system.installation import installation
from tests.support.system.sql_proxy import sql_proxy

MAX_STATEMENTS = 51
ONCE_A_SECOND = re.compile(r'FROM "setting" AS "t1" WHERE \("t1"."name" = |INSERT INTO past_message')
"""Each process looks for a switch of its data set, and writes its message log."""
SIMULATOR = ("simulator", "--port", "0", "--latency", "0.2")


def test_an_ordinary_document_stays_within_the_statement_budget(start_program, fresh_amqp_url, postgres_url, tmp_path):
    """From the submit message to the event, with a budget and a webhook; BEGIN and COMMIT count."""

    def start(*command, environment=None):
        # The scheduler's sweeps depend on time, not on documents.
        if command[0] in ("worker", "gateway"):
            environment = {**environment, "PARSEGATE_DATABASE_URL": proxy.database_url}
        return start_program(*command, environment=environment)

    def statements_of_one_document():
        document_id = uuid4()
        path = tmp_path / f"{document_id}.txt"
        path.write_text(f"Letter {document_id}")
        proxy.statements.clear()
        system.publish(submit_message(TestDocument(path.name, path, (), "text"), "cost_effective", document_id))
        system.job_of(document_id)
        assert system.events[str(document_id)]["type"] == "document.parsed"
        seen = -1
        while seen < len(proxy.statements):  # The event's delivery is recorded after it is published.
            seen = len(proxy.statements)
            time.sleep(0.2)
        return [text for text in proxy.statements if not ONCE_A_SECOND.search(text)]

    options = {
        "workers": [("worker", "--processes", "1", "--threads", "2")],
        "simulator": SIMULATOR,
        "PARSEGATE_DAILY_BUDGET_USD": "100",
    }
    with (
        sql_proxy(postgres_url) as proxy,
        installation(start, fresh_amqp_url, postgres_url, tmp_path, **options) as system,
    ):
        # The first documents open connections, and any one may meet a periodic refresh.
        statements = min((statements_of_one_document() for _ in range(5)), key=len)
    for number, text in enumerate(statements, 1):
        print(number, re.sub(r'SELECT ("\w+"\."\w+"( AS "\w+")?, ){3,}', "SELECT ..., ", text).replace('"', "")[:220])
    assert 20 < len(statements) <= MAX_STATEMENTS
