"""Two children share a long PDF, and its result is that of one."""

import io
import os
import signal
from contextlib import closing

import pytest

from domain.errors import Waiting
from parsegate_local.classifier.pages import classify_pdf
from parsegate_local.parser import parse_locally
from parsegate_local.pool import ParserPool
from parsegate_local.process.sharing import Cores, SharedDocument
from parsegate_local.process.steps import Steps
from tests.support.samples.local_parsing import pdf_of
from tests.support.waiting import until

PAGES = 100
SPLIT_WORD = ("The tenant shall keep the zorb-", "flax in good repair, and shall")


def long_pdf():
    """Only page 30 shows that the word which every other page splits has a hyphen of its own."""
    return pdf_of(*(("The zorb-flax is here.",) if number == 30 else SPLIT_WORD for number in range(1, PAGES + 1)))


@pytest.fixture
def pool(monkeypatch):
    """A pool on two cores whose lead child waits until the helper has a batch. `pool.helped` lists those batches."""
    monkeypatch.setattr(os, "process_cpu_count", lambda: 2)
    answer_lead, answer_helper = SharedDocument.answer_lead, SharedDocument.answer_helper

    def wait_for_helper(shared, question, on_wait):
        if question[0] == "exchange":
            until(lambda: made.helped, 60)
        return answer_lead(shared, question, on_wait)

    def record(shared, question):
        if question[0] == "exchange":
            made.helped.append(question[1])
            made.on_help()
        return answer_helper(shared, question)

    monkeypatch.setattr(SharedDocument, "answer_lead", wait_for_helper)
    monkeypatch.setattr(SharedDocument, "answer_helper", record)
    with closing(ParserPool()) as made:
        made.helped = []
        made.on_help = lambda: None
        yield made


@pytest.mark.tier("full")
def test_two_children_give_the_result_of_one(pool):
    content = io.BytesIO(long_pdf())
    alone = parse_locally(content, "a.pdf")
    assert "zorbflax" in alone.pages[0].text
    assert "zorb-flax" in alone.pages[-1].text
    assert pool.parse(content, "a.pdf") == alone
    assert pool.helped[0] == 1
    pool.helped.clear()
    assert pool.classify(content) == classify_pdf(content)
    assert pool.helped[0] == 1


@pytest.mark.tier("full")
def test_no_page_is_lost_when_the_helper_dies(pool):
    def kill_helper():
        pool.on_help = lambda: None
        os.kill(max(child._process.pid for child in pool._children), signal.SIGKILL)

    pool.on_help = kill_helper
    pages = pool.parse(io.BytesIO(long_pdf()), "a.pdf").pages
    assert [(page.page_number, page.success) for page in pages] == [(number, True) for number in range(1, PAGES + 1)]


@pytest.mark.tier("full")
def test_cancelling_stops_both_children(pool, monkeypatch):
    answer_lead = SharedDocument.answer_lead

    def cancel_at_exchange(shared, question, on_wait):
        if question[0] == "exchange":
            until(lambda: pool.helped, 60)
            raise Waiting("cancelled")
        return answer_lead(shared, question, on_wait)

    monkeypatch.setattr(SharedDocument, "answer_lead", cancel_at_exchange)
    with pytest.raises(Waiting):
        pool.parse(io.BytesIO(long_pdf()), "a.pdf")
    until(lambda: not pool._children, 30)


def test_the_helper_gives_its_core_to_another_document():
    cores = Cores(2)
    shared = SharedDocument(cores, -1, lambda shared, descriptor: None)
    cores.take()
    assert cores.take_if_free()
    assert shared.answer_helper(["claim", 4]) == 0
    cores.take()
    assert shared.answer_helper(["claim", 4]) is None


@pytest.mark.parametrize(("pages", "sizes"), [(0, []), (25, [25]), (26, [13, 13]), (60, [15] * 4), (100, [25] * 4)])
def test_batches_divide_evenly_between_two_children(pages, sizes):
    assert [len(batch) for batch in Steps()._batches(range(1, pages + 1))] == sizes
