"""Draws a history of commands, modes, restarts and deletions, and checks after each step what the provider received.

1. A file for which local mode was chosen is uploaded only for a request that says so, or for a job that was already
   waiting for the provider. While a document has the tag local-only, not even such a request uploads its file.
2. A request that says so gets the provider's result.
3. So does a paid run, for each file for which local mode was never chosen.
4. A run that is local bills nothing for its own jobs.

The history keeps its own account of the choices. It never asks the server for them.
"""

import os
import random
import shutil
from contextlib import chdir, nullcontext
from pathlib import Path
from tempfile import TemporaryDirectory

from domain.job.local_only import LOCAL_ONLY_TAG
from domain.job.states import FINAL
from domain.settings import Mode
from models.tables import Document, Job
from tests.integration.folders.outputs import names
from tests.integration.local_mode.installation import (
    KEYLESS,
    LIVE,
    LOCAL,
    LOCAL_SETTING,
    Process,
    before_submission,
    is_paid,
    sha256_of,
    stopping,
    write,
)

PATHS = [Path(folder, f"{name}.pdf") for folder in ("in", "in2") for name in "ab"]
OUTPUTS = ["out", "out", "out", "out2", None]
PROCESSES = [LIVE, LIVE, LIVE, KEYLESS, LOCAL, Process(has_key=False, mode=Mode.LOCAL)]
UPLOADING = ("--upload-local", "--mode=real")
TAG = "--tag=local-only"
MAX_LOG_LINES = 10


class Broken(AssertionError):
    def __init__(self, invariant, detail):
        super().__init__(f"Invariant {invariant} is broken: {detail}")
        self.invariant = invariant


def require(invariant, holds, detail):
    if not holds:
        raise Broken(invariant, detail)


