"""A real gateway and real actors in this process, for running ``parse`` many times a second.

Jobs move only while ``parse`` polls or a test asks for it, so a history can be replayed. The site can also stand in for
the command's own server, whose workers send every waiting job as soon as they start, and for its scratch server.
"""

import json
import logging
import os
import re
import threading
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from datetime import timedelta
from decimal import Decimal
from pathlib import Path

import pytest
import structlog
from click.testing import CliRunner

from actors.scheduler.loop import sweep
from domain.config.sources import TOKEN_FILE, URL_FILE
from domain.job.states import ATTEMPT_FINAL, FINAL, JobState
from domain.settings import Mode, Routing
from llamaparse.simulator import SimulatorSettings, serve
from llamaparse.simulator.provider import jobs as provider_jobs
from llamaparse.simulator.provider.auto_mode import page_tier
from llamaparse.simulator.provider.job import Job as ProviderJob
from models.admin.runtime_settings import configure_mode
from models.admin.tokens import TokenScope
from models.db.database import database
from models.db.startup import configure_budget
from models.storage import erasures
from models.tables import Attempt, Job
from parsegate.cli import cli
from parsegate.cli.commands import run as server_commands
from parsegate.cli.parse.jobs import runner
from parsegate.cli.parse.record.manifest import Manifest
from parsegate.cli.parse.server import opening, own_server
from parsegate.cli.savings import readers
from parsegate.runtime.supervisor import RunningServer
from parsegate_client import Client
from tests.support.database import state_of
from tests.support.gateway_harness import RecordingPublisher, running_gateway
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.samples.parsers import shared_parsers
from tests.support.waiting import until
from tests.support.world import KEY, world_of

MAX_ROUNDS = 200
USD_PER_CREDIT = Decimal("0.00125")


class Killed(Exception):
    """Raised by every write after the one at which a run is stopped, so that no clean-up happens either."""


@dataclass
class Outcome:
    """What a command did. `status` is None if it was killed."""

    status: int | None = None
    output: str = ""
    stdout: str = ""
    writes: int = 0

    @property
    def lines(self):
        """What ``--json`` printed."""
        return [json.loads(line) for line in self.stdout.splitlines()]

    @property
    def price(self):
        """The first amount after ``Quote:``, in credits."""
        return self._credits_after("Quote:")

    @property
    def cost(self):
        """The first amount after ``Cost:``, in credits."""
        return self._credits_after("Cost:")

    @property
    def deferred_cost(self):
        """What a running server's split jobs have cost so far, which `cost` leaves out."""
        return self._credits_after(", plus")

    @property
    def leaves_out_other_jobs(self):
        return "The cost leaves out the server's other" in self.output

    def _credits_after(self, label):
        found = re.search(rf"{label}[^$\n]*\$([\d.]*\d)", self.output)
        return Decimal(found[1]) / USD_PER_CREDIT if found else 0


def stamp_text(tier, options, used_tier):
    """The words by which a test tells the provider's pages from local ones, and one request's from another's."""
    return f"Parsed on {tier} with {options} as {used_tier}"


def _stamping(build_result):
    def build(params, name, document):
        options = "rule" if params.processing_options.auto_mode_configuration else "none"
        options = "images" if params.output_options.images_to_save else options
        pages = []
        for page in document.pages:
            stamp = f"\n\n{stamp_text(params.tier, options, page_tier(params, name, page))}."
            pages.append(replace(page, text=page.text + stamp, markdown=page.markdown + stamp))
        return build_result(params, name, replace(document, pages=tuple(pages)))

    return build


def _reporting_late(reported_credits, site):
    """While the site has late bills, a job's cost is missing until the site's clock has moved on from its result."""
    first_asked = {}

    def report(job, *arguments):
        credits = reported_credits(job, *arguments)
        is_first = credits is not None and first_asked.setdefault(job.id, site.world.ahead) == site.world.ahead
        return None if is_first and site.has_late_bills else credits

    return report


