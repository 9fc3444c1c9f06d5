"""Tests with the official SDK that both the simulator and the gateway must pass.

pytest runs them in each file that imports them, with that file's `sdk` and `provider` fixtures.
"""

import asyncio
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import httpx
import llama_cloud
import openpyxl
import pytest
from llama_cloud import AsyncLlamaCloud, LlamaCloud

from tests.support.provider.simulator_control import (
    EFFECTIVE,
    FAST,
    Provider,
    Receiver,
    body_of,
    credits_of,
    finished,
    parse,
    until,
    upload,
)


def test_a_file_is_uploaded_found_linked_and_deleted(sdk: LlamaCloud, pdf: Path) -> None:
    file = sdk.files.create(file=pdf, purpose="parse", external_file_id="ours-1")
    assert (file.name, file.file_type, file.purpose, file.external_file_id) == ("three.pdf", "pdf", "parse", "ours-1")
    assert sdk.files.retrieve(file.id) == llama_cloud.types.FileRetrieveResponse(**file.model_dump())
    assert httpx.get(sdk.files.content(file.id).url).content == pdf.read_bytes()
    sdk.files.delete(file.id)
    with pytest.raises(llama_cloud.NotFoundError):
        sdk.files.retrieve(file.id)


def test_files_are_listed_by_filter_and_page(sdk: LlamaCloud, tmp_path: Path) -> None:
    ids = []
    for name in ("b.txt", "a.txt", "c.txt"):
        (tmp_path / name).write_text(name)
        ids.append(upload(sdk, tmp_path / name, external_file_id=f"ext-{name}"))
    assert [file.id for file in sdk.files.list(page_size=2)] == ids[::-1]
    assert [file.name for file in sdk.files.list(page_size=2, order_by="name")] == ["a.txt", "b.txt", "c.txt"]
    assert [file.id for file in sdk.files.list(external_file_id="ext-c.txt")] == [ids[2]]
    assert [file.id for file in sdk.files.list(file_name="a.txt")] == [ids[1]]
    assert {file.id for file in sdk.files.list(file_ids=ids[:2])} == set(ids[:2])
    with pytest.deprecated_call():
        found = sdk.files.query(filter={"file_name": "b.txt"})
    assert [item.id for item in found.items] == [ids[0]]


