"""The layout on a phone and with long file names, and a new installation's way to its first job."""

from datetime import timedelta

import pytest
from playwright.sync_api import expect

from models.tables import Job
from tests.browser.day import NOON, seed_activity
from tests.support.browser_cases import BOTH_WAYS, NARROW, SOON_MS
from tests.support.dead_letters import DeadLetterQueues
from tests.support.money import create_job

LINES_OF_EXTENSIONS = """links => links.map(link => {
    const walker = document.createTreeWalker(link, NodeFilter.SHOW_TEXT);
    const tops = [];
    while (walker.nextNode()) {
        for (let at = 0; at < walker.currentNode.length; at++) {
            const letter = new Range();
            letter.setStart(walker.currentNode, at);
            letter.setEnd(walker.currentNode, at + 1);
            tops.push(letter.getBoundingClientRect().top);
        }
    }
    return new Set(tops.slice(-"x.docx".length)).size;
})"""


@pytest.mark.parametrize("visit", [pytest.param({"viewport": NARROW}, id="375")], indirect=True)
def test_a_phone_has_one_row_of_navigation_and_the_first_job_near_the_top(visit):
    page = visit.log_in()
    visit.driver(page).navigate("Jobs")
    boxes = [link.bounding_box() for link in page.locator(".top nav a").all()]
    assert len({box["y"] for box in boxes}) == 1
    assert boxes[-1]["x"] + boxes[-1]["width"] <= NARROW["width"]
    assert page.locator(".jobs tbody tr").first.bounding_box()["y"] < 250
    expect(page.locator("#upload")).to_be_in_viewport()


@BOTH_WAYS
def test_long_names_get_the_width_and_keep_their_extension_whole(empty, visit):
    for length in range(20, 70):
        create_job(NOON - timedelta(seconds=length), filename="x" * length + ".docx")
    page = visit.log_in()
    visit.driver(page).navigate("Jobs")
    assert set(page.eval_on_selector_all(".jobs tbody a", LINES_OF_EXTENSIONS)) == {1}
    name, table = (page.locator(part).first.bounding_box() for part in (".jobs tbody th", ".jobs"))
    assert name["width"] > table["width"] / 2


def test_a_job_without_a_problem_takes_one_line(visit, request):
    seed_activity()
    problems = {"provenance": "mock", "failed_pages": [1], "simulated": True}
    Job.update(problems).where(Job.state == "completed", Job.cost == 45_000).execute()
    page = visit.log_in()
    visit.driver(page).navigate("Jobs")
    heights = page.eval_on_selector_all(".jobs tbody tr:not(:has(.note))", "rows => rows.map(row => row.offsetHeight)")
    assert len(heights) > 30
    assert max(heights) < 45
    expect(page.get_by_role("row", name="Fallback").first).to_be_visible()
    assert page.locator(".scroll").evaluate("table => table.scrollWidth <= table.clientWidth")
    if folder := request.config.getoption("--screenshots"):
        page.screenshot(path=folder / "jobs-with-problems.png")


def test_a_problem_has_the_width_of_its_row(visit):
    seed_activity()
    cause = "tier must be fast, cost_effective, agentic or agentic_plus, not 'premium'."
    Job.update(reason="message_refused", message=cause).where(Job.state == "failed").execute()
    page = visit.log_in()
    visit.driver(page).navigate("Jobs")
    problem = page.locator(".jobs .problem", has_text=cause).first
    assert problem.evaluate("note => note.scrollWidth <= note.clientWidth")
    assert page.locator(".scroll").evaluate("table => table.scrollWidth <= table.clientWidth")


def test_a_long_name_leaves_room_for_a_receiver(visit):
    seed_activity()
    page = visit.log_in()
    page.goto(f"{visit.gateway.url}/dashboard/deliveries")
    document, receiver = (page.locator(f"[data-label={name}]").first for name in ("About", "Receiver"))
    assert receiver.bounding_box()["width"] > document.bounding_box()["width"]


def test_first_steps_give_way_to_the_first_job_without_a_reload(empty, visit):
    page = visit.log_in()
    expect(page.locator("#start")).to_be_visible()
    month = page.locator("#saved, #grouped").all_inner_texts()
    create_job(NOON, filename="first.pdf")
    expect(page.locator("#recent")).to_contain_text("first.pdf", timeout=SOON_MS)
    expect(page.locator("#start")).to_have_count(0)
    expect(page.locator("#chart canvas")).to_be_visible()
    assert page.locator("#saved, #grouped").all_inner_texts() == month


def test_dead_letters_need_attention_until_they_are_dropped(visit, dead_queues: DeadLetterQueues):
    dead_queues.add_dead_letter("parse", b"not json", "message_refused: not JSON")
    page = visit.log_in()
    page.get_by_role("link", name="Replay or drop").click()
    page.get_by_role("button", name="Drop").click()
    expect(page.locator("#no-letters")).to_be_visible()
    visit.driver(page).navigate("Home")
    expect(page.locator("#attention")).to_be_visible()
    expect(page.locator("#letters")).to_have_count(0)
