"""The bulkhead: no tenant or token gets every permit, and the key with the fewest is served first."""

import asyncio
from contextlib import AsyncExitStack

import pytest

from gateway.http.bulkhead import Bulkhead
from gateway.http.problems import Problem

BUSY = Problem(503, "too_many", "Wait.")


async def settled() -> None:
    """Let every runnable task proceed."""
    for _ in range(5):
        await asyncio.sleep(0)


def test_the_tenant_with_the_fewest_permits_is_served_next() -> None:
    async def run() -> list[str]:
        bulkhead, came = Bulkhead(3, 2, busy=BUSY), list[str]()

        async def come(tenant: str) -> None:
            await bulkhead.acquire(tenant)
            came.append(tenant)

        waiting = [asyncio.create_task(come(tenant)) for tenant in ("a", "a", "a", "b", "b", "c")]
        await settled()
        assert came == ["a", "a", "b"], "all are taken"
        bulkhead.release("a")
        await settled()
        assert came == ["a", "a", "b", "c"], "it came last, and has none"
        for tenant in came[1:]:
            bulkhead.release(tenant)
        await asyncio.gather(*waiting)
        return came[4:]

    assert asyncio.run(run()) == ["a", "b"]


def test_cancelled_waiter_passes_its_permit_on() -> None:
    """This includes a waiter that is cancelled just as its permit is granted."""

    async def run() -> None:
        bulkhead = Bulkhead(2, 1, busy=BUSY)
        await bulkhead.acquire("a")
        impatient = [asyncio.create_task(bulkhead.acquire("a")) for _ in range(2)]
        await settled()
        impatient[0].cancel()
        bulkhead.release("a")
        impatient[1].cancel()
        await asyncio.gather(*impatient, return_exceptions=True)
        await asyncio.wait_for(bulkhead.acquire("a"), 5)

    asyncio.run(run())


def test_tokens_and_tenants_leave_permits_for_others():
    bulkhead = Bulkhead.per_caller(16, 8, busy=BUSY)

    async def take_all(held, *keys):
        for count in range(100):
            try:
                await held.enter_async_context(bulkhead.permit(*keys))
            except Problem:
                return count
        raise AssertionError

    async def run():
        async with AsyncExitStack() as held:
            assert [await take_all(held, "one", token) for token in (1, 2, 3)] == [8, 4, 0]
            assert await take_all(held, "another", 4) == 4
            with pytest.raises(Problem) as refusal:
                bulkhead.check("a third", 5)
            assert (refusal.value.status_code, refusal.value.reason) == (503, "too_many")
        async with AsyncExitStack() as held:
            bulkhead.check("one", 1)
            assert await take_all(held, "one", 1) == 8

    asyncio.run(run())
