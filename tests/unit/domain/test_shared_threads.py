"""The download threads are bounded, and each tenant gets a share."""

from contextlib import closing
from threading import Event

import pytest

from domain.ratelimit.shared_threads import SharedThreads


@pytest.fixture
def release():
    event = Event()
    yield event
    event.set()


def occupy(threads, tenant, release):
    """Start blocked work until the tenant is refused."""
    return list(iter(lambda: threads.try_submit(tenant, release.wait), None))


def test_a_busy_tenant_leaves_threads_for_others_within_the_limit(release):
    with closing(SharedThreads(12)) as threads:
        assert [len(occupy(threads, tenant, release)) for tenant in "abcd"] == [6, 4, 2, 0]


def test_finished_work_frees_its_thread_even_if_it_failed(release):
    with closing(SharedThreads(2)) as threads:
        with pytest.raises(ZeroDivisionError):
            threads.try_submit("a", lambda: 1 / 0).result(10)
        assert threads.try_submit("a", lambda: 7).result(10) == 7
        assert len(occupy(threads, "a", release)) == 1


def test_closing_lets_running_work_finish_and_refuses_more(release):
    threads = SharedThreads(8)
    running = threads.try_submit("a", release.wait)
    threads.close()
    assert threads.try_submit("a", release.wait) is None
    release.set()
    assert running.result(10) is True
