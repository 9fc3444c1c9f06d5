"""Random saves, undos, deletions and restores, whose messages are shuffled, doubled and cut short."""

from random import Random

import pytest

from models.tables import Job
from tests.support.versions import PAGE_CREDITS, living_version, random_messages


@pytest.mark.parametrize("seed", range(3))
def test_store_and_events_end_with_the_highest_living_versions(uploads, seed):
    random = Random(seed)
    histories = {f"file{number}": random_messages(random) for number in range(6)}
    messages = [(name, *message) for name, history in histories.items() for message in history]
    messages += random.choices(messages, k=len(messages) // 2)
    # Most messages are nearly in order, or hardly any lower version would be parsed.
    messages.sort(key=lambda message: message[1] + random.expovariate(1))
    for name, version, text in messages:
        if text is None:
            uploads.delete(version, name)
        else:
            uploads.save(version, f"{name}{text}", name)
        random.choice([uploads.world.queue.clear, uploads.world.drain, uploads.world.drain, uploads.step])()
    uploads.step(seconds=3600)
    uploads.finish()

    living = {name: living_version(history) for name, history in histories.items()}
    expected = sorted(f"{name}@{last[0]}" for name, last in living.items() if last is not None)
    parsed = {data["document_id"] for data in uploads.events("document.parsed")}
    assert uploads.stored() == sorted(parsed - set(uploads.announced())) == expected
    assert len(uploads.announced()) == len(set(uploads.announced()))
    billed = uploads.world.stats()["credits_billed"]
    assert sum(job.cost for job in Job.select()) == billed * 1000
    assert billed <= PAGE_CREDITS * len({message for message in messages if message[2] is not None})