class Site:
    """One installation, whose key and routing setting can change between runs."""

    def __init__(self, world, gateway):
        self.world = world
        self.gateway = gateway
        self.token = gateway.token(TokenScope.ADMIN)
        self.is_own_server = False
        self.has_late_bills = False
        self._has_limit = False
        self.http = gateway.http
        self.http.headers["Authorization"] = f"Bearer {self.token}"

    @property
    def has_key(self):
        return self.world.mode is Mode.REAL

    def set_key(self, has_key):
        """Without a key, a server is in local mode."""
        self.world.mode = Mode.REAL if has_key else Mode.LOCAL
        configure_mode(self.world.mode, now=self.world.now())
        self.world.services.flags.invalidate()

    def counts_pages(self):
        """Whether a quote counts a PDF's pages. On a busy machine, the first may time out as the parser starts."""
        quote = self.http.post("/v1/quote", files={"file": ("a.pdf", mixed_pdf("pp"))})
        return quote.is_success and quote.json()["files"][0].get("pages_guessed") is False

    def connect(self, routing):
        """Set PARSEGATE_ROUTING as a restart would, and return the settings that lead a command here."""
        object.__setattr__(self.gateway.dependencies.settings, "routing", routing)
        if not self.is_own_server:
            return {"PARSEGATE_URL": self.gateway.url, "PARSEGATE_TOKEN": self.token}
        self._announce(self.world.folder, self.token)
        return {"PARSEGATE_DATA_DIR": str(self.world.folder), "LLAMA_CLOUD_API_KEY": KEY}

    def _announce(self, data_dir, token):
        (data_dir / URL_FILE).write_text(self.gateway.url)
        (data_dir / TOKEN_FILE).write_text(token)

    @contextmanager
    def budget(self, credits):
        """Leave only so many credits for a while. None sets no limit."""
        if credits is None:
            yield
            return
        [today] = self.http.get("/v1/budget").json()["budgets"]
        limit = today["spent_credits"] + today["reserved_credits"] + credits
        self.http.put("/v1/budget", json={"limit_credits": limit}).raise_for_status()
        self._has_limit = True
        try:
            yield
        finally:
            self._has_limit = False
            self.http.put("/v1/budget", json={"limit_credits": "unlimited"}).raise_for_status()

    @contextmanager
    def budget_only_today(self, credits):
        """Like `budget`, but later days have none, so that a document which needs more ends truncated."""
        with self.budget(credits):
            [today] = self.http.get("/v1/budget").json()["budgets"]
            increase = {"extra_credits": today["limit_credits"], "until": "today"}
            for change in (increase, {"limit_credits": 0}):
                self.http.put("/v1/budget", json=change).raise_for_status()
            try:
                yield
            finally:
                self.http.put("/v1/budget", json={"extra_credits": 0}).raise_for_status()

    def billed(self):
        """The credits that the provider has billed."""
        self.world.settle_simulator()
        return sum(Decimal(job.billed) for job in self.provider_jobs())

    def provider_jobs(self):
        return list(self.world.simulator.simulator.jobs)

    def jobs(self):
        return self.http.get("/v1/documents", params={"limit": 1000}).json()["items"]

    def delete(self, jobs):
        for job in {job["document_id"]: job for job in jobs}.values():
            self.http.delete(f"/v1/documents/{job['job_id']}").raise_for_status()

    def clear(self):
        """Delete what earlier tests have left. Rewriting the database for each document would take most of the time."""
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(erasures, "needs_purging", lambda: False)
            self.delete(self.jobs())
            self.finish_jobs()

    def advance_jobs(self, steps):
        """Handle some messages, which leaves jobs reserved, uploaded or at the provider."""
        for _ in range(steps):
            if self.world.queue:
                self.world.handle(self.world.queue.popleft())
        self.world.settle_simulator()

    def finish_jobs(self):
        """Run the jobs until they end or are deferred. A late bill arrives with the next call."""
        if Attempt.select().where(Attempt.state.in_(list(ATTEMPT_FINAL)), Attempt.settled_at.is_null()).exists():
            self._let_time_pass()
        at_rest = [*FINAL, JobState.DEFERRED] if self._has_limit else list(FINAL)
        for _ in range(MAX_ROUNDS):
            self.world.drain()
            if not Job.select().where(Job.state.not_in(at_rest)).exists():
                return
            self.world.settle_simulator()
            self._let_time_pass()
        raise AssertionError("A job does not end.")

    def run_one_round(self):
        """Move the jobs on, without waiting for any of them to end."""
        self.world.drain()
        self.world.settle_simulator()
        self._let_time_pass()

    def _let_time_pass(self):
        self.world.ahead += timedelta(seconds=3)
        sweep(self.world.services)

    def run(self, *arguments, routing=Routing.PROVIDER, kill_at=None, expected=()):
        """Run a command. With `kill_at`, only that many of its writes to the folder or the server happen.

        The `expected` errors become its exit status, as they do outside a test.
        """
        outcome = Outcome()
        with pytest.MonkeyPatch.context() as patch:
            self._watch(patch, outcome, kill_at)
            for module in (opening, server_commands):
                patch.setattr(module, "running_up", self._running_up)
            patch.setattr(opening, "configure_logs", lambda _: None)
            done = CliRunner().invoke(cli, arguments, env=self.connect(routing))
            for thread in threading.enumerate():
                if thread.name == "parse":
                    thread.join()
        outcome.output = done.output
        outcome.stdout = done.stdout
        if kill_at is not None and outcome.writes > kill_at:
            return outcome
        if done.exception is not None and not isinstance(done.exception, (SystemExit, *expected)):
            raise done.exception
        outcome.status = done.exit_code
        return outcome

    @contextmanager
    def _running_up(self, settings, *_, is_idle, before_work=lambda: None, **__):
        with ExitStack() as stack:
            if settings.api_key is None:
                patch = stack.enter_context(pytest.MonkeyPatch.context())
                patch.setitem(vars(self.gateway.dependencies.settings), "api_key", None)
            if settings.data_dir != self.world.folder:
                stack.enter_context(self._scratch_data(settings.data_dir))
            before_work()
            if not is_idle:
                self.finish_jobs()
            yield RunningServer(self.gateway.url, (), start_work=self.finish_jobs)

    @contextmanager
    def _scratch_data(self, data_dir):
        """Serve an empty database for a while. The site's own jobs stand still."""
        original = database.obj
        messages = list(self.world.queue)
        self.world.queue.clear()
        try:
            with state_of("sqlite", data_dir):
                configure_budget(self.world.services.settings, self.world.now())
                self._announce(data_dir, self.gateway.token(TokenScope.ADMIN))
                yield
        finally:
            database.initialize(original)
            self.world.queue.clear()
            self.world.queue.extend(messages)

    def _watch(self, patch, outcome, kill_at):
        here = os.getcwd()

        def write():
            outcome.writes += 1
            if kill_at is not None and outcome.writes > kill_at:
                raise Killed

        def before(owner, name, hook):
            original = getattr(owner, name)

            def hooked(*arguments, **named):
                hook(*arguments, **named)
                return original(*arguments, **named)

            patch.setattr(owner, name, hooked)

        def on_file(*paths, **_):
            if str(paths[-1]).startswith(here) and ".parsegate/tmp" not in str(paths[-1]):
                write()

        def on_statement(_, statement, *values):
            if not statement.startswith("SELECT"):
                write()

        def on_request(_, method, path, params=None, **named):
            is_poll = path == "/v1/documents" and "document_id" not in params and "q" not in params
            if is_poll or path == "/v1/documents/running":
                self.finish_jobs()
            if path in {"/v1/local-only", "/v1/local-choices", "/v1/local-choices/end"}:
                write()

        for name in ("replace", "unlink", "link"):
            before(os, name, on_file)
        before(Manifest, "_run", on_statement)
        before(Client, "request", on_request)
        for name in ("submit", "retry", "cancel", "cancel_unsent"):
            before(Client, name, lambda *_, **__: write())
        patch.setattr(runner, "THREADS", 1)
        patch.setattr(runner, "MIN_POLL_S", 0.002)
        patch.setattr(runner, "POLL_S_PER_JOB", 0)
        patch.setattr(runner, "DEFERRED_GRACE_S", 0)


