"""Which store gets the first mark, and what the check costs. `tests/acceptance/slips/` has the real processes."""

import os
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from actors.roles import Role
from actors.store_watch import StoreWatch
from domain.errors import BadSetting, NotFound, StoreUnavailable
from models.db.database import close_connection
from models.storage import erasures
from models.storage.mark import read_mark
from models.storage.store import Store
from tests.integration.importing.installations import submit_letter
from tests.support.database import KINDS, state_of
from tests.support.world import world_of

DAY_S = 24 * 3600


@pytest.fixture(params=KINDS)
def world(request, simulator, tmp_path):
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as built:
        yield built


def start(world, role=Role.WORKER, store="store"):
    watch = StoreWatch(world.services.settings.model_copy(update={"results_url": str(world.folder / store)}), role)
    watch.check()
    return watch


def guarded(watch):
    return Store(watch.guard.store.url, guard=watch.guard)


def complete(world, count):
    return [world.run_until(submit_letter(world, f"number {number}")) for number in range(count)]


@pytest.mark.parametrize("role", list(Role))
def test_only_gateways_and_workers_make_the_first_mark(world, role):
    start(world, role)
    assert (read_mark() is not None) == (role in {Role.GATEWAY, Role.WORKER})


@pytest.mark.both_databases
def test_processes_that_start_together_agree_on_one_mark(world):
    def start_in_thread(_):
        try:
            return start(world).guard.mark
        finally:
            close_connection()

    with ThreadPoolExecutor(6) as pool:
        assert set(pool.map(start_in_thread, range(6))) == {read_mark()}
    assert len(list(world.folder.glob("store/files/*.mark"))) == 1


@pytest.mark.parametrize(("lost", "is_marked"), [([], True), ([0], True), ([2], False), ([0, 1], False)])
def test_a_store_is_marked_if_it_has_the_newest_result_and_most_others(world, capsys, lost, is_marked):
    for number, job in enumerate(complete(world, 3)):
        world.services.store.delete(job.document.raw_path)  # as an upload service does
        if number in lost:
            world.services.store.delete(job.parsed_path)

    guarded(start(world)).check()

    assert (read_mark() is not None) == is_marked
    assert ("warning:" in capsys.readouterr().err) != is_marked


def test_uploads_count_while_there_are_no_results(world):
    submit_letter(world, "waiting")
    assert start(world, store="other").guard.mark is None
    assert start(world).guard.mark is not None


def test_a_deleted_result_is_not_looked_for(world):
    [job] = complete(world, 1)
    erasures.open_erasure(
        job.document_id, initiator="me", why="requested", now=world.now(), instance="i", exchange=False
    )
    erasures.remove_stored(world.services.store, job.document, world.now())
    assert start(world).guard.mark is not None


def test_a_process_that_started_before_the_first_mark_is_refused_afterwards(world):
    clock = start(world, Role.CLOCK, store="other")
    start(world)
    with pytest.raises(BadSetting):
        clock.check()


def test_a_store_with_an_error_is_down_and_not_wrong(world):
    start(world)
    link = world.folder / "link"
    link.write_text("not a folder")
    watch, applied = start(world, store="link"), []
    watch.guard.when_accepted(lambda: applied.append("budget"))
    with pytest.raises(StoreUnavailable):
        guarded(watch).read("files/a")
    assert applied == []

    link.unlink()
    link.symlink_to("store")
    with pytest.raises(NotFound):
        guarded(watch).read("files/a")
    assert applied == ["budget"]


@pytest.mark.parametrize("method", ["read", "exists", "delete", "new_writer"])
def test_a_file_of_an_unmounted_store_does_not_count_as_missing(world, method):
    store = guarded(start(world))
    store.folder.rename(world.folder / "volume")
    with pytest.raises(StoreUnavailable):
        getattr(store, method)("files/a")
    assert not store.folder.exists()


def test_documents_and_their_duplicates_cause_no_check(world, monkeypatch):
    watch, looked_for = start(world), []
    world.services = replace(world.services, store=guarded(watch))
    monkeypatch.setattr(watch.guard.store, "exists", lambda path: looked_for.append(path) or True)
    assert {job.state for job in complete(world, 2) + complete(world, 2)} == {"completed"}
    assert looked_for == []


def test_the_mark_is_rewritten_daily_but_only_where_it_exists(world):
    watch = start(world)
    watch.renew_if_due(0)
    file = world.folder / "store" / read_mark().path
    os.utime(file, (0, 0))
    watch.renew_if_due(60)
    assert file.stat().st_mtime == 0
    watch.renew_if_due(DAY_S)
    assert file.stat().st_mtime > 0
    file.unlink()
    watch.renew_if_due(2 * DAY_S)
    assert not file.exists()


def test_a_refusal_names_the_place_that_the_store_moved_to(world):
    start(world)
    (world.folder / "store").rename(world.folder / "new-place")
    start(world, store="new-place").renew_if_due(0)
    with pytest.raises(BadSetting, match="new-place"):
        start(world)


def test_the_mark_leaves_the_folder_of_files_open_to_an_upload_service(world):
    start(world)
    (world.folder / "ordinary").mkdir()
    assert (world.folder / "store" / "files").stat().st_mode == (world.folder / "ordinary").stat().st_mode
