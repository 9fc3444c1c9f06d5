"""The margins that ``parsegate quote`` states hold about 95 times in 100, whatever the folder looks like."""

import random
from contextlib import contextmanager

import pytest

from domain.job.documents import PageCount
from domain.job.page_sets import PageSet
from parsegate.cli.parse.inputs.finder import Input
from parsegate.cli.savings import files
from parsegate.cli.savings.files import CountedFile
from parsegate.cli.savings.margins import Observation, share_margin, total_margin

TRIALS = 200


@pytest.mark.parametrize("local_share", [0.01, 0.3, 0.97])
def test_the_margin_of_a_sample_of_pages_holds_when_neighbours_are_alike(local_share):
    lots = random.Random(1)
    runs = [Observation(2, 2 * (lots.random() < local_share)) for _ in range(2000)]
    truth = sum(run.local_pages for run in runs) / 4000
    hits = 0
    for _ in range(TRIALS):
        sample = lots.sample(runs, 100)
        share = sum(run.local_pages for run in sample) / 200
        margin = share_margin([Observation(4000, 4000 * share)], sample, sampled_from=4000)
        hits += abs(share - truth) <= margin
        assert margin < 0.11
    assert hits >= 0.92 * TRIALS


class ReadersWithTimeFor:
    """Counts only the first files, at a page for every 10 bytes."""

    parsers = None

    def __init__(self, number, sizes):
        self._number = number
        self._sizes = sizes

    @contextmanager
    def progress(self, activity, total):
        yield lambda amount: None

    def run(self, activity, work, items, limit_s):
        for item in items[: self._number]:
            pages = self._sizes[item.location] // 10
            yield item, CountedFile(item, PageCount(pages, guessed=False, kind="pdf"), PageSet(((1, pages),)), None)


def test_a_sample_of_files_finds_the_huge_one_and_scales_to_all(monkeypatch):
    lots = random.Random(1)
    sizes = {str(number): lots.randint(10, 200) for number in range(400)} | {"huge": 50_000}
    monkeypatch.setattr(files.os.path, "getsize", sizes.__getitem__)
    truth = sum(size // 10 for size in sizes.values())
    inputs = [Input(name, name, name, name) for name in sizes]
    hits = 0
    for _ in range(40):
        lots.shuffle(inputs)
        inventory = files.count_files(ReadersWithTimeFor(100, sizes), inputs, {}, max_bytes=10**6)
        observed = [Observation(file.pages, weight=file.weight) for file in inventory.files]
        pages = sum(file.weight * file.pages for file in observed)
        hits += abs(pages - truth) <= total_margin(observed) * pages
        assert (inventory.unread, total_margin(observed) < 0.1) == (301, True)
    assert hits >= 36
