"""Converts the tables of an earlier release's record. Each step can be repeated after a crash."""

import os
import sqlite3
from typing import Any

from parsegate.cli.local_memory.files import URL_SOURCE
from parsegate.cli.local_memory.log import Fact, LocalLog, path_key


def upgrade(database: sqlite3.Connection, version: int) -> None:
    """Bring a record that already has today's tables up to date. Entries are upgraded as they are read."""
    if version < 6:
        # Version 5 did not record what a guess was for, so it may be for a tag if there is one.
        database.execute(
            "INSERT OR IGNORE INTO tag_guesses SELECT * FROM local_guesses WHERE EXISTS (SELECT 1 FROM local_only)"
        )
    database.execute("CREATE TABLE IF NOT EXISTS named_folders (path BLOB)")
    database.execute("INSERT OR IGNORE INTO folders (path, since_ns) SELECT path, 0 FROM named_folders")
    database.execute("DROP TABLE named_folders")
    _move_choices_to_log(database)


def _move_choices_to_log(database: sqlite3.Connection) -> None:
    """Versions 5 and 6 listed the chosen files without a time, so whatever the log has for one prevails."""

    def run(statement: str, *values: object) -> list[Any]:
        return database.execute(statement, values).fetchall()

    run("CREATE TABLE IF NOT EXISTS local_choices (source BLOB, label BLOB, content TEXT)")
    facts = {}
    for source, content in run("SELECT source, content FROM local_choices ORDER BY rowid"):
        if source and not content.startswith(URL_SOURCE):
            facts[path_key(os.fsdecode(source))] = Fact(True, 0, content)
        if content:
            facts[content] = Fact(True, 0)
    log = LocalLog(run, run)
    logged = log.facts(facts)
    log.save_facts({key: fact for key, fact in facts.items() if key not in logged})
    run("INSERT OR IGNORE INTO labels SELECT source, label FROM local_choices WHERE length(source) > 0")
    run("DROP TABLE local_choices")
