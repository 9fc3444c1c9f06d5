"""A search by name: in any script, and of new and old jobs alike, although SQLite checks them in different ways."""

from datetime import UTC, datetime, timedelta
from unicodedata import normalize

import pytest

from domain.reach import EVERYTHING, Reach
from models.db.database import close_connection, database, open_database, transaction
from models.jobs.cancel import cancel_job
from models.jobs.listing import JobFilter, _is_named, list_jobs
from models.jobs.records import accept_submission
from models.migrations import migrate, newest, steps
from models.storage.erasures import open_erasure
from models.tables import Document
from tests.support.database import KINDS, database_of, make_submission, state_of
from tests.support.money import create_job

START = datetime(2026, 11, 24, tzinfo=UTC)


@pytest.mark.parametrize("kind", KINDS)
def test_a_search_finds_new_and_old_jobs_of_its_tenant(kind, tmp_path, monkeypatch):
    monkeypatch.setattr("models.jobs.listing.NEWEST_JOBS", 3)
    names = ["Invoice-1", "letter", "invoice-2", "invoice-foreign", "letter", "invoice-3"]
    with state_of(kind, tmp_path):
        for number, name in enumerate(names):
            tenant = "other" if "foreign" in name else "acme"
            now = START + timedelta(seconds=number)
            accept_submission(
                make_submission(source=f"file:///{name}.pdf", tenant=tenant), initiator="t", now=now, due_at=now
            )
        found = list_jobs(JobFilter(Reach("acme"), text="INVOICE"), 10)
    assert [job.document.filename for job in found] == ["invoice-3.pdf", "invoice-2.pdf", "Invoice-1.pdf"]


def submit(name, **fields):
    return create_job(START, source="file:///a.pdf", filename=name, **fields)


def names_found(text, reach=EVERYTHING):
    return sorted(job.document.filename for job in list_jobs(JobFilter(reach, text=text), 20))


MAC_RESUME = normalize("NFD", "Résumé.pdf")
SEARCHES = {
    "MÜLLER Vertrag.pdf": ["müller", "Müller vertrag", normalize("NFD", "müller"), "VERTRAG", "muller"],
    "Договор.pdf": ["договор", "ДОГОВОР.PDF"],
    MAC_RESUME: ["Résumé", "RÉSUMÉ", MAC_RESUME, "resume"],
    "Straße.pdf": ["STRASSE", "straße"],
    "STRESS.pdf": ["streß", "ｓｔｒｅｓｓ"],
    "İZMİR IŞIK.pdf": ["izmir", "ışık"],
    "ΟΔΟΣΗΜΑ.pdf": ["οδος", "ΟΔΟΣ", "οδός"],
    "100%_Ü.pdf": ["%", "％", "_ü"],
    "Cafe menu.pdf": ["café"],
    "John’s lease.pdf": ["john's", "JOHN’S", "john´s", "john`s"],
    "Mary's will.pdf": ["mary’s", "maryʼs"],
    "Tom`s.pdf": ["tom`s", "tom's"],
    "Łódź Søren.pdf": ["lodz soren", "ŁÓDŹ"],
    "Hợp đồng.pdf": ["hop dong"],
    "مُحَمَّد.pdf": ["محمد"],
    "かぎ.pdf": ["かぎ"],
    "かき.pdf": ["かき"],
    "कुल.pdf": ["कुल"],
    "कल.pdf": ["कल"],
}


def check_searches():
    found = {text: names_found(text) for texts in SEARCHES.values() for text in texts}
    assert found == {text: [name] for name, texts in SEARCHES.items() for text in texts}


@pytest.mark.parametrize("kind", KINDS)
def test_a_search_ignores_case_accents_apostrophes_and_unicode_form(kind, tmp_path):
    with state_of(kind, tmp_path):
        for name in SEARCHES:
            submit(name)
        check_searches()


@pytest.mark.parametrize("kind", KINDS)
def test_a_search_matches_every_word_in_any_order(kind, tmp_path):
    letters = [chr(0x4E00 + number) for number in range(100)]
    with state_of(kind, tmp_path):
        for name in ("invoice-150.pdf", "invoice-151.pdf", "letter 150.pdf", "".join(letters[:70])):
            submit(name)
        submit("scan.pdf", document_id="case 7")
        for text in ("invoice 150", "150  INVOICE", "invoice\N{IDEOGRAPHIC SPACE}150"):
            assert names_found(text) == ["invoice-150.pdf"]
        assert names_found("invoice letter") == []
        assert names_found("case 7") == ["scan.pdf"]
        assert names_found(" ") == ["letter 150.pdf"]
        assert (len(names_found(" ".join(letters[:70]))), names_found(" ".join(letters))) == (1, [])


