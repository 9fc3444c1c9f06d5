"""Shows a run's progress: a line for each document, and a bar on a terminal."""

import contextlib
import re
import sys
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from decimal import Decimal
from pathlib import Path
from typing import Final, Literal, NamedTuple

import click
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from domain.errors import ADD_CREDITS
from domain.job.documents import ENCODED_TEXT, LONG_SHEET, NON_DOCUMENT
from domain.job.encoded_text import ENCODED_TEXT_WARNING, WHY_NOT_UPLOADED
from domain.job.long_sheets import LONG_SHEET_WARNINGS, WHY_NOT_BOUGHT
from domain.job.non_documents import NON_DOCUMENT_WARNINGS, WHAT_IS_NO_DOCUMENT
from domain.job.states import JobState
from domain.job.waiting import NEEDS_HIGHER_LIMIT, WaitCause
from domain.money.amounts import format_usd, to_usd
from parsegate.cli.budget_time import format_budget_time
from parsegate.cli.formatting import sentence
from parsegate.cli.parse.record.manifest import Entry, Origin
from parsegate.cli.parse.server.records import Job
from parsegate.cli.tables import printable

_IDS_AND_NUMBERS: Final = re.compile(r"[\w-]*\d[\w-]*")
TRUNCATED_SOURCE_WARNING: Final = (
    f"This result is raw source, because {WHY_NOT_UPLOADED}. It stays truncated, and the rest is not bought. "
    "Instead of a retry, parse this file into a new output folder, which gives its text for free."
)
_WARNINGS_IN_SUMMARY: Final = frozenset({ENCODED_TEXT_WARNING, *NON_DOCUMENT_WARNINGS, *LONG_SHEET_WARNINGS})
"""The summary gives these reasons once for all such files."""
_WHY_LOCAL: Final = {
    ENCODED_TEXT: f"{WHY_NOT_UPLOADED}.",
    NON_DOCUMENT: (
        f"{WHAT_IS_NO_DOCUMENT} is not uploaded. "
        "To send such a file to LlamaParse, name it as the only input, with --mode real."
    ),
    LONG_SHEET: f"{WHY_NOT_BOUGHT}. To send such a file anyway, name it as the only input, with --mode real.",
}
_STAND_INS: Final[Mapping[int, str]] = {
    Origin.LOCAL_PARSER: "the local parser",
    Origin.SIMULATOR: "the simulator",
}


class Cost(NamedTuple):
    """What a run has cost and saved, in millicredits. `deferred` was paid for split jobs that `total` leaves out."""

    total: int = 0
    deferred: int = 0
    saved: int = 0


class Problem(NamedTuple):
    """Why an input has no result."""

    status: Literal["failed", "deferred"]
    message: str


