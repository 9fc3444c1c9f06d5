"""Steps shared by the tests of the provider's uncertain behaviours."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from zipfile import ZipFile, is_zipfile

from actors.scheduler.loop import sweep
from domain.wire.messages import Message
from llamaparse.simulator import RunningSimulator
from models.money import ledger_check
from models.storage import erasures
from models.tables import TABLES, Job
from tests.support.database import state_of
from tests.support.provider.proxy import PARSE, Exchange, ProxyHooks, provider_proxy
from tests.support.world import World, world_of


@contextmanager
def world_with_hooks(
    hooks: ProxyHooks, simulator: RunningSimulator, folder: Path, kind: str = "sqlite", **settings: str
) -> Iterator[World]:
    """A world whose provider calls pass through `hooks`, without result reuse."""
    with (
        provider_proxy(simulator.base_url, hooks.before, hooks.after) as url,
        state_of(kind, folder),
        world_of(simulator, folder, LLAMA_CLOUD_BASE_URL=url, PARSEGATE_REUSE_SECONDS="0", **settings) as world,
    ):
        yield world
        assert hooks.failed == []
        assert ledger_check.find_ledger_inconsistencies() == []


def submit(world: World, name: str = "letter.txt", text: str | None = None, **fields: object) -> Job:
    """Submit a one-page text file, by default with its name as its content."""
    path = world.folder / name
    path.write_text(text or name)
    return world.submit_file(path, **fields)


def advance(world: World, rounds: int = 1, **step: float) -> None:
    """Move the clock forward by a step and run what is due, a number of times."""
    for _ in range(rounds):
        world.drain()
        world.ahead += timedelta(**step)
        sweep(world.services)
        world.drain()


def delete(world: World, job: Job) -> None:
    """Delete a job's document, and run until its erasure has finished."""
    erasures.open_erasure(job.document_id, initiator="me", why="asked", now=world.now(), instance="test", exchange=True)
    world.queue.append(Message.for_actor("erase_document", world.now(), document_id=job.document_id))
    for _ in range(10):
        advance(world, minutes=10)
        if erasures.get_erasure(job.document_id).finished_at is not None:
            return
    raise AssertionError(f"the erasure waits: {erasures.get_erasure(job.document_id).last_error}")


def everything_stored(store: Path) -> str:
    """Every row of every table, and every file in the store with archives unpacked, as one text."""
    texts = [repr(row) for table in TABLES for row in table.select().tuples()]
    for path in filter(Path.is_file, store.rglob("*")):
        if is_zipfile(path):
            with ZipFile(path) as archive:
                texts += [f"{name} {archive.read(name)!r}" for name in archive.namelist()]
        else:
            texts.append(repr(path.read_bytes()))
    return "\n".join(texts)


def is_create(call: Exchange) -> bool:
    return (call.method, call.path) == ("POST", PARSE)


def is_get(call: Exchange) -> bool:
    return call.method == "GET" and call.path.startswith(f"{PARSE}/")
