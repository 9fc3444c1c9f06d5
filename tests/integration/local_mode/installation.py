"""A `Site` whose mode follows its settings and switches as in production, and that lists what the provider received."""

import hashlib
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from pathlib import Path
from threading import Thread
from uuid import uuid4

import httpx
import pytest
from pydantic import SecretStr

from actors.startup import store_configured_mode
from domain.errors import ParsegateError
from domain.settings import Mode
from gateway.dependencies import host_now
from models.admin.runtime_settings import Cached, read_flags
from models.admin.tokens import TokenScope, create_token
from models.ratelimit.breakers import list_breakers
from models.service_tables import Setting
from parsegate.cli.commands import client as submit_command
from parsegate.cli.parse.jobs import runner
from parsegate.runtime.supervisor import RunningServer
from parsegate_client import Client
from parsegate_client import ParsegateError as ClientError
from tests.integration.folders.site import Site, running_site
from tests.support.dashboard_visitor import Visitor
from tests.support.samples.encoded_text import page_with_pictures
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.world import KEY

PAGE_CREDITS = 3
CREDITS = 2 * PAGE_CREDITS
"""The price of a document that `write` makes by default."""
REFUSED_LOCALLY = b'<?xml version="1.0"?><letter>Only the provider reads this under a name like letter.doc.</letter>'
LOCAL_SETTING = {"PARSEGATE_MODE": "local"}


@dataclass(frozen=True)
class Process:
    """The settings that a gateway or a worker starts with."""

    has_key: bool = True
    mode: Mode | None = None

    def apply_to(self, settings):
        vars(settings).update(api_key=SecretStr(KEY) if self.has_key else None, mode=self.mode)


LIVE = Process()
KEYLESS = Process(has_key=False)
LOCAL = Process(mode=Mode.LOCAL)


def write(path, pages=2):
    """Write a PDF that no other test has, and return its hash."""
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_bytes(mixed_pdf("p" * pages, f"doc{uuid4().hex}"))
    return sha256_of(path)


def write_long_page(path):
    """Write a web page that the provider counts as eight pages. Its estimate is lower, since that skips pictures."""
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_bytes(page_with_pictures(8))
    return sha256_of(path)


def sha256_of(path):
    return hashlib.sha256(Path(path).read_bytes()).hexdigest()


def is_paid(output):
    """Whether an output has text from the provider."""
    return "Parsed on " in Path(output).read_text()


