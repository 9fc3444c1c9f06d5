"""Pages are taken out of a stored result with everything that belongs to them, and nothing else."""

import json
from uuid import uuid4

import pytest

from domain.errors import ResultLost
from domain.job.page_sets import PageSet
from models.jobs.records import get_job
from models.storage.cutting import CannotCut, cut_pages
from models.storage.result_archive import open_archive, open_archive_at
from tests.support.gateway_harness import uuid_of
from tests.support.money import pdf
from tests.support.page_ranges import daily_budget, next_day, run, submit
from tests.support.serving_site import changing_results

PER_PAGE = {
    "images_to_save": ["screenshot", "embedded", "layout"],
    "additional_outputs": ["stripped_md", "word_bbox"],
    "granular_bboxes": ["word"],
}


def parse(site, content, outputs, split="false", **options):
    options |= {"output_options": outputs, "disable_cache": True}
    job_id = submit(site, content, tier="cost_effective", options=options, split=split)
    run(site, job_id)
    return get_job(uuid_of(job_id))


def content_of(archive):
    names = ("markdown", "text", "items", "metadata", "markdown_full", "text_full")
    parts = {name: archive.load_part(name) for name in names}
    links = [
        archive.load_part_with_links(name, lambda file: file.name)
        for name in ("images_content_metadata", "result_content_metadata")
    ]
    return parts, links, {name: b"".join(archive.iter_artifact(name)) for name in archive.artifacts}


def cut(site, source, pages, **keywords):
    store = site.world.services.store
    with (
        cut_pages(store, source, PageSet.parse(pages), uuid4(), **keywords) as part,
        open_archive_at(store, part.archive.path, source.job_id) as archive,
    ):
        assert [page.page_number for page in part.pages] == list(PageSet.parse(pages))
        content = content_of(archive)
    assert not store.exists(part.archive.path)
    return content


@pytest.mark.parametrize("is_partial", [False, True])
def test_cut_pages_equal_the_same_pages_parsed_on_their_own(site, is_partial):
    content = pdf(6)
    selection = parse(site, content, PER_PAGE, page_ranges={"target_pages": "2,4"})
    next_day(site)
    daily_budget(site, 6 if is_partial else None)
    source = parse(site, content, PER_PAGE, split="true")
    next_day(site)
    assert run(site, str(source.job_id))["parsed_pages"] == (4 if is_partial else 6)
    with open_archive(site.world.services.store, selection) as archive:
        assert cut(site, get_job(source.job_id), "2,4") == content_of(archive)


def test_an_output_that_spans_pages_is_kept_whole_or_refused(site):
    source = parse(site, 3, {"save_output_pdf": True, "additional_outputs": ["concatenated_stripped_txt"]})
    with pytest.raises(CannotCut, match="save_output_pdf"):
        cut(site, source, "2")
    whole = cut(site, source, "1-3")[2]
    files = cut(site, source, "2", same_selection=True)[2]
    assert files["output.pdf"] == whole["output.pdf"]
    assert files["concatenated_stripped_markdown.txt"].strip() == b"This is page 2."


def test_an_ordered_image_without_a_page_prevents_cutting(site, hooks):
    hooks.on_response = changing_results(
        lambda payload: payload.update(json.loads(json.dumps(payload).replace('"img_p2_1.png"', '"image_0.png"')))
    )
    source = parse(site, 3, {"images_to_save": ["embedded"]})
    with pytest.raises(CannotCut, match="image_0"):
        cut(site, source, "1")


def test_absent_pages_and_lost_files_are_reported(site):
    source = parse(site, 2, {})
    assert set(cut(site, source, "2")[2]) >= {"items.json", "markdown_full.md"}
    with pytest.raises(CannotCut, match="lacks page 3"):
        cut(site, source, "2-3")
    site.archive_file().unlink()
    with pytest.raises(ResultLost):
        cut(site, source, "2")
