"""The plan gives each missing page exactly one origin, and never buys a page that another job has or is buying."""

from random import Random
from uuid import UUID

from domain.job.coverage import Coverage
from domain.job.engines import Engine
from domain.job.page_sets import PageSet
from domain.job.plan import KnownPages, plan

A, B = UUID(int=1), UUID(int=2)
pages = PageSet.parse


def test_each_missing_page_has_exactly_one_origin():
    random = Random(41)

    def some():
        return PageSet.of(random.sample(range(1, 21), random.randrange(12)))

    for _ in range(300):
        coverage = Coverage(some(), some())
        known = [KnownPages(job_id=job_id, stored=some(), failed=some(), being_bought=some()) for job_id in (A, B)]
        easy = random.choice([some(), None])
        inherited = random.choice([some(), None])
        found = plan(coverage, known, inherited=inherited, easy=easy, engine=random.choice(list(Engine)))
        free = (found.keep or (), found.classify, found.easy, found.wait_for, *found.copy.values(), found.fallback)
        planned = [number for part in (*free, found.buy) for number in part]
        assert sorted(planned) == list(coverage.missing)
        assert not any(found.buy & (other.stored | other.failed | other.being_bought) for other in known)


def test_a_readable_page_is_preferred_to_a_failed_one():
    known = [KnownPages(job_id=A, stored=pages("1,3"), failed=pages("2")), KnownPages(job_id=B, stored=pages("2"))]
    assert plan(Coverage(pages("1-3")), known).copy == {A: pages("1,3"), B: pages("2")}


def test_easy_pages_stay_local_unless_every_page_can_be_copied():
    coverage = Coverage(pages("1-3"))
    assert not plan(coverage, [KnownPages(job_id=A, stored=pages("1-3"))], easy=pages("1")).easy
    assert plan(coverage, [KnownPages(job_id=A, stored=pages("1-2"))], easy=pages("1")).easy == pages("1")


def test_the_local_parser_does_not_wait_for_another_job():
    found = plan(Coverage(pages("1-2")), [KnownPages(job_id=A, being_bought=pages("1"))], engine=Engine.LOCAL)
    assert (found.fallback, found.leader_id) == (pages("1-2"), None)
