"""Which store gets the first mark, and what the check costs. `tests/acceptance/slips/` has the real processes."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from uuid import uuid4

import pytest

from actors import store_watch
from actors.registry import build_handler
from actors.roles import Role
from actors.store_watch import StoreWatch, watching_store
from domain.errors import BadSetting, NotFound, StoreUnavailable
from models.db.database import close_connection
from models.storage import erasures
from models.storage.mark import read_mark
from models.storage.store import Store
from models.tables import Job, UploadFile
from tests.integration.importing.installations import submit_letter
from tests.support.database import KINDS, state_of
from tests.support.waiting import until
from tests.support.world import world_of

DAY_S = 24 * 3600


@pytest.fixture(params=KINDS)
def world(request, simulator, tmp_path):
    with state_of(request.param, tmp_path), world_of(simulator, tmp_path) as built:
        yield built


def settings_with(world, store):
    return world.services.settings.model_copy(update={"results_url": str(world.folder / store)})


def start(world, role=Role.WORKER, store="store"):
    watch = StoreWatch(settings_with(world, store), role)
    watch.check()
    return watch


def guarded(watch):
    return Store(watch.guard.store.url, guard=watch.guard)


def delete(world, job):
    erasures.open_erasure(
        job.document_id, initiator="me", why="requested", now=world.now(), instance="i", exchange=False
    )
    erasures.remove_stored(world.services.store, job.document, world.now())


def complete(world, count):
    return [world.run_until(submit_letter(world, f"number {number}")) for number in range(count)]


@pytest.mark.parametrize("role", list(Role))
def test_only_gateways_and_workers_make_the_first_mark(world, role):
    start(world, role)
    assert (read_mark() is not None) == (role in {Role.GATEWAY, Role.WORKER, Role.UP})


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
    delete(world, job)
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


@pytest.mark.parametrize("recorded", ["nothing", "document", "deleted document", "upload"])
def test_a_refusal_says_whether_anything_is_at_stake(world, recorded):
    start(world)
    if recorded == "document":
        complete(world, 1)
    elif recorded == "deleted document":
        delete(world, *complete(world, 1))
    elif recorded == "upload":
        UploadFile.create(
            file_id=uuid4(),
            tenant="default",
            name="a",
            purpose="ocr",
            path="a",
            sha256="0" * 64,
            bytes=1,
            created_at=world.now(),
        )
    with pytest.raises(BadSetting, match="store of its own") as refusal:
        start(world, store="other")
    assert ("Nothing is recorded yet" in str(refusal.value)) == (recorded == "nothing")
    assert ("keep restarting" in str(refusal.value)) == (recorded != "nothing")


def test_no_actor_runs_before_the_store_is_accepted(world):
    start(world)
    (world.folder / "link").write_text("not a folder")
    context = replace(world.services, store=guarded(start(world, store="link")))
    handle = build_handler("submit_document", lambda: context)
    with pytest.raises(StoreUnavailable):
        handle(document_id="early", source=(world.folder / "a.pdf").as_uri())
    assert not Job.select().exists()


@pytest.fixture
def mount_responds(world, monkeypatch):
    """While this event is clear, every look at a path below `store` hangs."""
    responds = threading.Event()
    responds.set()

    def hanging(function):
        def call(path, *arguments, **options):
            if str(path).startswith(str(world.folder / "store")):
                assert responds.wait(20)
            return function(path, *arguments, **options)

        return call

    monkeypatch.setattr(os, "stat", hanging(os.stat))
    monkeypatch.setattr(os, "lstat", hanging(os.lstat))
    monkeypatch.setattr(store_watch, "FIRST_CHECK_S", 0.2)
    monkeypatch.setattr(store_watch, "RETRY_INTERVAL_S", 0.1)
    yield responds
    responds.set()


@pytest.mark.parametrize("role", [Role.GATEWAY, Role.UP])
@pytest.mark.parametrize("is_marked", [True, False])
def test_a_gateway_starts_on_a_hanging_mount_and_treats_it_as_down(world, mount_responds, capsys, role, is_marked):
    if is_marked:
        start(world)
    mount_responds.clear()
    with watching_store(settings_with(world, "store"), role) as guard:
        store = Store(guard.store.url, guard=guard)
        assert str(store.folder) in capsys.readouterr().err
        with pytest.raises(StoreUnavailable):
            store.exists("files/a")

        mount_responds.set()
        until(lambda: not guard.is_hanging)
        assert store.exists(read_mark().path)


def test_a_mount_that_hung_is_refused_if_it_turns_out_to_be_the_wrong_one(world, mount_responds):
    start(world, store="other")
    mount_responds.clear()
    with watching_store(settings_with(world, "store"), Role.GATEWAY) as guard:
        mount_responds.set()
        until(lambda: not guard.is_hanging)
        with pytest.raises(StoreUnavailable):
            guard.require()


@pytest.mark.parametrize("role", [Role.WORKER, Role.CLOCK, Role.COMMAND])
def test_other_processes_say_that_they_wait_for_a_slow_mount(world, mount_responds, capsys, role):
    start(world)
    mount_responds.clear()
    with ThreadPoolExecutor(1) as pool:
        started = pool.submit(StoreWatch(settings_with(world, "store"), role).check_at_start)
        until(lambda: "warning:" in capsys.readouterr().err)
        mount_responds.set()
        assert started.result().done()
