"""Only `models/lifecycle.py` writes the state of jobs and attempts, their history and their ledger entries."""

import ast
import re
from pathlib import Path

import pytest

from models.tables import Attempt, History, Job

ROOT = Path(__file__).parents[3]
PACKAGES = ("actors", "gateway", "models", "parsegate")
WRITER = ROOT / "models" / "lifecycle.py"
TABLES = {"Job": Job, "Attempt": Attempt, "History": History}
SHARED_COLUMNS = {
    "Job": {
        *("due_at", "tries", "message", "message_code", "waits_for", "estimate"),  # scheduling
        *("has_webhooks", "reader_format", "reader_finished", "warnings", "claims"),
        *("erased_at", "user_metadata", "callback_url", "options", "partial_bytes", "tags"),  # erasure
        *("replaced_by", "replaced_filename", "simulated"),  # marks on earlier jobs, by a correction or an upgrade
    },
    "Attempt": {
        *("due_at", "tries", "fetch_failures", "download_failures", "unreachable_since"),  # scheduling
        *("started_at", "deadline_at", "cancel_requested_at"),  # observations of the provider's job
    },
    "History": {"why"},  # erasure
}
"""The columns that other modules may update. They are bookkeeping, and the job's version does not cover them."""
POSTINGS = {"reserve", "move", "settle", "release", "adjust"}
ROW_WRITES = {"insert", "insert_many", "insert_from", "create", "replace", "delete", "delete_by_id", "bulk_update"}
RAW_ROW_WRITE = re.compile(r'(?:INSERT INTO|DELETE FROM) "?(job|attempt|history)\b')
RAW_UPDATE = re.compile(r'UPDATE "?(job|attempt|history)\b.*?SET (.*?)(?:WHERE|FROM|$)', re.DOTALL)


def named_columns(node):
    """Every name under a node that could be a column being set: keywords, and keys of dictionaries."""
    for part in ast.walk(node):
        if isinstance(part, ast.keyword) and part.arg:
            yield part.arg
        elif isinstance(part, ast.Dict):
            yield from (
                getattr(key, "value", None) if isinstance(key, ast.Constant) else getattr(key, "attr", None)
                for key in part.keys
            )
        elif isinstance(part, ast.Subscript) and isinstance(part.ctx, ast.Store):
            yield getattr(part.slice, "value", None)


def updates(table, columns):
    protected = set(TABLES[table]._meta.fields) - SHARED_COLUMNS[table]
    return [f"{table}.{column}" for column in columns if column in protected]


def writes_in_call(call, scope, prepared):
    owner, _, name = ast.unparse(call.func).rpartition(".")
    first = ast.unparse(call.args[0]) if call.args else None
    if (owner in TABLES and name in ROW_WRITES) or (first in TABLES and name.startswith(("create", "insert"))):
        return [f"rows of {owner if owner in TABLES else first}"]
    if (owner == "ledger" and name in POSTINGS) or name == "write_batch":
        return [name]
    if name in {"save", "delete_instance"} and owner.endswith(("job", "attempt")):
        return [name]
    table = (
        owner
        if name == "update"
        else prepared.get(owner)
        if name == "run"
        else "Attempt"
        if name == "set_attempt"
        else None
    )
    if table not in TABLES:
        return []
    # Columns that are not written out in the call are looked for in the whole function.
    is_literal = all(isinstance(argument, ast.Dict) for argument in call.args[:1]) and all(k.arg for k in call.keywords)
    return updates(table, named_columns(call if is_literal or name == "set_attempt" else scope))


def forbidden_writes(source):
    tree, found = ast.parse(source), []
    prepared = dict(re.findall(r"^(\w+)\b[^=\n]*= PreparedUpdate\(\s*(\w+)", source, re.MULTILINE))
    for scope in tree.body:
        for node in ast.walk(scope):
            if isinstance(node, ast.Call):
                found += writes_in_call(node, scope, prepared)
            elif isinstance(node, ast.ImportFrom) and node.module == "models.money.ledger":
                found += [alias.name for alias in node.names if alias.name in POSTINGS]
            elif isinstance(node, ast.Constant) and isinstance(node.value, str):
                found += RAW_ROW_WRITE.findall(node.value)
                for table, assignments in RAW_UPDATE.findall(node.value):
                    found += updates(table.title(), re.findall(r'(\w+)"? *=', assignments))
    return found


@pytest.mark.slow
def test_no_other_module_writes_job_or_attempt_state():
    paths = [path for package in PACKAGES for path in (ROOT / package).rglob("*.py") if path != WRITER]
    found = {str(path.relative_to(ROOT)): forbidden_writes(path.read_text()) for path in paths}
    assert {path: writes for path, writes in found.items() if writes} == {}


@pytest.mark.parametrize(
    "source",
    [
        "Job.update(state='failed').execute()",
        "Attempt.update({Attempt.billed: 0}).execute()",
        "def f():\n columns = {'queue_rank': None}\n Job.update(**columns).execute()",
        "_ROW = PreparedUpdate(Job, where)\ndef f():\n _ROW.run({'state': 'failed'}, 1)",
        "attempts.set_attempt(attempt, provenance='mock')",
        "attempts.set_attempt(attempt, borrowed=True)",
        "History.insert(after='failed').execute()",
        "create_once(Attempt, number=1)",
        "job.save()",
        "database.run_sql('UPDATE job SET due_at = NULL, state = 1 WHERE job_id = 2')",
        "database.run_sql('INSERT INTO history (why) VALUES (1)')",
        "ledger.release(attempt_id)",
        "from models.money.ledger import reserve",
    ],
)
def test_each_way_of_writing_is_detected(source):
    assert forbidden_writes(source)
