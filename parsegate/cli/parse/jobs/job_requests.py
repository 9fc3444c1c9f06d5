"""Makes the requests that `decide` chooses, and records their outcome.

Each input gets exactly one job, however often the command is interrupted and repeated. The idempotency key is derived
from the input, and the server remembers such a key for as long as it keeps the document. A submission whose response
was never recorded therefore returns the same job when it is repeated.
"""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from domain.job.callers import new_command_id
from domain.job.local_only import with_local_only_tag
from domain.job.local_switch import PROVIDER_MODES
from domain.job.states import FROM_LOCAL_PARSER
from domain.result.page_warnings import OCR_WARNING
from domain.settings import Mode
from parsegate.cli.local_memory.notes import HAS_BECOME_LOCAL
from parsegate.cli.local_mode import OVERTAKEN
from parsegate.cli.parse.decisions.actions import Action, Decision, Reason
from parsegate.cli.parse.decisions.decision import decide, decide_for_earlier_job, is_redo, needs_another_key
from parsegate.cli.parse.decisions.facts import Facts, Run
from parsegate.cli.parse.decisions.outdated_results import OUTDATED_WARNING, RENEWAL_WARNINGS, note_version
from parsegate.cli.parse.jobs.fetched_urls import check_fetch
from parsegate.cli.parse.jobs.marked_copies import refuse_marked_copy
from parsegate.cli.parse.kept_local.run_memory import OpenMemory
from parsegate.cli.parse.plan.fingerprints import Fingerprints
from parsegate.cli.parse.plan.planner import Task, file_signature
from parsegate.cli.parse.pricing.quote import is_quoted_as_long_sheet, is_renewal_free
from parsegate.cli.parse.record.manifest import Entry, Manifest, Origin
from parsegate.cli.parse.results.paid_results import find_paid_results, would_lose_pages
from parsegate.cli.parse.results.writer import FileFailed, Writer
from parsegate.cli.parse.server.interface import Server, trial_name
from parsegate.cli.parse.server.records import Job
from parsegate.cli.parse.urls.stored_files import NotChecked
from parsegate_client import APIError, Conflict
from parsegate_client import Job as ClientJob

MAX_USED_KEYS: Final = 20
"""How many of an input's idempotency keys one run tries. Each try uploads the file to the server."""
PAID_RESULT_STAYS: Final = (
    "Its paid result has other options, pages or formats than this run asks for. It stays, because this run would "
    "only replace it with a local or simulated one. Parse it with LlamaParse, or use another output folder."
)
_ONLY_IF_LOCAL: Final[dict[str, Any]] = {"only_if_local": True}
_REFUSALS: Final = {
    Reason.WOULD_LOSE_PAID_RESULT: PAID_RESULT_STAYS,
    Reason.WOULD_LOSE_PAID_PAGES: (
        "It has a paid result of the whole document, which a result of only some pages would replace. "
        "To get those pages, use another output folder."
    ),
    Reason.OTHER_ROUTING: "Its document was parsed with routing, which is now off. Use another --document-id.",
    Reason.RETRY_NOT_FREE: (
        "Its document has no result, and going on with its last job could upload it. "
        "To parse it locally, use another --document-id."
    ),
}


class Unchanged(Exception):
    """The input keeps the result that it has. The message, if any, says why its missing pages were not added."""


class Copied(Exception):
    """The input got a copy of another input's written result, and has no job on the server."""


