"""Which job a repeated upload of LlamaIndex's reader gets, and what the provider bills for it."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import timedelta
from json import dumps
from uuid import uuid4

import pytest

from domain.job.states import JobState
from domain.settings import Mode
from gateway.llamacloud.reader.translation import translate
from models.admin.tokens import TokenScope, create_token
from models.tables import Job
from tests.support.database import KINDS
from tests.support.provider.simulator_control import make_pdf
from tests.support.samples.mixed_pdfs import mixed_pdf
from tests.support.serving_site import Site, site_of

pytest_plugins = ["tests.support.provider.simulator_fixtures"]

CREDITS_PER_PAGE = 3
SAME_WORK = translate({}).request


@dataclass
class Caller:
    site: Site
    content: bytes
    token: str

    def post(self, path, headers=None, **form):
        headers = {"Authorization": f"Bearer {self.token}", **(headers or {})}
        return self.site.http.post(path, data=form, files={"file": ("a.pdf", self.content)}, headers=headers)

    def upload(self, **options):
        return self.post("/api/parsing/upload", **options).raise_for_status().json()["id"]

    def parse(self, **options):
        job_id = self.upload(**options)
        self.site.wait(job_id)
        return job_id

    def upload_on_v2(self, headers=None, **options):
        response = self.post("/api/v2/parse/upload", headers, configuration=dumps(SAME_WORK | options))
        return response.raise_for_status().json()["id"]

    def replace_on_reader(self):
        return self.parse(invalidate_cache="true")

    def replace_on_v2(self):
        self.site.wait(self.upload_on_v2(disable_cache=True))

    def replace_on_v1(self):
        options = {"output_options": SAME_WORK["output_options"], "disable_cache": True}
        response = self.post("/v1/documents", options=dumps(options), tier=SAME_WORK["tier"])
        self.site.wait(response.raise_for_status().json()["job_id"])

    def other(self, tenant="default", **binding):
        token = create_token(uuid4().hex, TokenScope.SUBMIT, now=self.site.world.now(), tenant=tenant, **binding)
        return replace(self, token=token)

    def spent(self):
        """The provider's jobs, and the pages that it billed. Its cache answers a repeat of a replacement for free."""
        stats = self.site.world.stats()
        return stats["jobs_created"], stats["credits_billed"] / CREDITS_PER_PAGE


@contextmanager
def caller_of(simulator, folder, **arguments):
    with site_of(simulator, folder, **arguments) as site:
        content = make_pdf(folder / "a.pdf", ["apple", "banana", "cherry"]).read_bytes()
        yield Caller(site, content, site.gateway.token())


@pytest.fixture
def caller(simulator, tmp_path):
    with caller_of(simulator, tmp_path) as opened:
        yield opened


@pytest.mark.parametrize("replace_result", [Caller.replace_on_reader, Caller.replace_on_v2, Caller.replace_on_v1])
def test_a_replaced_result_is_requested_once_more_and_then_shared(caller, replace_result):
    bad = caller.parse()
    replace_result(caller.other())
    good = caller.parse()
    assert good != bad
    assert caller.parse() == caller.parse() == good
    assert caller.spent() == (3, 6)


@pytest.mark.parametrize("kind", KINDS)
def test_concurrent_repeats_after_a_replacement_share_one_job(simulator, tmp_path, kind):
    with caller_of(simulator, tmp_path, kind=kind) as caller, ThreadPoolExecutor(6) as threads:
        bad = caller.parse()
        caller.replace_on_reader()
        [good] = set(threads.map(lambda _: caller.upload(), range(6)))
        caller.site.wait(good)
        assert (good != bad, caller.spent()) == (True, (3, 6))


def test_a_job_that_the_providers_cache_answered_with_the_replacement_is_shared(caller):
    caller.site.world.faults(cache_returns_earlier_job=1)
    bad = caller.parse()
    caller.replace_on_reader()
    assert caller.parse() == caller.parse() != bad
    assert caller.spent() == (2, 6)


def test_a_job_that_copied_the_replaced_pages_is_not_shared_either(caller):
    colleague = caller.other()
    caller.parse()
    copy = colleague.parse()
    caller.replace_on_reader()
    caller.parse()
    assert colleague.parse() != copy
    assert caller.spent() == (3, 6)


def test_only_the_replaced_pages_count(caller):
    first_page = caller.parse(target_pages="0")
    last_pages = caller.parse(target_pages="1-2")
    caller.parse(target_pages="2", invalidate_cache="true")
    assert caller.parse(target_pages="0") == first_page
    assert caller.parse(target_pages="1-2") != last_pages


