"""Temporary copies of uploads can't fill the disk."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from concurrent.futures import ThreadPoolExecutor
from uuid import UUID

import pytest

from gateway.http.problems import Problem
from gateway.http.spool import Spool

ONE, ANOTHER = UUID(int=1), UUID(int=2)


@pytest.fixture
def threads() -> Iterator[ThreadPoolExecutor]:
    with ThreadPoolExecutor(1) as pool:
        yield pool


async def stream(*pieces: bytes) -> AsyncIterator[bytes]:
    for piece in pieces:
        yield piece


def test_spooled_bytes_are_limited_per_token(threads: ThreadPoolExecutor) -> None:
    copies = Spool(threads, 60, max_bytes_per_token=100)

    async def run() -> Problem:
        async with copies.write(stream(b"a" * 50), "a.txt", ONE):
            with pytest.raises(Problem) as refusal:
                async with copies.write(stream(b"b" * 50, b"b"), "b.txt", ONE):
                    raise AssertionError
            async with (
                copies.write(stream(b"b" * 50), "b.txt", ONE),
                copies.write(stream(b"c" * 50), "c.txt", ANOTHER) as copy,
            ):
                copy.seek(0)
                assert copy.read() == b"c" * 50
        async with copies.write(stream(b"a" * 60), "a.txt", ONE):
            return refusal.value

    refused = asyncio.run(run())
    assert (refused.status_code, refused.reason) == (503, "too_many_bodies")