class Jobs:
    """The thread-safe steps of a task.

    They raise `FileFailed`, `Unchanged`, `NotChecked`, `Copied` or the client's errors.
    """

    def __init__(
        self,
        server: Server,
        manifest: Manifest,
        writer: Writer,
        memory: OpenMemory,
        fields: Mapping[str, Any],
        *,
        retry_all: bool,
        is_routed: bool,
    ) -> None:
        self._server = server
        self._manifest = manifest
        self.writer = writer
        self._memory = memory
        self.is_routed = is_routed
        self._fields = fields
        self._run = Run(
            server.origin,
            retry_all=retry_all,
            split=bool(fields.get("split")),
            is_routed=is_routed,
            has_mode_real=fields.get("mode") == Mode.REAL,
            has_document_id="document_id" in fields,
            verifies_pages=server.verifies_pages,
            local_version=server.local_version,
            is_local_only=False,
            uploads_local=server.mode.uploads_local,
            sends_any_file="documents_only" not in fields,
            server_mode=server.active_mode,
        )

    def preview(self, task: Task) -> Decision:
        """Return what `start` would do. This changes nothing on the server or in the output folder."""
        run = self._run_for(task)
        facts = self._facts(task)
        decision = decide(task.entry, run, facts)
        if_free = decide(task.entry, run, replace(facts, is_renewal_free=True))
        if if_free.reason is Reason.OUTDATED and facts.result is not None:
            task.is_renewal_free = is_renewal_free(self._server.client, facts.result, task)
        return if_free if task.is_renewal_free else decision

    def resume(self, task: Task, job: Job, request: Entry) -> bool:
        """Give the task a job that its entry lacks, if that is for the same request. Return whether it is."""
        entry = task.entry
        wanted = (entry.name, task.fingerprints.request, self._run_for(task).origin)
        if job.job_id == entry.job_id or (request.name, request.fingerprint, request.origin) != wanted:
            return False
        task.entry = replace(request, source=entry.source, label=entry.label)
        task.entry.forget_job()
        task.entry.job_id = job.job_id
        task.entry.document_id = job.document_id
        task.entry.selection = task.fingerprints.selection
        return True

    def start(self, task: Task) -> Job:
        """Find or create the task's job, and write its result if it has completed."""
        entry = task.entry
        facts = self._facts(task)
        run = self._run_for(task)
        decision = decide(entry, run, facts)
        if facts.jobs and is_redo(facts.jobs[0], entry):
            entry.origin = run.origin
        return self._carry_out(task, decision)

    def check(self, task: Task) -> Job:
        """Fetch the task's job, and write its result if it has completed."""
        return self._record(task, self._server.job(task.job_id))

    def _run_for(self, task: Task) -> Run:
        run = replace(self._run, encoding=task.encoding)
        if not task.stays_local:
            return run
        return replace(
            run,
            origin=Origin.LOCAL_PARSER,
            is_local_only=task.is_local_only,
            is_kept_local=task.is_kept_local and not task.is_non_document,
            is_non_document=task.is_non_document,
        )

    def _find_copy(self, task: Task) -> Entry | None:
        origin = self._run_for(task).origin
        for other in self._manifest.by_content(task.fingerprints.content):
            if other.origin <= Origin.SIMULATOR:
                break
            is_good_enough = other.origin >= origin and task.fingerprints.is_served_by(other, origin)
            if other.name != task.entry.name and other.is_paid and is_good_enough and self.writer.can_copy(other):
                return other
        return None

    def _paid_results(self, task: Task) -> list[Entry]:
        return find_paid_results(self._manifest, task.entry.name, task.fingerprints.content)

    def _facts(self, task: Task) -> Facts:
        entry = task.entry
        paid = self._paid_results(task)
        replaced = (result for result in paid if result.job_id != entry.job_id)
        facts = Facts(
            has_copy=self._find_copy(task) is not None,
            has_paid_files=bool(paid),
            would_lose_pages=any(would_lose_pages(result, task.fingerprints.page_ranges) for result in replaced),
        )
        if entry.job_id is None:
            return facts
        jobs = self._server.jobs_of(entry.document_id)
        has_local_pages = entry.origin == Origin.LOCAL_PARSER or any(job.local_version for job in jobs)
        may_be_renewed = has_local_pages and entry.may_be_outdated(self._server.local_version)
        may_be_retried = any(not job.is_completed for job in jobs)
        is_truncated = any(job.is_completed and job.truncated for job in jobs)
        failed = [job for job in jobs[:1] if job.has_ended and not job.is_completed]
        has_other_terms = any(job.sends_any_file != self._run.sends_any_file for job in failed)
        return replace(
            facts,
            jobs=jobs,
            has_long_sheet=has_other_terms and self._has_long_sheet(task),
            has_encoded_text=may_be_retried and task.input.has_encoded_text(),
            has_truncated_source=is_truncated and task.input.has_encoded_text(),
            is_renewal_free=task.is_renewal_free,
            is_edited=may_be_renewed and self.writer.has_edits(entry),
            is_written=self.writer.is_complete(entry),
            is_on_other_server=self._server.is_other(entry.server),
        )

    def _carry_out(self, task: Task, decision: Decision) -> Job:
        if decision.result is not None:
            self._record(task, decision.result)
        creates_job = decision.action in {Action.SUBMIT, Action.RETRY}
        if creates_job and (problem := self._find_restriction(task, decision)):
            raise FileFailed(problem) if decision.result is None else Unchanged(problem)
        match decision.action:
            case Action.SUBMIT:
                return self._submit(task, decision)
            case Action.RETRY:
                return self._retry(task, decision)
            case Action.COLLECT:
                assert decision.job is not None
                job = self._collect(task, decision.job.job_id, keeps_result=decision.result is not None)
                _warn_of_renewal(task, decision)
                return job
            case Action.COPY:
                self._copy(task)
                raise Copied
            case Action.KEEP:
                _warn_of_renewal(task, decision)
                raise Unchanged
            case Action.REFUSE:
                raise FileFailed(_REFUSALS.get(decision.reason) or self._describe_other_server(task.entry))

    def _find_restriction(self, task: Task, decision: Decision) -> str | None:
        """Say why a file must not get the paid job that the plan has. A long run reaches it hours after the plan."""
        if self._run_for(task).origin == Origin.LOCAL_PARSER:
            return None
        if self._server.mode.is_overtaken(self._server.client):
            return OVERTAKEN
        if self._memory.has_become_local(task.input):
            return HAS_BECOME_LOCAL
        return refuse_marked_copy(self._memory.places, self._server.client, task, decision, self._fields)

    def _submit(self, task: Task, decision: Decision) -> Job:
        entry = task.entry
        if decision.repeats_request:
            entry.generation += 1
        entry.forget_job()
        self.writer.check(entry)
        job = self._send_with_usable_key(task)
        if job.correlation_id == task.correlation_id:
            task.is_new = True
            return self._record(task, job)
        facts = Facts(jobs=self._server.jobs_of(job.document_id))
        decision = decide_for_earlier_job(job, entry, self._run_for(task), facts)
        if decision.action is Action.RETRY and job.paid_pages and self._is_for_raw_source(task, job):
            # The retry would buy more of it, although the file was quoted as free.
            raise FileFailed("Its document was parsed as raw source. To read it for free, use another --document-id.")
        return self._carry_out(task, decision)

    def _retry(self, task: Task, decision: Decision) -> Job:
        assert decision.job is not None
        keeps_result = decision.result is not None
        self.writer.check(task.entry)
        self._manifest.add_request(decision.job.job_id, task.entry)
        flags = self._retry_flags(task, decision.job, decision.result)
        try:
            retry = self._server.client.retry(decision.job.job_id, request_id=new_command_id(), **flags)
        except Conflict as error:
            if keeps_result:
                raise Unchanged(str(error)) from None
            raise
        task.is_new = True
        return self._collect(task, retry.job_id, keeps_result=keeps_result)

    def _retry_flags(self, task: Task, job: Job, result: Job | None) -> dict[str, Any]:
        """What a retry says about local mode, so that the server does what the quote said."""
        run = self._run_for(task)
        if run.origin != Origin.LOCAL_PARSER:
            choices, entry = self._memory.choices, task.entry
            has_choice = entry.source in choices.recorded or entry.content in choices.chosen
            is_listed = has_choice or self._manifest.local_guesses.has(entry.source, entry.content)
            # A result with some paid pages takes its file off the lists, although the rest has stayed local.
            is_chosen = is_listed or (result is not None and result.is_kept_local)
            flags: dict[str, Any] = {"upload_local": True} if is_chosen and run.uploads_local else {}
            if self._server.mode.given in PROVIDER_MODES and job.mode in PROVIDER_MODES:
                flags["mode"] = job.mode  # The run asks for the provider again, also after a switch to local mode.
            return flags
        is_routed_renewal = task.entry.origin != Origin.LOCAL_PARSER and not job.stays_local
        if is_routed_renewal:
            return {}
        mode = self._server.mode
        return mode.keep_local_fields if task.stays_local or mode.is_local_by_choice else _ONLY_IF_LOCAL

    def _collect(self, task: Task, job_id: str, *, keeps_result: bool) -> Job:
        """Make a job the one that the task waits for. With `keeps_result`, the entry keeps its result meanwhile."""
        entry = task.entry
        if keeps_result:
            entry.rest_job_id = job_id
            self._manifest.save(entry)
        job = self._server.job(job_id)
        if entry.is_unfinished or job_id == entry.rest_job_id or not job.has_ended:
            task.is_new = True
        return self._record(task, job)

    def _copy(self, task: Task) -> None:
        source = self._find_copy(task)
        if source is None:
            raise FileFailed("The result that it needs changed during this run. Run the command again.")
        if source.job_id != task.entry.job_id:
            task.entry = task.entry.with_job_of(source)
        self.writer.copy(source, task.entry)
        self._end_guess(task.entry)
        if self._is_known_outdated(source):
            task.renewal_warning = OUTDATED_WARNING

    def _is_known_outdated(self, entry: Entry) -> bool:
        if not entry.may_be_outdated(self._server.local_version):
            return False
        job = self._server.find_job(str(entry.job_id))
        return job is not None and job.is_outdated

    def _record(self, task: Task, job: Job) -> Job:
        """Save the job's state in the entry, and write its result if it has completed."""
        if task.input.is_url:
            self._check_fetch(task, job)
        entry = task.entry
        if job.job_id == entry.rest_job_id and not job.is_completed:
            return job  # The entry keeps its result.
        if (entry.job_id, entry.state) != (job.job_id, job.state):
            self._save_state(entry, job)
        if job.is_completed:
            self._write_result(task, job)
        return job

    def _check_fetch(self, task: Task, job: Job) -> None:
        """`check_fetch`. The task fails if the result that stays is not one that this run asks for."""
        try:
            check_fetch(self._manifest, self._server.client, task.input.source, job)
        except NotChecked as reason:
            earlier = self._manifest.by_source(task.input.source)
            assert earlier is not None
            task.entry = replace(earlier, rest_job_id=job.job_id)  # It is not saved, but the cost includes that job.
            revision = self._manifest.urls.get(earlier.source).revision
            fingerprints = Fingerprints(
                earlier.content, task.input.filename, self._fields, is_routed=self.is_routed, revision=revision
            )
            origin = self._run_for(task).origin
            is_wanted = earlier.origin >= origin and fingerprints.is_served_by(earlier, origin)
            if is_wanted and self.writer.is_complete(earlier):
                raise
            raise FileFailed(str(reason)) from None

    def _save_state(self, entry: Entry, job: Job) -> None:
        if entry.job_id != job.job_id:
            entry.outputs = {}
            entry.rest_job_id = entry.provenance = None
            entry.missing_pages = []
        entry.job_id = job.job_id
        entry.document_id = job.document_id
        entry.state = job.state
        entry.reason = job.reason
        entry.is_local_only = job.is_local_only
        has_local_result = job.has_ended and job.has_fallback_pages
        if has_local_result or (job.is_kept_local and not job.paid_pages):
            entry.origin = Origin.LOCAL_PARSER
        elif entry.origin == Origin.LOCAL_PARSER and job.paid_pages:
            entry.origin = self._server.provider_origin  # A redo or a retry has bought it.
        is_choice = job.is_kept_local and not self._memory.choices.has_ended(entry.content)
        if is_choice and not self._manifest.local_guesses.has(entry.source):
            self._memory.chosen_inputs.add([(entry, entry.content)])
        self._manifest.save(entry)
        if job.has_ended:
            self._manifest.remove_request(job.request_id)

    def _write_result(self, task: Task, job: Job) -> None:
        entry = task.entry
        entry.warnings = list(job.warnings)
        entry.remaining_pages = job.remaining_pages if job.truncated else None
        note_version(entry, job, self._server.local_version)
        task.renewal_warning = OUTDATED_WARNING if job.is_outdated else None
        task.is_rest_kept_local = job.is_kept_local and job.paid_pages > 0 and not task.is_local_only
        entry.parsed_pages = job.parsed_pages or 0
        entry.is_all_local = job.is_all_local
        entry.provenance = job.provenance
        entry.local_kind = job.local_kind
        entry.missing_pages = job.missing_pages
        if task.fingerprints.is_same_work(entry):
            entry.result_fingerprint = task.fingerprints.of_result(entry, job)
            entry.selection = task.fingerprints.selection
        if entry.origin <= Origin.SIMULATOR and self._paid_results(task):
            raise FileFailed(PAID_RESULT_STAYS)  # The job was for the provider, but the server fell back.
        if not self.writer.is_complete(entry):
            task.ocr_pages = self._count_ocr_pages(job)
        self.writer.write(entry, may_have_files=job.provenance not in FROM_LOCAL_PARSER)
        self._end_guess(entry)

    def _end_guess(self, written: Entry) -> None:
        if written.is_paid:
            self._manifest.forget_guess(written.source, written.content)

    def _count_ocr_pages(self, job: Job) -> int:
        """Only the pages of PDFs and images are counted exactly, and routing never uses OCR."""
        if job.pages_guessed or not job.has_fallback_pages:
            return 0
        return sum(OCR_WARNING in page.get("warnings", ()) for page in self._server.pages_of(job.job_id))

    def _describe_other_server(self, entry: Entry) -> str:
        if self._server.is_scratch:
            return f"Its job {entry.job_id} was sent to LlamaParse. Run this without --mode local to get the result."
        if self._server.name == trial_name(entry.server):
            return (
                f"Its job {entry.job_id} is live work, which the simulator never takes over. "
                "Run this without the simulator, or use another output folder."
            )
        return (
            f"Its job {entry.job_id} is on another server ({entry.server}). Set PARSEGATE_URL or "
            "PARSEGATE_DATA_DIR to that one, or use another output folder to pay for it again."
        )

    def _send_with_usable_key(self, task: Task) -> Job:
        entry = task.entry
        run = self._run_for(task)
        entry.origin = run.origin
        entry.server = self._server.name
        entry.encoding = task.encoding
        entry.fingerprint = task.fingerprints.request
        entry.selection = task.fingerprints.selection
        for _ in range(MAX_USED_KEYS):
            self._manifest.add_request(task.correlation_id, entry)
            try:
                job = self._send(task)
            except APIError as error:
                # The key's document was deleted, or was submitted with other tags or another encoding.
                if error.code != "idempotency_key_reused" or run.has_document_id:
                    raise
            else:
                if job.correlation_id == task.correlation_id:
                    return job  # It is new, so another key would only give another one like it.
                gets_free_job = not run.has_document_id and (
                    self._is_for_raw_source(task, job) or self._is_cut(task, job)
                )
                if not gets_free_job and not needs_another_key(job, run, self._find_retry(job)):
                    return job
            entry.generation += 1
        self._manifest.save(entry)
        raise FileFailed("Its earlier jobs were deleted. Run the command again to create a new one.")

    def _find_retry(self, job: Job) -> Job | None:
        """A key brings back a document's first job, which may have been retried if it ended without a result."""
        if job.is_completed or not job.has_ended:
            return None
        return next((other for other in self._server.jobs_of(job.document_id) if other.redoes is not None), None)

    def _is_for_raw_source(self, task: Task, job: Job) -> bool:
        """Whether a key brought back a job that an earlier release priced for the source of encoded text."""
        is_priced = job.estimate_credits is not None
        return is_priced and not job.is_encoded_text and self.passes_over_paid_jobs(task)

    def _is_cut(self, task: Task, job: Job) -> bool:
        """Whether a key brought back a paid result of a long sheet, which a new job reads whole and for free."""
        is_earlier_result = job.correlation_id != task.correlation_id and job.is_completed and job.paid_pages > 0
        return is_earlier_result and not self._run.sends_any_file and self._has_long_sheet(task)

    def _has_long_sheet(self, task: Task) -> bool:
        return is_quoted_as_long_sheet(self._server.client, task, self._fields)

    def passes_over_paid_jobs(self, task: Task) -> bool:
        """Whether the input is encoded text that is quoted as free, so no earlier job for its source may go on."""
        return not self._run.has_mode_real and task.input.has_encoded_text()

    def _send(self, task: Task) -> Job:
        item = task.input
        fields = {**self._fields, "correlation_id": task.correlation_id, "idempotency_key": self.key(task)}
        fields["encoding"] = task.encoding
        fields |= self._local_fields(task)
        if task.is_guessed:
            fields.pop("mode", None)  # ``--mode real`` does not lift a guess.
        if item.is_url:
            return self._with_details(self._server.client.submit(item.location, **fields))
        try:
            with open(item.location, "rb") as file:
                _check_is_unchanged(task)
                submitted = self._server.client.submit(file, filename=item.filename, **fields)
            _check_is_unchanged(task)
        except OSError as error:
            raise FileFailed(f"Cannot read it: {error.strerror}.") from None
        return self._with_details(submitted)

    def _local_fields(self, task: Task) -> dict[str, Any]:
        """What a submission adds to the run's fields, so that the server does what the quote said."""
        mode = self._server.mode
        if task.is_local_only:
            return {"tags": with_local_only_tag(self._fields.get("tags", ()))}
        if task.is_kept_local:
            return mode.keep_local_fields
        if mode.is_local and not mode.is_local_by_choice:
            return _ONLY_IF_LOCAL
        if mode.has_upload_flag and self._run.has_document_id and not task.is_non_document:
            return {"upload_local": True}  # No other key would give the document another job.
        return {}

    def _with_details(self, submitted: ClientJob) -> Job:
        """The client returns only a job's ids and state if the server stopped right after the submission."""
        is_described = "filename" in submitted.raw
        return Job.from_json(submitted.raw) if is_described else self._server.job(submitted.job_id)

    def key(self, task: Task) -> str:
        """Return the idempotency key for the task's submission."""
        entry = task.entry
        # A URL's content may change, so a new output folder gets a new result. So does a request for no caching.
        is_fresh = task.input.is_url or self._fields.get("options", {}).get("disable_cache")
        scope = self._manifest.folder_id if is_fresh else None
        request, origin = task.fingerprints.request, self._run_for(task).origin
        parts = [entry.name, request, origin, entry.generation, scope, self._fields.get("document_id")]
        return f"parse-{hashlib.sha256(json.dumps(parts).encode()).hexdigest()}"


def _warn_of_renewal(task: Task, decision: Decision) -> None:
    """Say why an outdated result stays, if the decision has such a reason."""
    if decision.reason in RENEWAL_WARNINGS:
        task.renewal_warning = RENEWAL_WARNINGS[decision.reason]


def _check_is_unchanged(task: Task) -> None:
    if file_signature(task.input.location) != task.signature:
        raise FileFailed("The file changed during this run. Run the command again.")