@pytest.mark.parametrize("options", [{"premium_mode": "true"}, {"language": "de"}, {"target_pages": "7"}], ids=str)
def test_replacing_other_work_keeps_the_job(caller, options):
    first = caller.parse()
    caller.parse(invalidate_cache="true", **options)
    assert caller.upload() == first


def test_a_job_made_after_the_replacement_is_shared(caller):
    caller.replace_on_reader()
    assert caller.parse() == caller.parse()
    assert caller.spent() == (2, 3)


def test_a_replacement_is_shared_until_another_one_replaces_it(caller):
    caller.replace_on_v2()
    first = caller.replace_on_reader()
    assert caller.replace_on_reader() == first
    caller.replace_on_v2()
    assert caller.replace_on_reader() != first


def test_a_running_job_is_shared_despite_a_replacement(caller):
    running = caller.upload()
    caller.upload(invalidate_cache="true")
    caller.site.world.drain()
    assert caller.upload() == running


@pytest.mark.parametrize("outcome", ["running", "failed", "deleted"])
def test_a_replacement_counts_whatever_becomes_of_it(caller, outcome):
    world = caller.site.world
    bad = caller.parse()
    world.faults(job_fails_free_text=int(outcome == "failed"))
    replacement = caller.upload(invalidate_cache="true")
    world.run_until(Job.get_by_id(replacement), JobState.PARSING)
    if outcome != "running":
        assert caller.site.wait(replacement).state == ("failed" if outcome == "failed" else "completed")
    if outcome == "deleted":
        caller.site.http.delete(f"/v1/documents/{replacement}").raise_for_status()
        world.drain()
    assert caller.upload() == caller.upload() != bad


def test_another_tenant_or_private_user_replaces_nothing(caller):
    ann = caller.other(user_id="ann", is_private=True)
    shared_job = caller.parse()
    private_job = ann.parse()
    caller.other(tenant="another").replace_on_reader()
    caller.other(user_id="bob", is_private=True).replace_on_reader()
    assert (caller.upload(), ann.upload()) == (shared_job, private_job)
    caller.replace_on_reader()
    assert ann.upload() == private_job


@pytest.mark.parametrize("is_private", [True, False])
def test_a_private_user_replaces_their_own_result_with_any_of_their_tokens(caller, is_private):
    ann = caller.other(user_id="ann", is_private=True)
    bad = ann.parse()
    caller.other(user_id="ann", is_private=is_private).replace_on_reader()
    assert ann.parse() == ann.parse() != bad
    assert caller.spent() == (3, 9), "a private job bypasses the provider's cache"


def test_a_marked_retry_of_the_sdk_keeps_its_job(caller):
    first = caller.upload_on_v2()
    caller.site.wait(first)
    caller.replace_on_v2()
    assert caller.upload_on_v2({"x-stainless-retry-count": "1"}) == first


@pytest.mark.parametrize("seconds", ["0", "60"])
def test_the_age_of_its_pages_does_not_end_the_sharing(simulator, tmp_path, seconds):
    with caller_of(simulator, tmp_path, PARSEGATE_REUSE_SECONDS=seconds) as caller:
        first = caller.parse()
        caller.site.world.ahead += timedelta(hours=1)
        assert caller.upload() == first


def test_a_local_result_is_shared_until_the_provider_is_paid_to_replace_it(caller):
    caller.site.world.mode = Mode.LOCAL
    local = caller.parse()
    caller.other().replace_on_reader()
    assert caller.upload() == local
    caller.site.world.mode = Mode.REAL
    caller.replace_on_reader()
    assert caller.parse() == caller.parse() != local
    assert caller.spent() == (2, 3)


def test_pages_that_routing_keeps_are_not_replaced(simulator, tmp_path):
    with caller_of(simulator, tmp_path, PARSEGATE_ROUTING="auto") as caller:
        caller.content = mixed_pdf("pTp")
        first = caller.parse()
        caller.parse(invalidate_cache="true", target_pages="0")
        assert caller.upload() == first
        caller.replace_on_reader()
        assert caller.parse() == caller.parse() != first
        assert caller.spent() == (3, 2)


def test_arguments_that_only_steer_the_reader_change_neither_the_job_nor_the_bill(caller):
    steering = {"verbose": "True", "num_workers": "4", "check_interval": "0.5", "split_by_page": "false"}
    first = caller.parse(result_type="markdown", **steering)
    assert caller.upload() == caller.upload(result_type="ResultType.TXT", api_key="unused") == first
    caller.other().parse(result_type="json", partition_pages="2")
    assert caller.spent() == (1, 3)


@pytest.mark.parametrize("form", [{"result_typ": "text"}, {"result_type": "structured"}], ids=str)
def test_a_misspelled_argument_or_a_result_that_cannot_be_served_is_refused(caller, form):
    assert caller.post("/api/parsing/upload", **form).status_code == 422