def count(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def describe_wait(job: Job) -> str:
    """Say when a deferred job starts, and why it waits."""
    if job.needs_higher_limit:
        return job.message or NEEDS_HIGHER_LIMIT
    starts_at = job.expected_start_at or job.due_at
    start = f"Expected to start at {format_budget_time(starts_at)}." if starts_at else "Its start is not known yet."
    return f"{start} {job.message or ''}".rstrip()


class Report:
    """Prints the quote, results and summary on standard output, and everything else on standard error.

    Args:
        folder: None if standard output is for the document itself. Everything then goes to standard error.
        as_json: standard output is for lines of JSON, with the same effect.
    """

    def __init__(self, folder: Path | None, formats: Sequence[str], *, as_json: bool = False) -> None:
        self._is_stdout_taken = folder is None or as_json
        self.problems: dict[str, Problem] = {}
        self.why_not_checked: dict[str, str] = {}
        self._unchecked_names: dict[str, list[str]] = defaultdict(list)
        self._folder, self._formats = folder, formats
        self.unprotected_names: set[str] = set()
        self.is_printed = folder is None
        self._counts: Counter[str] = Counter()
        self._stand_ins: Counter[str] = Counter()
        self._wait_messages: set[str] = set()
        self._wait_causes: set[str | None] = set()
        self._local_only: set[str] = set()
        self._chosen_local: set[str] = set()
        self._guessed_local: set[str] = set()
        self._needing_encoding: set[str] = set()
        self._bar: Progress | None = None

    @property
    def is_success(self) -> bool:
        """Whether every input has its whole result, and the protection and the pruning that were asked for."""
        problems = ("failed", "deferred", "lacks_pages", "unprotected", "not_pruned")
        return not any(self._counts[problem] for problem in problems)

    @property
    def could_not_prune(self) -> bool:
        return bool(self._counts["not_pruned"])

    @property
    def kept_local_count(self) -> int:
        """How many inputs have stayed local by choice."""
        return self._counts["kept_local"]

    def why_kept_local(self, name: str) -> str | None:
        """Say what keeps an input from the provider, if a tag, the guess or a choice does."""
        if name in self._local_only:
            return "It was kept local, because it has the tag local-only."
        if name in self._guessed_local:
            return (
                "It was kept local, because it may be a file that had to stay local and is gone. "
                "To buy it, name it with --upload-local."
            )
        if name in self._chosen_local:
            return "It was kept local, because local mode was chosen for it. To buy it, use --upload-local."
        return None

    def say(self, text: str, *, err: bool = False) -> None:
        err = err or self._is_stdout_taken
        if self._bar is not None and (err or sys.stdout.isatty()):
            self._bar.console.out(printable(text), highlight=False)
        else:
            click.echo(printable(text), err=err)

    def note(self, text: str) -> None:
        self.say(text, err=True)

    def output_path(self, path: str) -> str:
        """Spell a path within the output folder so that it opens from the working directory."""
        return str(Path(self._folder or "", path))

    @contextlib.contextmanager
    def progress(self, activity: str, total: int | None = None) -> Iterator[None]:
        """On a terminal, show a bar that each finished document advances."""
        console = Console(stderr=True)
        if not console.is_terminal:
            yield
            return
        columns = TextColumn(activity), BarColumn(), *([MofNCompleteColumn()] if total else []), TimeElapsedColumn()
        with Progress(*columns, console=console, transient=True, redirect_stdout=False) as self._bar:
            self._bar.add_task(activity, total=total)
            try:
                yield
            finally:
                self._bar = None

    def finished(self, name: str, entry: Entry, job: Job, *, is_new: bool) -> None:
        """Report a job in a final state. For `is_new`, see `Task`."""
        if job.is_kept_local:
            self.chosen_local(name)
        if job.state != JobState.COMPLETED:
            self._counts["kept_local"] += self._is_kept_local(name, entry) and job.job_id != entry.rest_job_id
            message = sentence(job.message or f"The job was {job.state}")
            message = f"{message} ({job.reason}, job {job.job_id})"
            if job.job_id == entry.rest_job_id:
                self.unchanged(name, entry, why=message)
            else:
                self.failed(name, message)
            return
        self.written("parsed" if is_new else "fetched", name, entry)

    def written(self, outcome: Literal["parsed", "fetched", "copied"], name: str, entry: Entry) -> None:
        """Report an input whose result this run wrote."""
        paths = ""
        if self._folder is not None:
            paths = " -> " + ", ".join(self.output_path(entry.outputs[kind][0]) for kind in self._formats)
        is_local = entry.origin == Origin.LOCAL_PARSER or entry.has_local_kind
        parser = " (local parser)" if is_local else ""
        self.say(f"{outcome:<9} {name}{paths}{parser}")
        self._has_result(outcome, name, entry)

    def unchanged(self, name: str, entry: Entry, *, why: str = "") -> None:
        """Report an input that keeps its result. `why` is the reason that its missing pages were not added."""
        outcome = "not checked" if entry.source in self.why_not_checked else "unchanged"
        self._has_result("incomplete" if entry.lacks_pages else outcome, name, entry)
        if why:
            self.note(f"warning   {name}: The missing pages are not parsed yet. {why}")

    def failed(self, name: str, message: str) -> None:
        self.note(f"failed    {name}: {message}")
        self.problems[name] = Problem("failed", message)
        self._count("failed")

    def not_checked(self, source: str, reason: str) -> None:
        """Note why a URL's document may differ from its result. `source` is its `Input.source`."""
        self.why_not_checked[source] = reason

    def note_unchecked_urls(self) -> None:
        """Give each reason for which URLs have kept an earlier result, once."""
        for reason, names in self._unchecked_names.items():
            others = f" and {count(len(names) - 1, 'other URL')}" if len(names) > 1 else ""
            self.note(f"not checked {names[0]}{others}: {reason}")

    def skipped_empty(self, names: Iterable[str]) -> None:
        for name in sorted(names):
            self.note(f"skipped   {name}: It has no text.")

    def not_pruned(self, message: str) -> None:
        """Report that ``--prune`` was refused, or could not remove a file."""
        self.note(message)
        self._counts["not_pruned"] += 1

    def read_with_ocr(self, pages: int) -> None:
        """Count the pages that OCR read, for the summary."""
        self._counts["ocr_pages"] += pages

    def local_only(self, name: str) -> None:
        """Count an input that must not be uploaded."""
        self._local_only.add(name)

    def chosen_local(self, name: str) -> None:
        """Note an input that is not uploaded because local mode was chosen for it."""
        self._chosen_local.add(name)

    def guessed_local(self, name: str) -> None:
        """Note an input that stays local by a guess. The summary leaves it to `note_guessed_files`."""
        self._guessed_local.add(name)

    def needs_encoding(self, name: str) -> None:
        """Note a file that ``--encoding`` is for, so that the summary can say if it was not used."""
        self._needing_encoding.add(name)

    def unprotected(self, name: str, message: str, *, is_failure: bool) -> None:
        """Report a local-only input with an earlier job that could still be uploaded."""
        self.note(f"warning   {name}: {message}")
        self.unprotected_names.add(name)
        self._counts["unprotected"] += is_failure

    def deferred(self, name: str, job: Job) -> None:
        """Report a job that waits for budget or credits."""
        self.note(f"deferred  {name}: {describe_wait(job)}")
        self.problems[name] = Problem("deferred", describe_wait(job))
        self._count("deferred")
        if job.needs_higher_limit:
            self._counts["over_limit"] += 1
        else:
            self._wait_causes.add(job.waits_for)

    def waiting(self, name: str, message: str | None) -> None:
        """Show why a job is held up, once for all jobs with the same reason."""
        kind = _IDS_AND_NUMBERS.sub("", message or "")
        if kind and kind not in self._wait_messages:
            self._wait_messages.add(kind)
            self.note(f"waiting   {name}: {message}")

    def summary(self, usd_per_credit: Decimal, *, is_server_temporary: bool, cost: Cost = Cost()) -> None:  # noqa: B008
        """Count the outcomes, and show the cost."""
        total, deferred, saved = (format_usd(to_usd(amount, usd_per_credit)) for amount in cost)
        order = ("parsed", "fetched", "copied", "unchanged", "not checked", "incomplete", "deferred", "failed")
        counts = ", ".join(f"{self._counts[name]:,} {name}" for name in order if self._counts[name])
        partial = f", plus {deferred} so far for deferred documents" if cost.deferred else ""
        place = "" if self._folder is None else f" Results are in {self._folder}."
        self.say(f"{counts or '0 parsed'}. Cost: {total}{partial}. Saved: {saved}.{place}")
        raise_it = "PARSEGATE_DAILY_BUDGET_USD" if is_server_temporary else "'parsegate budget set'"
        if self._counts["warned"]:
            self.note(f"See the warnings above for {count(self._counts['warned'], 'result')}.")
        if self._counts["lacks_pages"]:
            self.note(
                f"Pages are missing from {count(self._counts['lacks_pages'], 'result')}, so the exit status is 1."
            )
        self.note_unchecked_urls()
        if self._counts["ocr_pages"]:
            self.note(
                f"OCR read {count(self._counts['ocr_pages'], 'page')}. That text is not verified, so check numbers "
                "and names. --format json has each page's warnings."
            )
        if self._counts["truncated"]:
            self.note(
                f"To get the rest of {count(self._counts['truncated'], 'truncated result')}, run this again when there "
                f"is budget ({raise_it}). Only the missing pages are billed."
            )
        if self._counts["encoding_unused"]:
            self.note(
                f"--encoding does not apply to {count(self._counts['encoding_unused'], 'result')} from LlamaParse. "
                "If letters or signs are wrong, parse such files with --mode local into another output folder."
            )
        for kind, reason in _WHY_LOCAL.items():
            if self._counts[kind]:
                self.note(f"The local parser made {count(self._counts[kind], 'result')}, because {reason}")
        for parser, number in self._stand_ins.items():
            self.note(f"{count(number, 'result')} came from {parser}. A run with LlamaParse replaces such results.")
        self._advise_on_deferred(raise_it)

    def _advise_on_deferred(self, raise_it: str) -> None:
        """Say how to get the deferred results. `raise_it` names the way to raise the budget."""
        if self._counts["over_limit"]:
            documents = count(self._counts["over_limit"], "deferred document")
            self.note(f"Waiting will not help {documents}. Raise the limit ({raise_it}), and run this again.")
        if WaitCause.CREDITS in self._wait_causes:
            self.note(f"To get the deferred results, {ADD_CREDITS}, and run this again after their start.")
        if WaitCause.BUDGET in self._wait_causes:
            self.note(
                f"To get the deferred results, run this again after their start, or with more budget ({raise_it})."
            )
        if self._wait_causes and self._wait_causes.isdisjoint({WaitCause.CREDITS, WaitCause.BUDGET}):
            self.note(
                "To get the deferred results, see above what they wait for, and run this again after their start."
            )

    def _has_result(self, outcome: str, name: str, entry: Entry) -> None:
        warnings = [warning for warning in entry.warnings if warning not in _WARNINGS_IN_SUMMARY]
        for warning in warnings:
            self.note(f"warning   {name}: {warning}")
        self._counts["warned"] += bool(warnings)
        self._counts["lacks_pages"] += entry.lacks_pages
        if entry.source in self.why_not_checked and outcome != "parsed":
            self._unchecked_names[self.why_not_checked[entry.source]].append(name)
        self._counts["truncated"] += bool(entry.remaining_pages)
        is_routed_locally = entry.is_all_local and entry.origin != Origin.LOCAL_PARSER
        is_from_provider = not entry.is_all_local and entry.origin != Origin.LOCAL_PARSER
        self._counts["encoding_unused"] += is_from_provider and name in self._needing_encoding
        if entry.local_kind is not None:
            self._counts[entry.local_kind] += 1
        elif self._is_kept_local(name, entry):
            self._counts["kept_local"] += 1
        elif not self._has_own_note(name) and not is_routed_locally and (parser := _STAND_INS.get(entry.origin)):
            self._stand_ins[parser] += 1
        self._count(outcome)

    def _is_kept_local(self, name: str, entry: Entry) -> bool:
        return name in self._chosen_local and not self._has_own_note(name) and entry.origin == Origin.LOCAL_PARSER

    def _has_own_note(self, name: str) -> bool:
        return name in self._local_only or name in self._guessed_local

    def _count(self, outcome: str) -> None:
        self._counts[outcome] += 1
        if self._bar is not None:
            self._bar.advance(self._bar.task_ids[0])
