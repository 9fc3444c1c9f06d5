"""A user's steps with ``parse`` and ``compare``. These invariants are checked after each step:

1. After a successful run, each input's outputs are of its current bytes and the options in effect.
2. No run destroys a user's edit, or a paid result unless its own input gets one that the user asked for.
3. No page is billed while the server or the output folder has it, and no run advises deleting a paid one.
4. Bytes that the output folder or the server knows as local-only are never uploaded. No run lets an unsent job of
   its output folder upload a file that it excludes or no longer finds. A run's own server sends only its inputs.
5. A run that has a server to itself, its own or a running one, prints as its cost everything that the provider billed
   during it, or says what it leaves out. That is at most the price that it showed first, and includes no unsent job
   that it replaced.
6. Only ``--prune`` removes a result without replacing it, and only if its file is gone from the named folder or is
   excluded. After a successful run, no such result is left unless it was edited.
7. An index that follows the lines of ``--json`` equals the output folder, whatever ran or was killed in between.
"""

import hashlib
import json
import re
import shutil
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

from domain.errors import RequestRejected
from domain.job.states import ATTEMPT_FINAL, FINAL
from domain.settings import Routing
from models.jobs.records import get_job
from models.tables import Attempt
from parsegate.cli.local_memory.log import path_key
from tests.integration.folders.indexer import Indexer
from tests.integration.folders.outputs import EDIT, SUFFIXES, names, read_outputs, recorded
from tests.integration.folders.site import stamp_text
from tests.support.samples.mixed_pdfs import mixed_pdf

RULE = {"filename_match_glob": "c*", "parsing_conf": {"tier": "agentic_plus"}}
OPTIONS = {
    "none": {},
    "images": {"output_options": {"images_to_save": ["layout"]}},
    "rule": {"processing_options": {"auto_mode_configuration": [RULE]}},
}
"""Routing is off with all but the first."""
UNSENT = {"received", "deferred", "reserved"}
MAX_CREDITS = 50
"""The price of a document on the most expensive tier."""


class Broken(AssertionError):
    def __init__(self, invariant, detail):
        super().__init__(f"Invariant {invariant} is broken: {detail}")
        self.invariant = invariant


def start_spending(site):
    """Pay for a document once. Only a budget that has paid for something defers a job instead of rejecting it."""
    if site.billed() < MAX_CREDITS:
        history = History(site)
        history.write("in2/first.pdf")
        history.parse(Request(path="in2", output="first", tier="agentic_plus"))
        history.remove("in2/first.pdf")


def require(invariant, holds, detail):
    if not holds:
        raise Broken(invariant, detail)


@dataclass(frozen=True)
class Request:
    """A command line. `setting` is PARSEGATE_ROUTING. Without an `output`, the command is ``compare``."""

    path: str = "in"
    output: str | None = "out"
    tier: str = "cost_effective"
    options: str = "none"
    formats: tuple[str, ...] = ("markdown",)
    routing: str | None = None
    setting: str = "provider"
    has_tag: bool = False
    exclude: str | None = None
    is_local: bool = False
    is_split: bool = False
    uploads_local: bool = False
    prunes: bool = False
    as_json: bool = False

    @property
    def command(self):
        return "compare" if self.output is None else "parse"

    @property
    def arguments(self):
        exclusion = [] if self.exclude is None else ["--exclude", self.exclude]
        if self.output is None:
            return [self.path, "-o", "report.html", "--tier", self.tier, *exclusion]
        arguments = [self.path, "-o", self.output, "--tier", self.tier, "--options", json.dumps(OPTIONS[self.options])]
        arguments += [f"--format={kind}" for kind in self.formats]
        if self.routing is not None:
            arguments += ["--routing", self.routing]
        if self.has_tag:
            arguments += ["--tag", "local-only"]
        if self.is_local:
            arguments += ["--mode", "local"]
        if self.uploads_local:
            arguments += ["--upload-local"]
        if self.is_split:
            arguments += ["--split"]
        if self.prunes:
            arguments += ["--prune"]
        if self.as_json:
            arguments += ["--json"]
        return arguments + exclusion

    def stamp(self, filename):
        has_rule = self.options == "rule" and filename.startswith("c")
        return stamp_text(self.tier, self.options, "agentic_plus" if has_rule else self.tier)

    def is_served_by(self, output, filename):
        is_routed = (self.routing or self.setting) == "auto" and self.options == "none"
        return output.stamp == self.stamp(filename) and (output.is_all_paid or is_routed)


