"""Turns at what takes long: no tenant has them all, and who has the fewest comes first."""

from __future__ import annotations

import asyncio

from gateway.http.bulkhead import Bulkhead


async def settled() -> None:
    """Everybody who can go on has."""
    for _ in range(5):
        await asyncio.sleep(0)


def test_a_tenant_leaves_a_turn_to_others_and_who_has_the_fewest_comes_next() -> None:
    async def run() -> list[str]:
        turns, came = Bulkhead(2), list[str]()

        async def come(tenant: str) -> None:
            await turns.acquire(tenant)
            came.append(tenant)

        waiting = [asyncio.create_task(come(tenant)) for tenant in ("a", "a", "a", "b", "b", "c")]
        await settled()
        assert came == ["a", "a", "b"], "all are taken"
        turns.release("a")
        await settled()
        assert came == ["a", "a", "b", "c"], "it came last, and has none"
        for tenant in came[1:]:
            turns.release(tenant)
        await asyncio.gather(*waiting)
        return came[4:]

    assert asyncio.run(run()) == ["a", "b"]


def test_who_waits_no_more_leaves_its_turn_to_the_next() -> None:
    """Also at the very moment at which it comes."""

    async def run() -> None:
        turns = Bulkhead(1)
        await turns.acquire("a")
        impatient = [asyncio.create_task(turns.acquire("a")) for _ in range(2)]
        await settled()
        impatient[0].cancel()
        turns.release("a")
        impatient[1].cancel()
        await asyncio.gather(*impatient, return_exceptions=True)
        await asyncio.wait_for(turns.acquire("a"), 5)

    asyncio.run(run())