class History:
    """Takes steps in the current directory. A file is named by its hash."""

    def __init__(self, site, seed):
        self.site = site
        self.lots = random.Random(seed)
        self.log = []
        self._has_own_server = seed % 2 == 1
        self._switch = None
        self._chosen = set()
        self._perhaps_chosen = set()
        self._chosen_paths = set()
        self._tagged_paths = set()
        self._tagged_folders = set()
        self._versions = {}
        self._ever_tagged = set()
        self._tagged_documents = {}
        self._may_upload = {}
        self._local_documents = set()
        self._unfinished = set()
        self._uploaded = set()
        self._checked_uploads = 0
        self._checked_jobs = len(site.provider_jobs())

    def act(self, steps):
        for path in PATHS[:3]:
            write(path)
        choices = [self.parse] * 7 + [self.submit] * 3 + [self.retry] * 3 + [self.restart, self.set_mode] * 2
        choices += [self.edit, self.edit, self.copy, self.compare, self.redo, self.redo]
        choices += [self.cancel, self.delete, self.work, self.remove_output_folder]
        for step in self.lots.choices(choices, k=steps):
            step()
        self.work()
        self._restart(LIVE)
        self._set_mode("real")
        self._redo([])
        for folder in ("in", "in2"):
            self._parse(folder, "out", None)

    # Steps

    def edit(self):
        path = self.lots.choice(PATHS)
        self.log.append(f"write {path}: {write(path)[:6]}")

    def copy(self):
        source = self._an_input()
        target = self.lots.choice([path for path in PATHS if path != source])
        self.log.append(f"copy {source} to {target}")
        shutil.copy(source, target)

    def remove_output_folder(self):
        self.log.append("remove out")
        shutil.rmtree("out", ignore_errors=True)
        self._chosen_paths = {pair for pair in self._chosen_paths if pair[0] != "out"}
        self._tagged_paths = {pair for pair in self._tagged_paths if pair[0] != "out"}

    def restart(self):
        self._restart(self.lots.choice(PROCESSES))

    def set_mode(self):
        self._set_mode(self.lots.choice(["mock", "real"]) if self._process.has_key else "mock")

    def work(self):
        self.log.append("the workers finish every job")
        self._note_work()
        self.site.finish_jobs()
        self._check()

    def cancel(self):
        for job in self._jobs():
            if job.state not in FINAL:
                self.log.append(f"cancel {self._name(job)}")
                self.site.cancel(job.job_id)
        self._check()

    def delete(self):
        for job in {job.document_id: job for job in self._jobs() if self.lots.random() < 0.7}.values():
            self.log.append(f"delete {self._name(job)}")
            self.site.http.delete(f"/v1/documents/{job.job_id}").raise_for_status()
            self._tagged_documents.pop(job.document_id, None)
        self._check()

    def parse(self):
        output = self.lots.choice(OUTPUTS)
        is_folder = output is not None and self.lots.random() < 0.7
        source = self.lots.choice(["in", "in", "in2"]) if is_folder else self._an_input()
        self._parse(source, output, self._a_flag(), event=self.lots.choice([None] * 4 + ["Ctrl-C", "go live"]))

    def submit(self):
        path, flag = self._an_input(), self._a_flag()
        content = sha256_of(path)
        is_choice = self._is_choice(flag)
        self._note_version(path, content)
        if is_choice or flag == TAG:
            self._choose([content])
        outcome = self._run(["submit", str(path)], flag)
        require(2, (outcome.status == 0) != self._is_refused(flag), "submit has the wrong status")
        new = self._note_jobs(says_so=flag in UPLOADING, is_choice=is_choice, has_tag=flag == TAG)
        self._check()
        if flag in UPLOADING and new and LOCAL_ONLY_TAG not in new[0].tags:
            self.work()
            require(2, content in self._uploaded, "submit did not upload the file")
        elif self.lots.random() < 0.4:
            self.lots.choice([self.work, self.cancel])()

    def compare(self):
        self._run(["compare", self.lots.choice(["in", "in2"]), "-o", "report.html", "--sample=2"], None, is_run=True)
        self._note_jobs()
        self._check()

    def retry(self):
        ended = [job for job in self._jobs() if job.state in FINAL]
        if not self._process.has_key and any(job.mode is Mode.REAL for job in ended):
            return  # Its retry would wait for the key.
        without_result = [job for job in ended if job.state != "completed"]
        if not ended:
            return
        job = self.lots.choice(without_result or ended)
        way = self.lots.choice(["command", "state", "dashboard", "bulk"])
        says_so = way in {"command", "dashboard"} and self.lots.random() < 0.4
        self.log.append(f"retry {self._name(job)} by {way}, upload_local={says_so}")
        if way == "command":
            self._run(["jobs", "retry", str(job.job_id)], "--upload-local" if says_so else None)
        elif way == "state":
            self._run(["jobs", "retry", "--state=cancelled", "--state=failed"], None)
        elif way == "dashboard":
            self.site.send_form(f"jobs/{job.job_id}/retry", **({"upload_local": "true"} if says_so else {}))
        else:
            self.site.send_form("jobs/bulk", do="retry", confirmed="on", **{f"job-{job.job_id}": "on"})
        new = self._note_jobs(says_so=says_so, is_choice=not says_so and self._is_server_choice)
        self._check()
        if says_so and new:
            self.work()
            require(2, job.document.raw_sha256 in self._uploaded, "the retry did not upload the file")

    def redo(self):
        if self._process.has_key:
            self._redo(self.lots.choice([[], [], ["--upload-local", "--since=30d"]]))

    def _redo(self, flags):
        self._run(["jobs", "redo", "--yes", *flags], None)
        self._note_jobs(says_so=bool(flags), is_redo=True)
        self.work()

    def _restart(self, process):
        if not process.has_key and self._needs_key():
            return
        self.log.append(f"restart with {process}")
        self._note_start(self._process, process)
        self.site.restart(process)

    def _set_mode(self, mode):
        self.log.append(f"mode set {mode}")
        self.site.set_mode(mode)
        self._switch = mode

    def _parse(self, source, output, flag, event=None):
        paths = [source] if Path(source).is_file() else sorted(Path(source).glob("*.pdf"))
        contents = {path: sha256_of(path) for path in paths}
        # A command with its own server has that server's settings.
        has_setting = self._has_own_server and self._process.mode is Mode.LOCAL
        is_choice = self._is_choice(flag) or (has_setting and flag not in UPLOADING)
        is_refused = self._is_refused(flag) or (has_setting and flag == "--upload-local")
        is_local = is_choice or (not self._process.has_key and flag not in UPLOADING)
        tagged = self._tagged | {content for path, content in contents.items() if (output, path) in self._tagged_paths}
        if not is_refused:
            self._note_inputs(contents, output, flag, is_choice, tagged)
        if flag == TAG and Path(source).is_dir():
            self._tagged_folders.add(Path(source))
        goes_live = event == "go live" and not self._has_own_server
        if goes_live:
            happening = before_submission(len(paths), self._go_live)
        else:
            happening = stopping() if event == "Ctrl-C" else nullcontext()
        with happening:
            arguments = ["parse", str(source), *([] if output is None else ["-o", output])]
            outcome = self._run(arguments, flag, is_run=True, note=event)
        new = self._note_jobs(says_so=flag in UPLOADING, is_choice=is_choice, has_tag=flag == TAG, tagged=tagged)
        self._check()
        sent = {job.metadata.get("parsegate_job") for job in self.site.provider_jobs()}
        require(4, not is_local or sent.isdisjoint(str(job.job_id) for job in new), "a local run was billed")
        if is_refused or outcome.status == 130 or goes_live:
            return
        for path, content in contents.items():
            has_paid_result = "Parsed on " in outcome.output if output is None else self._has_paid_result(output, path)
            if has_paid_result:
                self._chosen_paths.discard((output, path))
            if flag in UPLOADING and content not in self._ever_tagged:
                require(2, has_paid_result, f"{path} has no paid result")
            elif not is_local and content not in self._perhaps_chosen:
                require(3, has_paid_result, f"{path} has no paid result")

    def _go_live(self):
        self._restart(LIVE)
        self._set_mode("real")

    def _run(self, arguments, flag, *, is_run=False, note=None):
        environment = LOCAL_SETTING if flag == "setting" else {}
        arguments = arguments if flag in (None, "setting") else [*arguments, flag]
        is_own = is_run and self._has_own_server
        self.log.append(f"{environment or ''} {' '.join(arguments)} (own server: {is_own}, {note})")
        own_process = Process(self._process.has_key, Mode.LOCAL) if environment else self._process
        if is_own and flag != "--mode=local":
            self._note_start(self._process, own_process)
        if is_run:
            self._note_work(own_process if is_own else self._process)
        self.site.is_own_server = is_own
        outcome = self.site.command(*arguments, status=None, **environment)
        self.site.is_own_server = False
        if is_own and flag != "--mode=local":
            self._note_start(own_process, self._process)
        self.log += [f"    # {line[:200]}" for line in outcome.output.splitlines() if line][:MAX_LOG_LINES]
        return outcome

    # The account of the choices

    @property
    def _process(self):
        return self.site.processes[0]

    @property
    def _is_server_choice(self):
        return self._is_choice_of(self._process)

    @property
    def _tagged(self):
        return set(self._tagged_documents.values())

    def _is_choice_of(self, process):
        return self._switch == "mock" or (process.mode is Mode.LOCAL and self._switch != "real")

    def _is_choice(self, flag):
        return flag in ("--mode=local", "setting") or (self._is_server_choice and flag not in UPLOADING)

    def _is_refused(self, flag):
        return flag == "--upload-local" and self._is_server_choice

    def _needs_key(self):
        """Whether a start without a key would leave jobs waiting for it."""
        has_lasting_switch = self._switch == "real" and self._process.mode is Mode.LOCAL
        return has_lasting_switch or any(job.mode is Mode.REAL and job.state not in FINAL for job in self._jobs())

    def _note_start(self, before, after):
        """A start in another mode ends ``mode set real``, but not ``mode set local``."""
        if self._switch == "real" and (before == LIVE) != (after == LIVE):
            self._switch = None

    def _note_work(self, process=None):
        """Waiting work for the provider that meets a choice of local mode may become one."""
        if self._is_choice_of(process or self._process):
            self._perhaps_chosen |= {job.document.raw_sha256 for job in self._jobs() if job.state not in FINAL}

    def _choose(self, contents):
        self._chosen.update(contents)
        self._perhaps_chosen.update(contents)

    def _note_inputs(self, contents, output, flag, is_choice, tagged):
        for path, content in contents.items():
            place = (output, path)
            self._note_version(path, content)
            if flag == TAG or content in tagged:
                self._choose([content])
                self._ever_tagged.add(content)
                if flag == TAG:
                    earlier = (job for job in self._jobs() if job.document.raw_sha256 == content)
                    self._tagged_documents |= {job.document_id: content for job in earlier}
                if output is not None:
                    self._tagged_paths.add(place)
            is_remembered = place in self._chosen_paths and flag not in UPLOADING
            if is_choice or is_remembered:
                self._choose([content])
            if content in self._chosen and content not in self._uploaded and output is not None:
                self._chosen_paths.add(place)

    def _note_version(self, path, content):
        """An input may inherit the choice or the tag of an earlier version, or the tag of its folder."""
        versions = self._versions.setdefault(path, set())
        is_in_tagged_folder = path.parent in self._tagged_folders
        if is_in_tagged_folder or versions & self._perhaps_chosen:
            self._perhaps_chosen.add(content)
        if is_in_tagged_folder or versions & self._ever_tagged:
            self._ever_tagged.add(content)
        versions.add(content)

    def _note_jobs(self, *, says_so=False, is_choice=False, has_tag=False, is_redo=False, tagged=()):
        """Decide for each new job whether it may upload its file, and return them."""
        new = [job for job in self._jobs() if job.job_id not in self._may_upload]
        for job in new:
            content = job.document.raw_sha256
            is_tagged = has_tag or content in self._tagged or content in tagged
            if job.redoes is None and is_tagged:
                self._tagged_documents[job.document_id] = content
                self._ever_tagged.add(content)
            if says_so and not is_tagged:
                self._local_documents.discard(job.document_id)
                may_upload = True
            elif not is_redo and self._repeats_mode_real(job):
                may_upload = True
            elif is_choice or job.document_id in self._local_documents:
                self._local_documents.add(job.document_id)
                self._choose([content])
                may_upload = False
            else:
                may_upload = content in self._uploaded or not (is_tagged or content in self._chosen)
            self._may_upload[job.job_id] = may_upload
            self._unfinished.add(job.job_id)
            self.log.append(f"    new job {self._name(job)}, which may upload: {may_upload}")
        return new

    def _repeats_mode_real(self, job):
        """Whether a job retries one that asked for the provider itself."""
        return job.redoes is not None and self._may_upload[job.redoes] and Job.get_by_id(job.redoes).mode is Mode.REAL

    def _check(self):
        self.site.billed()
        allowed = {job.document.raw_sha256 for job in self._jobs() if self._is_allowed(job.job_id)}
        for content in self.site.uploads[self._checked_uploads :]:
            require(1, content in allowed, f"{content[:6]} was uploaded")
            self._uploaded.add(content)
        self._checked_uploads = len(self.site.uploads)
        forbidden = {str(job_id) for job_id, may_upload in self._may_upload.items() if not may_upload}
        for sent in self.site.provider_jobs()[self._checked_jobs :]:
            require(1, sent.metadata["parsegate_job"] not in forbidden, f"{sent.name} was sent")
        self._unfinished = {job.job_id for job in self._jobs() if job.state not in FINAL}

    def _is_allowed(self, job_id):
        return job_id in self._unfinished and self._may_upload[job_id]

    def _has_paid_result(self, output, path):
        name = names(output).get(path.absolute())
        return name is not None and os.path.exists(f"{name}.md") and is_paid(f"{name}.md")

    def _jobs(self):
        jobs = Job.select(Job, Document).join(Document).where(Document.deleted_at.is_null())
        return list(jobs.order_by(Job.created_at))

    def _name(self, job):
        return f"{str(job.job_id)[:8]} ({job.document.filename}, {job.document.raw_sha256[:6]})"

    def _an_input(self):
        return self.lots.choice([path for path in PATHS if path.exists()])

    def _a_flag(self):
        flags = [None] * 7 + ["--mode=local", "--mode=local", "setting", "setting", TAG]
        return self.lots.choice(flags + list(UPLOADING) * self._process.has_key)


def run_history(site, seed, steps):
    """Raise `Broken`, with the steps so far as a note, if an invariant does not hold."""
    with TemporaryDirectory(prefix="parsegate-history-") as folder, chdir(folder):
        site.reset()
        history = History(site, seed)
        try:
            history.act(steps)
        except Exception as error:
            error.add_note("\n".join([f"Seed {seed}, {steps} steps:", *history.log]))
            raise