class Installation(Site):
    """With `is_own_server`, the server stops for each ``parse`` or ``compare``, and starts again afterwards.

    Attributes:
        uploads: the hash of each file that the provider has received since `reset`.
    """

    def __init__(self, world, gateway):
        super().__init__(world, gateway)
        self.uploads = []
        self.processes = (LIVE, LIVE)
        self._provider = world.services.provider
        self._environment = {}
        self._billed_before = 0
        context = world.services
        ticks = count()
        vars(context).update(
            settings=context.settings.model_copy(),
            flags=Cached(read_flags, monotonic=lambda: next(ticks)),
            endpoints=Cached(lambda: list_breakers(world.now()), monotonic=lambda: next(ticks)),
            mode=lambda: context.flags().mode(context.settings.effective_mode).mode,
        )
        self._record_uploads(world.simulator.simulator.files)

    def _record_uploads(self, files):
        add = files.add

        def add_and_record(spooled, *arguments, **named):
            self.uploads.append(spooled.sha256)
            return add(spooled, *arguments, **named)

        files.add = add_and_record

    def reset(self):
        self.is_own_server = False
        self.restart()
        self.set_mode("real")  # This also closes the circuit breakers.
        Setting.delete().where(Setting.name == "mode").execute()
        self.clear()
        self.uploads.clear()
        self._billed_before = self.billed()

    @property
    def bill(self):
        """The credits that the provider has billed since `reset`, once every job has ended."""
        self.finish_jobs()
        return self.billed() - self._billed_before

    def assert_nothing_was_sent(self):
        assert (self.bill, self.uploads) == (0, [])

    def assert_bought(self, *hashes):
        """Each of these documents, and no other, was uploaded and billed once."""
        assert (self.bill, sorted(self.uploads)) == (CREDITS * len(hashes), sorted(hashes))

    def restart(self, gateway=LIVE, workers=None):
        self.processes = (gateway, workers or gateway)
        self._configure(*self.processes)
        store_configured_mode(self.world.services)

    def _configure(self, gateway, workers):
        dependencies = self.gateway.dependencies
        gateway.apply_to(dependencies.settings)
        vars(dependencies)["configured_mode"] = dependencies.settings.effective_mode
        workers.apply_to(self.world.services.settings)
        vars(self.world.services)["provider"] = self._provider if workers.has_key else None

    def set_mode(self, mode):
        self.http.put("/v1/mode", json={"mode": mode}).raise_for_status()

    def command(self, *arguments, status=0, **environment):
        """Run a command with more settings, and check its status unless that is None."""
        self._environment = environment
        try:
            outcome = self.run(*arguments, expected=(ParsegateError, ClientError))
        finally:
            self._environment = {}
        assert status in (None, outcome.status), outcome.output
        return outcome

    def parse(self, *arguments, **named):
        """Parse the folder ``in`` into ``out``."""
        return self.command("parse", "in", "-o", "out", *arguments, **named)

    def submit(self, *arguments, **named):
        """Return the id of the first file's job, which has not moved yet."""
        return self.command("submit", *arguments, **named).output.splitlines()[-1].split()[0]

    def job(self, job_id):
        return self.http.get(f"/v1/documents/{job_id}").raise_for_status().json()

    def cancel(self, job_id):
        self.http.post(f"/v1/documents/{job_id}/cancel").raise_for_status()

    @contextmanager
    def program(self, scope=TokenScope.SUBMIT, tenant="default"):
        """An HTTP client with a token of its own."""
        headers = {"Authorization": f"Bearer {self.gateway.token(scope, tenant)}"}
        with httpx.Client(base_url=self.gateway.url, headers=headers, timeout=60) as http:
            yield http

    def post(self, path, *, tenant="default", **fields):
        """Submit a file as a program without the admin scope."""
        with self.program(tenant=tenant) as http:
            return http.post("/v1/documents", files={"file": (Path(path).name, Path(path).read_bytes())}, data=fields)

    @contextmanager
    def _visitor(self, scope=TokenScope.SUBMIT, tenant="default", user=None):
        visitor = Visitor(self.gateway)
        with visitor.http:
            visitor.log_in(create_token(str(uuid4()), scope, now=host_now(), tenant=tenant, user_id=user))
            yield visitor

    def visit(self, path, tenant="default"):
        """Get a page of the dashboard, without the admin scope."""
        with self._visitor(tenant=tenant) as visitor:
            return visitor.http.get(f"/dashboard/{path}".rstrip("/"))

    def send_form(self, path, scope=TokenScope.SUBMIT, **fields):
        """Send one of the dashboard's forms."""
        with self._visitor(scope) as visitor:
            return visitor.post(f"/dashboard/{path}", {"form_key": visitor.form_key(), **fields})

    def send_bulk(self, action, *job_ids):
        """Confirm an action on the job list's selection."""
        return self.send_form("jobs/bulk", do=action, confirmed="on", **{f"job-{job_id}": "on" for job_id in job_ids})

    def upload(self, *paths, user=None, **fields):
        """Send the dashboard's upload form, with a token of the tenant or of one `user`."""
        files = [("file", (Path(path).name, Path(path).read_bytes())) for path in paths]
        with self._visitor(user=user) as visitor:
            data = {"form_key": visitor.form_key(), "document_id": str(uuid4()), **fields}
            return visitor.http.post("/dashboard/jobs", data=data, files=files, headers={"Origin": visitor.url})

    @contextmanager
    def serving(self, path):
        """Yield a loopback URL of a file in the current folder."""
        with ThreadingHTTPServer(("127.0.0.1", 0), SimpleHTTPRequestHandler) as server:
            Thread(target=server.serve_forever, args=(0.01,)).start()
            try:
                yield f"http://127.0.0.1:{server.server_port}/{path}"
            finally:
                server.shutdown()

    def connect(self, routing):
        settings = super().connect(routing) | {"LLAMA_CLOUD_BASE_URL": self.world.simulator.base_url}
        if self.is_own_server:
            workers = self.processes[1]
            settings["PARSEGATE_DAILY_BUDGET_USD"] = "unlimited"
            settings["LLAMA_CLOUD_API_KEY"] = KEY if workers.has_key else None
            settings["PARSEGATE_MODE"] = None if workers.mode is None else workers.mode.value
        return settings | self._environment

    @contextmanager
    def _running_up(self, settings, *_, is_offline, **__):
        process = Process(settings.api_key is not None, settings.mode)
        with ExitStack() as stack:
            stack.callback(self.restart, *self.processes)
            if settings.data_dir != self.world.folder:
                stack.enter_context(self._scratch_data(settings.data_dir))
            self._configure(process, process)
            if not is_offline:
                store_configured_mode(self.world.services)
            yield RunningServer(self.gateway.url, (), start_work=self.world.drain)


@contextmanager
def running_installation(folder, database="sqlite"):
    with running_site(folder, database) as site:
        yield Installation(site.world, site.gateway)


@contextmanager
def before_submission(number, action, command="parse"):
    """Call `action` just before a command's submission of that number, counted from 1."""
    owner, name = (submit_command, "_submit") if command == "submit" else (Client, "submit")
    submit = getattr(owner, name)
    numbers = count(1)

    def act_and_submit(*arguments, **named):
        if next(numbers) == number:
            action()
        return submit(*arguments, **named)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(owner, name, act_and_submit)
        yield


@contextmanager
def stopping(signal=KeyboardInterrupt, first=lambda: None):
    """Stop a run once everything is submitted, and before any job has moved. `first` is called just before."""

    def poll(self):
        if self._running and not self._busy:
            first()
            raise signal

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(runner.Runner, "_poll", poll)
        yield
