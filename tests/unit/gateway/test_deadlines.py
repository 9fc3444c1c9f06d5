"""One timer serves the deadlines of many futures."""

import asyncio

from gateway.publishing.deadlines import Deadlines


def test_each_future_times_out_at_its_own_deadline():
    async def run():
        loop, deadlines = asyncio.get_running_loop(), Deadlines("late")
        far, second, first, removed, answered = futures = [loop.create_future() for _ in range(5)]
        for future, wait_s in zip(futures, (3600, 0.02, 0.01, 0.005, 0.005), strict=True):
            deadlines.add(future, loop.time() + wait_s)
        deadlines.remove(removed)
        answered.set_result("in time")
        assert await asyncio.wait_for(asyncio.gather(first, second, answered), 10) == ["late", "late", "in time"]
        assert not far.done()
        assert not removed.done()

    asyncio.run(run())