@pytest.mark.both_databases
@pytest.mark.parametrize("kind", KINDS)
def test_the_migration_folds_stored_names(kind, tmp_path, monkeypatch):
    monkeypatch.setattr("models.migrations.stored_names.BATCH", 3)
    folding = [step for step in steps() if step[1].startswith("folded_name")]
    in_order = [step for step in steps() if step not in folding] + folding
    known = [(number, name, sql) for number, (_, name, sql) in enumerate(in_order, 1)]
    with database_of(kind, tmp_path) as url:
        open_database(url)
        try:
            migrate(known[: -len(folding)])
            # The jobs are written with today's code, which needs the column.
            database.execute_sql("ALTER TABLE document ADD COLUMN folded_filename TEXT")
            for name in SEARCHES:
                submit(name)
            database.execute_sql("ALTER TABLE document DROP COLUMN folded_filename")
            migrate(known)
            check_searches()
        finally:
            close_connection()


@pytest.mark.both_databases
@pytest.mark.parametrize("kind", KINDS)
def test_the_migration_folds_again_the_names_that_kept_their_accents(kind, tmp_path):
    with state_of(kind, tmp_path):
        for name in SEARCHES:
            submit(name)
            folded = None if name.isascii() else normalize("NFKC", name).casefold()
            Document.update(folded_filename=folded).where(Document.filename == name).execute()
        migrate([(newest() + 1, name, sql) for _, name, sql in steps() if name == "folded_names_without_accents"])
        check_searches()


@pytest.mark.parametrize("kind", KINDS)
def test_the_start_of_an_id_finds_its_job_within_reach(kind, tmp_path):
    with state_of(kind, tmp_path):
        job_id = str(submit("letter.pdf", tenant="acme").job_id)
        submit(f"{job_id}.pdf", tenant="other")
        for length in (4, 7, 8, 9, 13, 35):
            assert names_found(job_id[:length].upper(), Reach("acme")) == ["letter.pdf"]
        assert names_found(job_id[:8], Reach("third")) == []
        assert names_found(job_id[:3], Reach("acme")) == []


@pytest.mark.parametrize("kind", KINDS)
def test_a_short_number_in_a_name_does_not_find_the_job_whose_id_starts_so(kind, tmp_path):
    with state_of(kind, tmp_path):
        digits = submit("letter.pdf").job_id.hex[:8]
        submit(f"invoice-{digits}.pdf")
        assert names_found(digits[:4]) == [f"invoice-{digits}.pdf"]
        assert names_found(digits) == [f"invoice-{digits}.pdf", "letter.pdf"]


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("spell", [str, lambda one: one.hex], ids=["dashes", "digits"])
def test_text_that_looks_like_an_id_finds_both_ids_and_names(kind, spell, tmp_path):
    with state_of(kind, tmp_path):
        job = submit("letter.pdf", tenant="acme")
        for text in map(spell, (job.job_id, job.document_id)):
            submit(f"{text.upper()}.pdf", tenant="acme")
            submit(f"{text}-foreign.pdf", tenant="other")
            assert names_found(text, Reach("acme")) == [f"{text.upper()}.pdf", "letter.pdf"]


@pytest.mark.parametrize("kind", KINDS)
def test_deletion_blanks_the_folded_name(kind, tmp_path):
    with state_of(kind, tmp_path):
        job = submit("MÜLLER.pdf")
        assert Document.get().folded_filename == "muller.pdf"
        cancel_job(job.job_id, initiator="t", now=START, instance="t", exchange=False)
        open_erasure(job.document_id, initiator="t", why="asked", now=START, instance="t", exchange=False)
        assert Document.get().folded_filename is None


def test_postgresql_can_search_by_the_index(tmp_path):
    with state_of("postgresql", tmp_path), transaction():
        database.execute_sql("SET LOCAL enable_seqscan = off")
        sql, params = Document.select(Document.document_id).where(_is_named(Document, "Müller 15")).sql()
        plan = database.execute_sql(f"EXPLAIN {sql}", params).fetchall()
    assert "document_filename" in str(plan)
