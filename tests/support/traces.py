"""Searches a database, a folder and the simulator for a word that a deletion must have removed."""

import sqlite3
import zipfile
from contextlib import closing

import psycopg
from psycopg.sql import SQL, Identifier


def traces_in_database(url, word):
    """The rows of all tables that have the word, in any case."""
    if url.startswith("sqlite"):
        with closing(sqlite3.connect(url.removeprefix("sqlite:///"))) as connection:
            names = connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall()
            rows = [(name, row) for (name,) in names for row in connection.execute(f'SELECT * FROM "{name}"')]
    else:
        with psycopg.connect(url) as connection:
            names = connection.execute("SELECT tablename FROM pg_tables WHERE schemaname = 'public'").fetchall()
            select = SQL("SELECT * FROM {}")
            rows = [(name, row) for (name,) in names for row in connection.execute(select.format(Identifier(name)))]
    return [(name, row) for name, row in rows if word in str(row).lower()]


def traces_in_files(paths, word):
    """The files that have the word in their path, their bytes, or a member of their archive."""
    return [path for path in paths if path.is_file() and word.encode() in _contents(path).lower()]


def _contents(path):
    parts = [path.name.encode(), path.read_bytes()]
    if zipfile.is_zipfile(path):
        with zipfile.ZipFile(path) as archive:
            parts += [archive.read(name) for name in archive.namelist()]
    return b"\n".join(parts)


def traces_in_simulator(running, word):
    """The simulator's files and undeleted jobs that have the word."""
    files = list(running.simulator.files._files.values())
    jobs = [job for job in running.simulator.jobs._jobs.values() if not job.deleted]
    named = [item for item in (*files, *jobs) if word in repr(item).lower()]
    return [*named, *traces_in_files([file.path for file in files], word)]