def test_parse_by_file_id_gives_the_documents_own_text(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    created = sdk.parsing.create(file_id=upload(sdk, pdf), **EFFECTIVE)
    assert created.id.startswith(provider.job_ids)
    assert (created.status, created.tier, created.name) == ("PENDING", "cost_effective", "three.pdf")
    done = finished(sdk, created.id, ["markdown", "text"])
    assert done.job.status == "COMPLETED"
    assert done.text is not None
    assert [body_of(page.text) for page in done.text.pages] == [
        "Page one says apple.",
        "Page two says banana.",
        "Page three says cherry.",
    ]
    assert done.markdown is not None
    assert [page.success for page in done.markdown.pages] == [True, True, True]


def test_parse_by_upload_in_one_call(sdk: LlamaCloud, pdf: Path) -> None:
    created = sdk.parsing.create(upload_file=pdf, **EFFECTIVE, page_ranges={"max_pages": 1})
    done = finished(sdk, created.id, ["text_full"])
    assert (done.job.status, body_of(done.text_full)) == ("COMPLETED", "Page one says apple.")


def test_parse_by_source_url(sdk: LlamaCloud, pdf: Path, receiver: Receiver) -> None:
    receiver.files["/some/report.pdf"] = pdf.read_bytes()
    created = sdk.parsing.create(source_url=f"{receiver.url}/some/report.pdf", **EFFECTIVE)
    done = finished(sdk, created.id, ["text_full", "usage"])
    assert (done.job.name, done.job.usage and done.job.usage.credits) == ("report.pdf", 9)
    assert done.text_full is not None
    assert "banana" in done.text_full
    lost = sdk.parsing.create(source_url=f"{receiver.url}/none.pdf", **EFFECTIVE)
    assert finished(sdk, lost.id).job.error_message == "SOURCE_URL_UNREACHABLE"


def test_sdk_parse_helper_uploads_and_polls(sdk: LlamaCloud, pdf: Path) -> None:
    done = sdk.parsing.parse(upload_file=pdf, **EFFECTIVE, expand=["markdown_full"], polling_interval=0.05)
    assert done.markdown_full is not None
    assert "cherry" in done.markdown_full


def test_the_async_client(provider: Provider, pdf: Path) -> None:
    async def session() -> str | None:
        async with AsyncLlamaCloud(api_key=provider.key, base_url=provider.base_url, max_retries=0) as sdk:
            file = await sdk.files.create(file=pdf, purpose="parse")
            done = await sdk.parsing.parse(file_id=file.id, **FAST, expand=["text_full"], polling_interval=0.05)
            listed = [job.id async for job in sdk.parsing.list(page_size=1)]
            assert listed == [done.job.id]
            return done.text_full

    assert "apple" in (asyncio.run(session()) or "")


@pytest.mark.parametrize(
    ("ranges", "pages"),
    [
        ({"target_pages": "1,3"}, [1, 3]),
        ({"target_pages": "3, 1-2"}, [1, 2, 3]),
        ({"max_pages": 2}, [1, 2]),
        ({"target_pages": "3", "max_pages": 1}, [3]),
        ({"target_pages": "2-9"}, [2, 3]),
    ],
)
def test_only_the_pages_asked_for_are_parsed_and_billed(
    sdk: LlamaCloud, pdf: Path, ranges: dict[str, Any], pages: list[int]
) -> None:
    job = parse(sdk, upload(sdk, pdf), page_ranges=ranges)
    done = finished(sdk, job, ["text", "usage"])
    assert done.text is not None
    assert [page.page_number for page in done.text.pages] == pages
    assert credits_of(sdk, job) == 3 * len(pages)


@pytest.mark.parametrize("target", ["1,1", "1-3,2", "0", "3-1", "one", "", "1-"])
def test_impossible_page_ranges_are_refused(sdk: LlamaCloud, provider: Provider, pdf: Path, target: str) -> None:
    with pytest.raises(llama_cloud.UnprocessableEntityError) as refused:
        parse(sdk, upload(sdk, pdf), page_ranges={"target_pages": target})
    assert refused.value.response.json()["detail"][0]["loc"] == ["body", "page_ranges", "target_pages"]
    assert provider.stats()["jobs_created"] == 0


def test_expand_returns_only_the_requested_fields(sdk: LlamaCloud, pdf: Path) -> None:
    job = parse(sdk, upload(sdk, pdf))
    bare = finished(sdk, job)
    assert bare.model_fields_set == {"job"}
    assert bare.job.usage is None
    asked = ["markdown", "text", "items", "metadata", "job_metadata", "markdown_full", "text_full"]
    full = sdk.parsing.get(job, expand=asked)
    assert full.model_fields_set == {"job", *asked}
    assert full.items is not None
    assert [item.value for item in full.items.pages[0].items if item.type == "text"] == ["Page one says apple."]
    assert full.job_metadata is not None
    assert (full.job_metadata["job_pages"], full.job_metadata["job_is_cache_hit"]) == (3, False)


def test_content_metadata_links_to_the_content(sdk: LlamaCloud, pdf: Path) -> None:
    job = parse(sdk, upload(sdk, pdf))
    finished(sdk, job)
    names = ["text_content_metadata", "xlsx_content_metadata", "images_content_metadata"]
    answer = sdk.parsing.get(job, expand=names)
    assert answer.result_content_metadata is not None
    text = answer.result_content_metadata["text"]
    assert text.presigned_url is not None
    content = httpx.get(text.presigned_url)
    assert (body_of(content.json()["pages"][1]["text"]), len(content.content)) == (
        "Page two says banana.",
        text.size_bytes,
    )
    assert httpx.get(f"{text.presigned_url}0").status_code == 403
    assert answer.result_content_metadata["xlsx"].exists is False
    assert answer.images_content_metadata is not None
    assert answer.images_content_metadata.total_count == 0


def test_fast_has_no_markdown(sdk: LlamaCloud, pdf: Path) -> None:
    job = parse(sdk, upload(sdk, pdf), tier="fast", version="2025-12-11")
    assert finished(sdk, job, ["text"]).text is not None
    for name in ("markdown", "markdown_full"):
        with pytest.raises(llama_cloud.BadRequestError) as refused:
            sdk.parsing.get(job, expand=[name])
        assert refused.value.response.json() == {"detail": "Markdown expansion is not available for FAST tier jobs."}
    with pytest.raises(llama_cloud.BadRequestError, match="nonsense"):
        sdk.parsing.get(job, expand=["nonsense"])


def test_delete_removes_a_finished_job_but_keeps_its_charge(sdk: LlamaCloud, provider: Provider, pdf: Path) -> None:
    job = parse(sdk, upload(sdk, pdf))
    project = finished(sdk, job).job.project_id
    gone = sdk.parsing.delete(job)
    assert (gone.id, gone.project_id) == (job, project)
    with pytest.raises(llama_cloud.NotFoundError):
        sdk.parsing.get(job)
    assert list(sdk.parsing.list()) == []
    # A gateway in front of the provider deletes the job only after settlement.
    until(lambda: provider.stats()["jobs_deleted"], "the job gone at the provider")
    stats = provider.stats()
    assert (stats["jobs_created"], stats["jobs_deleted"], stats["credits_billed"]) == (1, 1, 9)


def test_the_list_filters_pages_and_carries_user_metadata(sdk: LlamaCloud, pdf: Path) -> None:
    file = upload(sdk, pdf)
    jobs = [parse(sdk, file, user_metadata={"parsegate_attempt": str(n)}, disable_cache=True) for n in range(5)]
    for job in jobs:
        finished(sdk, job)
    rows = list(sdk.parsing.list(page_size=2))
    assert [row.id for row in rows] == jobs[::-1]
    assert [row.user_metadata for row in rows] == [{"parsegate_attempt": str(n)} for n in (4, 3, 2, 1, 0)]
    assert [row.usage for row in rows] == [None] * 5
    assert {row.id for row in sdk.parsing.list(job_ids=jobs[:2])} == set(jobs[:2])
    assert list(sdk.parsing.list(status="FAILED")) == []
    assert len(list(sdk.parsing.list(status="COMPLETED"))) == 5
    middle = rows[2].created_at
    assert middle is not None
    assert [row.id for row in sdk.parsing.list(created_at_on_or_after=middle)] == jobs[:1:-1]
    assert [row.id for row in sdk.parsing.list(created_at_on_or_before=middle)] == jobs[2::-1]
    assert list(sdk.parsing.list(created_at_on_or_after=datetime.now(UTC) + timedelta(hours=1))) == []


def test_pagination_is_stable_while_jobs_are_added(sdk: LlamaCloud, pdf: Path) -> None:
    file = upload(sdk, pdf)
    jobs = [parse(sdk, file) for _ in range(4)]
    first = sdk.parsing.list(page_size=2)
    parse(sdk, file)
    second = first.get_next_page()
    assert [row.id for row in [*first.items, *second.items]] == jobs[::-1]
    assert not second.has_next_page()
    with pytest.raises(llama_cloud.UnprocessableEntityError):
        sdk.parsing.list(page_token="made up")


@pytest.mark.parametrize("metadata", [{f"key{n}": "v" for n in range(17)}, {"k" * 65: "v"}, {"k": "v" * 513}, {"k": 1}])
def test_user_metadata_is_limited(sdk: LlamaCloud, pdf: Path, metadata: dict[str, Any]) -> None:
    file = upload(sdk, pdf)
    largest = {f"{n:064}": "v" * 512 for n in range(16)}
    assert finished(sdk, parse(sdk, file, user_metadata=largest)).job.user_metadata == largest
    with pytest.raises(llama_cloud.UnprocessableEntityError):
        parse(sdk, file, user_metadata=metadata)


def test_the_newest_options_are_accepted(sdk: LlamaCloud, pdf: Path) -> None:
    rule = {"parsing_conf": {"tier": "agentic"}, "document_longer_than_n_pages": 500, "min_complexity": "high"}
    job = parse(
        sdk,
        upload(sdk, pdf),
        tier="agentic_plus",
        version="2026-11-30",
        output_options={"granular_bboxes": ["word", "char"], "max_rows_per_table": 100},
        processing_options={"auto_mode_configuration": [rule]},
    )
    assert finished(sdk, job).job.status == "COMPLETED"


def test_max_rows_per_table_splits_a_sheet_at_no_extra_cost(sdk: LlamaCloud, tmp_path: Path) -> None:
    workbook = openpyxl.Workbook()
    for row in ("Name", *(f"Member{number}" for number in range(41))):
        workbook.active.append([row])
    workbook.save(tmp_path / "names.xlsx")
    job = parse(sdk, upload(sdk, tmp_path / "names.xlsx"), output_options={"max_rows_per_table": 3})
    done = finished(sdk, job, ["text"])
    first, *others, last = (body_of(page.text).split() for page in done.text.pages)
    assert (first, len(others), last) == (["Name", "Member0", "Member1"], 19, ["Name", "Member40"])
    assert credits_of(sdk, job) == 6