@contextmanager
def running_site(folder: Path, database="sqlite"):
    """The provider's cache is off, so that it hides no second bill."""
    with ExitStack() as stack:
        # The server's logs would mix with the command's output.
        stack.callback(structlog.configure, **structlog.get_config())
        structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setattr(provider_jobs, "_build_result", _stamping(provider_jobs._build_result))
        for module in (own_server, readers):  # Starting a parser would take longer than the rest of a run.
            patch.setattr(module, "ParserPool", lambda **_: shared_parsers())
        simulator = serve(SimulatorSettings(latency_s=0, cache_hours=0, parse_limit="999/1", upload_limit="999/1"))
        stack.callback(simulator.stop)
        stack.enter_context(state_of(database, folder))
        world = stack.enter_context(world_of(simulator, folder, PARSEGATE_PRIVATE_HOSTS="127.0.0.1"))
        gateway = running_gateway(
            folder / "store",
            settings=world.services.settings,
            publisher=lambda _: RecordingPublisher(world.queue, world.queue),
            clock=world.now,
        )
        site = Site(world, stack.enter_context(gateway))
        patch.setattr(ProviderJob, "reported_credits", _reporting_late(ProviderJob.reported_credits, site))
        until(site.counts_pages, 120, what="the gateway's parser does not start")
        yield site
