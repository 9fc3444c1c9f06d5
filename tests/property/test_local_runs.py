"""A local run, or a local-only input, never retries a job that could reach the provider."""

from random import Random

import pytest

from domain.job.local_version import FIRST_LOCAL_VERSION, LOCAL_VERSION
from domain.job.states import JobState, Provenance
from domain.settings import Mode
from parsegate.cli.parse.decisions.actions import Action, Reason
from parsegate.cli.parse.decisions.decision import decide, decide_for_earlier_job
from parsegate.cli.parse.decisions.facts import Facts, Run
from parsegate.cli.parse.record.manifest import Entry, Origin
from parsegate.cli.parse.server.records import Job

CASES = 4000
STATES = [*JobState, *[JobState.COMPLETED] * 12, *[JobState.CANCELLED, JobState.FAILED] * 3]
SOURCES = [
    {"provenance": Provenance.REAL},
    {"provenance": Provenance.STAND_IN},
    {"provenance": Provenance.MIXED, "local_pages": 2},
    {"provenance": Provenance.MIXED, "local_pages": 2, "fallback_pages": "3"},
]
GAPS = [
    {},
    {"truncated": True, "remaining_pages": "5-8", "warnings": ("Truncated.",)},
    {"failed_pages": [2], "warnings": ("Page 2 failed.",)},
]


def flags(random, *names, chance=0.5):
    return {name: random.random() < chance for name in names}


def some_job(random, job_id):
    state = random.choice(STATES)
    fields = flags(random, "split", "pages_guessed", chance=0.3)
    fields["tags"] = ["local-only"] if random.random() < 0.3 else []
    fields["routing"] = "auto" if random.random() < 0.3 else "provider"
    if state is JobState.COMPLETED:
        fields |= {"parsed_pages": 4} | random.choice(SOURCES) | random.choice(GAPS) | flags(random, "is_outdated")
    if state is JobState.FAILED:
        fields["reason"] = random.choice(["TIMEOUT", "PDF_IS_BROKEN"])
    tier = random.choice(["fast", "agentic"])
    return Job(
        job_id=job_id, document_id="document", state=state, mode=random.choice([None, None, *Mode]), tier=tier, **fields
    )


def some_entry(random, job):
    entry = Entry("a", "/in/a.pdf", "a.pdf", job_id=job.job_id, warnings=list(job.warnings))
    entry.state = random.choice([job.state, job.state, JobState.PARSING])
    entry.origin = random.choice([Origin.LOCAL_PARSER, Origin.LOCAL_PARSER, *Origin])
    entry.local_version = random.choice([FIRST_LOCAL_VERSION, LOCAL_VERSION])
    return entry


def some_local_run(random, server_mode):
    fields = flags(random, "retry_all", "split", "is_routed", "has_document_id", "is_local_only")
    return Run(Origin.LOCAL_PARSER, local_version=LOCAL_VERSION, server_mode=server_mode, **fields)


def decisions(seed, server_mode):
    """Decide for one document: as the record has it, and as a submission brings it back."""
    random = Random(seed)
    run = some_local_run(random, server_mode)
    jobs = [some_job(random, f"job {number}") for number in range(random.randint(1, 3))]
    known = flags(random, "is_written", "is_renewal_free")
    known |= flags(random, "is_edited", "has_copy", "has_paid_files", chance=0.1)
    facts = Facts(jobs, **known)
    entry = some_entry(random, random.choice(jobs))
    yield entry, run, facts, decide(entry, run, facts)

    facts = Facts(jobs)
    entry = Entry("a", "/in/a.pdf", "a.pdf")
    decision = decide_for_earlier_job(random.choice(jobs), entry, run, facts)
    assert not (run.has_document_id and decision.action is Action.SUBMIT), f"seed {seed} submits without end"
    yield entry, run, facts, decision


def why_it_stays_local(retry, entry, run, facts):
    """What the server would do with the retry, stated without the code under test."""
    job = retry.job
    if job.is_local_only:
        return "tag"
    if job.mode is Mode.LOCAL:
        return "mode"
    if job.mode is None and entry.origin == Origin.LOCAL_PARSER:
        return "request"  # It has `keep_local` or `only_if_local`.
    if retry.reason is not Reason.OUTDATED or not facts.is_renewal_free:
        return None
    lacks_tag = run.is_local_only and not job.is_local_only
    if lacks_tag or facts.result.has_fallback_pages or facts.result.tier != job.tier:
        return None
    return "free renewal"


@pytest.mark.parametrize("server_mode", Mode)
def test_a_local_run_retries_only_jobs_that_stay_local(server_mode):
    seen = set()
    for seed in range(CASES):
        for entry, run, facts, decision in decisions(seed, server_mode):
            if decision.action is Action.RETRY:
                why = why_it_stays_local(decision, entry, run, facts)
                assert why is not None, f"seed {seed}: {decision}"
                seen.add(why)
    assert seen == {"tag", "mode", "request", "free renewal"}