@dataclass
class Run:
    """What was true when a run started. Its jobs are judged by this, whenever they are billed."""

    request: Request
    inputs: dict[Path, str]
    held: list[dict]
    forbidden: set[str]
    excluded: set[Path]
    price: int = 0
    billed: int = 0

    def holds(self, document, filename):
        """Whether one name had every wanted format of a result that serves the request."""

        def serves(output):
            is_whole = output is not None and not output.is_edited and output.has_images
            return is_whole and output.document == document and self.request.is_served_by(output, filename)

        return any(
            serves(output)
            and all(serves(outputs.get(path.with_suffix(SUFFIXES[kind]))) for kind in self.request.formats)
            for outputs in self.held
            for path, output in outputs.items()
        )


class History:
    """Takes steps in the current directory. Each document has an easy page and a hard one."""

    def __init__(self, site, *, is_own_server=False, has_late_bills=False):
        self.site = site
        self.log = [f"is_own_server={is_own_server}, has_late_bills={has_late_bills}"]
        self._prefix = f"doc{uuid4().hex[:8]}"
        self._documents = {}
        self._runs = {}
        self._paid_pages = {}
        self._owners = {}
        self._tagged = set()
        self._sealed = set()
        self._sent = set()
        self._interrupted = None
        self._folders = {}
        self._indexer = Indexer()
        self._was_stopped = False
        site.is_own_server = is_own_server
        site.has_late_bills = False
        site.set_key(True)
        site.clear()
        site.has_late_bills = has_late_bills
        self._seen = len(site.provider_jobs())
        self._billed_at_start = site.billed()

    def inputs(self, path=None):
        """Return the document in each input file."""
        folders = [Path(path)] if path else [Path("in"), Path("in2")]
        files = (file for folder in folders for file in ([folder] if folder.is_file() else folder.glob("*.pdf")))
        return {file.absolute(): self._document_in(file) for file in sorted(files)}

    def write(self, path):
        """Add or edit an input."""
        document = f"{self._prefix}n{len(self._documents)}"
        self.log.append(f"write({str(path)!r})  # {document}")
        content = mixed_pdf("pT", document)
        self._documents[hashlib.sha256(content).hexdigest()] = document
        Path(path).parent.mkdir(exist_ok=True)
        Path(path).write_bytes(content)

    def copy(self, source, target):
        self.log.append(f"copy({str(source)!r}, {str(target)!r})")
        Path(target).parent.mkdir(exist_ok=True)
        shutil.copy(source, target)

    def rename(self, source, target):
        self.log.append(f"rename({str(source)!r}, {str(target)!r})")
        Path(target).parent.mkdir(exist_ok=True)
        Path(source).replace(target)

    def remove(self, path):
        """Delete an input or an output."""
        self.log.append(f"remove({str(path)!r})")
        self._interrupted = None
        Path(path).unlink()
        self._indexer.forget(path)

    def remove_folder(self, folder):
        """Delete an output folder with its record. A new one of that name is another folder."""
        self.log.append(f"remove_folder({folder!r})")
        self._interrupted = None
        shutil.rmtree(folder, ignore_errors=True)
        self._indexer.forget(folder)
        self._tagged = {pair for pair in self._tagged if pair[0] != folder}
        self._owners = {target: paths for target, paths in self._owners.items() if target.parts[0] != folder}
        for folders in self._folders.values():
            if folder in folders:
                folders.add("deleted")

    def edit_output(self, path):
        self.log.append(f"edit_output({str(path)!r})")
        self._interrupted = None
        with open(path, "ab") as file:
            file.write(EDIT)

    @contextmanager
    def running_server(self):
        """Keep a server running for some steps."""
        was_own, self.site.is_own_server = self.site.is_own_server, False
        yield
        self.site.is_own_server = was_own

    def set_key(self, has_key):
        self.log.append(f"set_key({has_key})")
        self.site.set_key(has_key)

    def delete_at_server(self, choose=list):
        jobs = choose(self.site.jobs())
        self.log.append(f"delete_at_server()  # {[job['filename'] for job in jobs]}")
        self.site.delete(jobs)
        deleted = {job["document_id"] for job in jobs}
        self._paid_pages = {page: owner for page, owner in self._paid_pages.items() if owner not in deleted}

    def finish_jobs(self):
        """Let the jobs of a killed run go on, as on a server that keeps running."""
        self.log.append("finish_jobs()")
        self.site.finish_jobs()
        self._check_bills()

    def advance_jobs(self, steps):
        """Let the jobs of a killed run get as far as they might have before it ended."""
        self.log.append(f"advance_jobs({steps})")
        self.site.advance_jobs(steps)
        self._check_bills()

    def redo(self):
        self.log.append("redo()")
        self.site.http.post("/v1/redo", json={"provenance": "mock"}).raise_for_status()
        self._runs |= {job["job_id"]: None for job in self.site.jobs() if job["job_id"] not in self._runs}
        self.finish_jobs()

    def compare(self, request=Request(), kill_at=None, budget=None):
        """Run ``compare`` with a request's inputs and tier. It pays for each document's easy page."""
        request = Request(request.path, output=None, tier=request.tier, exclude=request.exclude)
        self.log.append(f"compare({request}, kill_at={kill_at}, budget={budget})")
        return self._run(self._start(request, {}), kill_at, budget, expected=(RequestRejected,))

    def parse(self, request=Request(), kill_at=None, budget=None):
        """Run the command. `budget` is the credits that are left for it."""
        self.log.append(f"parse({request}, kill_at={kill_at}, budget={budget})")
        before = read_outputs(request.output)
        run = self._start(request, before)
        stale = self._stale(run, before)
        if request.as_json:
            self._indexer.begin(request.output)
        outcome = self._run(run, kill_at, budget, expected=() if run.inputs else (RequestRejected,))
        after = read_outputs(request.output)
        pruned = stale - after.keys() if request.prunes else set()
        self._check_pruning(run, outcome, {path: before[path] for path in pruned}, after)
        self._check_nothing_is_destroyed(run, {path: before[path] for path in before.keys() - pruned}, after)
        for path in pruned:
            self._owners.pop(path, None)
        if request.as_json:
            self._check_index(run, outcome)
        if outcome.status == 0:
            self._check_outputs(run, after)
        elif outcome.status is not None:
            has_edit = any(output.is_edited for output in before.values())
            is_local = any(self._is_local(request, path) for path in run.inputs)
            may_lose_paid_result = is_local and not self._sent.isdisjoint(run.inputs.values())
            is_stopped = budget is not None or not run.inputs
            require(1, has_edit or may_lose_paid_result or is_stopped, "the run failed without a cause")
        return outcome

    def _stale(self, run, outputs):
        """The unedited outputs of files in the run's folder that are not its inputs."""
        folder = Path(run.request.path).absolute()
        stale = {
            name for path, name in names(run.request.output).items() if path.parent == folder and path not in run.inputs
        }
        return {path for path, output in outputs.items() if path.with_suffix("") in stale and not output.is_edited}

    def _check_pruning(self, run, outcome, pruned, after):
        name_of = names(run.request.output)
        for target, old in pruned.items():
            for path in (path for path, document in run.inputs.items() if document == old.document):
                own = [output for found, output in after.items() if found.with_suffix("") == name_of[path]]
                has_result = any(output.document == old.document for output in own)
                require(6, has_result, f"{target} was pruned before {path.name} had its result")
        if run.request.prunes and outcome.status == 0 and "one that is as good" not in outcome.output:
            require(6, not self._stale(run, after), "a stale result was not pruned")

    def _check_index(self, run, outcome):
        self._indexer.follow(outcome.lines)
        if outcome.status is not None and run.inputs:
            sources = {Path(line["source"]).absolute() for line in outcome.lines}
            require(7, sources >= run.inputs.keys(), "an input has no line")
            missed = self._indexer.differences(run.request.output)
            require(7, not missed, f"the index has missed {missed}")

    def _run(self, run, kill_at, budget, expected):
        request = run.request
        waiting = [job for job in self.site.jobs() if job["state"] not in FINAL]
        self.site.billed()
        settled = self._settled()
        ended = self._ended()
        sent_before = len(self.site.provider_jobs())
        with self.site.budget(budget):
            outcome = self.site.run(
                request.command,
                *request.arguments,
                routing=Routing(request.setting),
                kill_at=kill_at,
                expected=expected,
            )
        self.log += [f"    # {line}" for line in outcome.output.splitlines()]
        run.price = outcome.price
        jobs = self.site.jobs()
        self._runs |= {job["job_id"]: run for job in jobs if job["job_id"] not in self._runs}
        self._interrupted = run if outcome.status is None else None
        for job_id in re.findall(r"jobs delete (\S+)' removes it sooner", outcome.output):
            document_id = str(get_job(job_id).document_id)
            require(3, document_id not in self._paid_pages.values(), "the run advises deleting paid pages")
        sent = self.site.provider_jobs()[sent_before:]
        for provider_job in sent if self.site.is_own_server else ():
            is_input = self._documents[provider_job.source.sha256] in run.inputs.values()
            require(4, is_input, f"the run's own server sent {provider_job.name}, which is not its input")
        if outcome.status is not None:
            self._remember_tags(run, jobs)
            self._check_plan(run, waiting, sent)
        self._check_bills()
        if outcome.status is not None:
            self._check_cost(outcome, waiting, settled, ended, sent)
        self._was_stopped |= outcome.status is None or budget is not None
        return outcome

    def _settled(self):
        """The ids of this history's provider jobs whose bill the server has."""
        attempts = Attempt.select(Attempt.provider_job_id).where(Attempt.job.in_(list(self._runs)))
        return {attempt.provider_job_id for attempt in attempts.where(Attempt.settled_at.is_null(False))}

    def _ended(self):
        """The ids of this history's provider jobs whose outcome the server has, with or without their bill."""
        attempts = Attempt.select(Attempt.provider_job_id).where(Attempt.job.in_(list(self._runs)))
        return {attempt.provider_job_id for attempt in attempts.where(Attempt.state.in_(list(ATTEMPT_FINAL)))}

    def _check_cost(self, outcome, waiting, settled, ended, sent):
        """Compare the cost with the jobs that the run sent, or that were at the provider when it began."""
        total = self.site.billed() - self._billed_at_start
        waiting_ids = {job["job_id"] for job in waiting}
        new_ids = {provider_job.id for provider_job in sent}
        attempts = Attempt.select(Attempt.job, Attempt.provider_job_id).where(Attempt.job.in_(list(self._runs)))
        job_of = {attempt.provider_job_id: str(attempt.job_id) for attempt in attempts}
        now_settled = self._settled()
        own = earlier = late = 0
        for provider_job in self.site.provider_jobs():
            if provider_job.id in settled or provider_job.id not in job_of:
                continue
            if provider_job.id in ended:
                # It was billed before the run, even if it is a range of a job that still waits.
                late += provider_job.billed
            elif job_of[provider_job.id] in waiting_ids:
                # A server without a key leaves a job at the provider as it is.
                if provider_job.id in new_ids or provider_job.id in now_settled:
                    earlier += provider_job.billed
            elif provider_job.id in new_ids:
                own += provider_job.billed
            else:
                late += provider_job.billed
        billed = own if outcome.leaves_out_other_jobs else own + earlier
        # On a running server, a job that ended between two runs counts in the second.
        most = total if self._was_stopped and not self.site.is_own_server else own + earlier + late
        cost = outcome.cost + outcome.deferred_cost
        require(5, billed <= cost <= most, f"the cost is {cost} credits, and {billed} were billed")
        # A running server has no estimate until it has counted a job's pages. The run must then say so.
        has_uncounted_job = not self.site.is_own_server and any(job["estimate_credits"] is None for job in waiting)
        if not (has_uncounted_job and "No quote for" in outcome.output):
            require(5, billed <= outcome.price, f"the price is {outcome.price} credits, and {billed} were billed")

    def _document_in(self, file):
        return self._documents[hashlib.sha256(file.read_bytes()).hexdigest()]

    def _start(self, request, outputs):
        found = self.inputs(request.path)
        inputs = {path: document for path, document in found.items() if path.name != request.exclude}
        for document in inputs.values() if request.output else ():
            self._folders.setdefault(document, set()).add(request.output)
        held = [outputs]
        if self._interrupted is not None and (self._interrupted.request, self._interrupted.inputs) == (request, inputs):
            held += self._interrupted.held
        tagged = {tagged for folder, tagged in self._tagged if folder == request.output}
        forbidden = {document for path, document in inputs.items() if request.has_tag or {path, document} & tagged}
        forbidden |= {self._document_of(job) for job in self.site.jobs() if "local-only" in job["tags"]}
        return Run(request, inputs, held, forbidden, excluded=found.keys() - inputs.keys())

    def _check_plan(self, run, waiting, sent):
        """Check that the run has stopped the unsent jobs of its output folder that it excludes, misses or replaces."""
        for job in waiting:
            earlier = self._runs[job["job_id"]]
            document = self._document_of(job)
            is_of_folder = earlier.request.output is not None and self._folders[document] == {run.request.output}
            if job["state"] not in UNSENT or not is_of_folder:
                continue
            now = get_job(job["job_id"])
            if now.state in FINAL and not self._was_sent_since(now, sent):
                continue
            name = job["filename"]
            for path in (path for path in earlier.inputs if path.name == name):
                require(4, path not in run.excluded, f"{name} is excluded, and its job went on")
                require(4, path.exists() or document in run.inputs.values(), f"{name} is gone, and its job went on")
                is_paid = "local-only" not in now.tags and job["mode"] != "mock" and self.site.has_key
                is_local = run.request.is_local and path in run.inputs
                require(5, not (is_local and is_paid), f"{name} is parsed locally, and its paid job went on")
                wanted = (run.inputs.get(path), run.request.stamp(name))
                is_replaced = path in run.inputs and wanted != (document, earlier.request.stamp(name))
                require(5, not is_replaced, f"the job of {name} was replaced, and went on")

    def _was_sent_since(self, job, sent):
        """Whether one of these provider jobs is the job's. A split job may have paid for others before."""
        sent_ids = [provider_job.id for provider_job in sent]
        return Attempt.select().where(Attempt.job == job.job_id, Attempt.provider_job_id.in_(sent_ids)).exists()

    def _document_of(self, job):
        return self._documents[get_job(job["job_id"]).document.raw_sha256]

    def _remember_tags(self, run, jobs):
        folder = run.request.output
        for path, document in run.inputs.items():
            if run.request.has_tag or (folder, path) in self._tagged:
                self._tagged |= {(folder, path), (folder, document)}
        if run.request.has_tag:
            self._sealed |= {job["document_id"] for job in jobs if self._document_of(job) in run.inputs.values()}

    def _is_local(self, request, path):
        """Whether the local parser may do. The record can protect more than the user's last tag demands."""
        tagged = recorded(request.output, "SELECT source FROM local_only")
        has_used_tag = any("has_tag=True" in line for line in self.log)
        chosen = recorded(request.output, "SELECT key FROM choices WHERE is_on")
        has_chosen = has_used_tag or any("is_local=True" in line for line in self.log)
        is_remembered = (has_used_tag and (bytes(path),) in tagged) or (has_chosen and (path_key(str(path)),) in chosen)
        return request.is_local or not self.site.has_key or is_remembered

    def _check_bills(self):
        sent = self.site.provider_jobs()[self._seen :]
        self._seen += len(sent)
        jobs = {job["job_id"]: job for job in self.site.jobs()} if sent else {}
        for provider_job in sent:
            job = jobs[str(Attempt.get(Attempt.provider_job_id == provider_job.id).job_id)]
            document = self._documents[provider_job.source.sha256]
            self._sent.add(document)
            what = f"{job['filename']} ({document})"
            require(4, job["document_id"] not in self._sealed, f"an earlier job of {what} was uploaded")
            run = self._runs[job["job_id"]]
            if run is None:
                continue
            require(4, document not in run.forbidden, f"{what} was uploaded")
            require(3, not run.holds(document, job["filename"]), f"{what} was billed, and the folder had it")
            run.billed += provider_job.result.bill.credits
            require(5, run.billed <= run.price, f"{what} was billed beyond the price of {run.price} credits")
            for page in provider_job.result.document.pages:
                key = (document, run.request.stamp(job["filename"]), page.number)
                require(3, key not in self._paid_pages, f"{what} was billed, and the server had it")
                self._paid_pages[key] = job["document_id"]

    def _check_outputs(self, run, outputs):
        request = run.request
        name_of = names(request.output)
        for path, document in run.inputs.items():
            for kind, suffix in SUFFIXES.items():
                target = Path(f"{name_of[path]}{suffix}")
                output = outputs.get(target)
                if kind not in request.formats and (output is None or output.is_edited):
                    continue
                require(1, output is not None, f"{target} is missing")
                require(1, output.document == document, f"{target} is of other bytes")
                require(1, output.has_images, f"{target} lacks its images")
                is_served = self._is_local(request, path) or request.is_served_by(output, path.name)
                require(1, is_served, f"{target} is of other options")
                self._owners.setdefault(target, set()).add(path)

    def _check_nothing_is_destroyed(self, run, before, after):
        others = {path: document for path, document in self.inputs().items() if path not in run.inputs}
        input_of = {name: path for path, name in names(run.request.output).items()}
        for target, old in before.items():
            new = after.get(target)
            if old.is_edited:
                require(2, new is not None and new.content == old.content, f"the edit of {target} is gone")
            is_there = new is not None and (new.document, new.stamp) == (old.document, old.stamp)
            if old.stamp is None or (
                is_there and new.is_all_paid >= old.is_all_paid and new.has_images >= old.has_images
            ):
                continue
            owners = self._owners.get(target, ())
            require(2, all(others.get(path) != old.document for path in owners), f"{target} was another input's")
            path = input_of.get(target.with_suffix(""))
            require(2, path in run.inputs, f"{target} was replaced, and its input was not named")
            if run.inputs[path] == old.document and self._is_local(run.request, path):
                # A killed run may be in the middle of replacing it with another paid result.
                is_paid = self._interrupted is not None if new is None else new.stamp is not None
                require(2, is_paid, f"the paid {target} gave way to the local parser")
