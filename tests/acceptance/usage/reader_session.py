"""Runs in the reader's own environment: uses LlamaIndex's reader as its users do, and prints what it got as JSON.

Arguments: the gateway's URL, a token, a folder with rich.pdf and scanned.pdf, and a URL of rich.pdf.
"""

import asyncio
import inspect
import json
import sys
from contextlib import redirect_stdout
from pathlib import Path

from llama_cloud_services.parse.utils import FailedPageMode, ParsingMode
from llama_parse import LlamaParse

BASE_URL, TOKEN, FOLDER, SOURCE_URL = sys.argv[1:]
RICH, SCANNED, OUT = (str(Path(FOLDER, name)) for name in ("rich.pdf", "scanned.pdf", "out"))


def reader(**options):
    made = LlamaParse(base_url=BASE_URL, api_key=TOKEN, ignore_errors=False, show_progress=False, **options)
    made.check_interval, made.backoff_pattern = 0.1, "constant"
    return made


def texts(documents):
    return [document.text for document in documents]


def starts(paths):
    return [Path(path).read_bytes()[:4].decode("latin-1") for path in paths]


def rich_reader():
    return reader(
        parse_mode=ParsingMode.parse_page_with_agent,
        model="openai-gpt-4-1-mini",
        high_res_ocr=True,
        adaptive_long_table=True,
        take_screenshot=True,
        extract_printed_page_number=True,
        line_level_bounding_box=True,
    )


def synchronous():
    asyncio.set_event_loop(asyncio.new_event_loop())  # as docs/compatibility.md advises
    parser = rich_reader()
    results, job = parser.get_json_result(RICH), rich_reader().parse(RICH)
    return {
        "images": starts(image["path"] for image in parser.get_images(results, OUT)),
        "tables": [Path(path).read_text() for path in parser.get_tables(results, OUT)],
        "xlsx": starts(sheet["path"] for sheet in parser.get_xlsx(results, OUT)),
        "pages": [page.model_dump() for page in job.pages],
        "saved": starts(job.save_all_images(OUT)),
        "image_pages": [node.metadata["page_number"] for node in job.get_image_nodes(image_download_dir=OUT)],
        "xlsx_data": job.get_xlsx_data()[:2].decode(),
        "whole": [job.get_markdown(), job.get_text(), job.get_json()["pages"][0]["md"]],
        "again": len(parser.get_result(job.job_id).pages),
    }


async def asynchronous():
    parser = rich_reader()
    results, job = await parser.aget_json(RICH), await parser.aparse(RICH)
    return {
        "documents": len(await parser.aload_data([RICH, RICH])),
        "images": len(await parser.aget_images(results, OUT)),
        "charts": await parser.aget_charts(results, OUT),
        "xlsx": len(await parser.aget_xlsx(results, OUT)),
        "image_documents": len(await job.aget_image_documents()),
    }


def refusal():
    try:
        reader(structured_output=True).load_data(RICH)
    except Exception as error:  # noqa: BLE001 - the reader raises a plain Exception
        return str(error)


def session():
    blank = {"page_error_tolerance": 0.5, "replace_failed_page_mode": FailedPageMode.blank_page}
    return {
        "options": list(LlamaParse.model_fields),
        "methods": [name for name, one in vars(LlamaParse).items() if inspect.isfunction(one) and name[0] != "_"],
        "default": texts(reader().load_data(RICH)),
        "selected": texts(reader(language="en,de", target_pages="0,2", page_separator="\n=\n").load_data(RICH)),
        "url": texts(reader().load_data(SOURCE_URL)),
        "partitioned": texts(reader(partition_pages=1).load_data(RICH)),
        "fast": texts(reader(fast_mode=True, result_type="markdown").load_data(RICH)),
        "failed_page": texts(reader(**blank).load_data(SCANNED)),
        "refusal": refusal(),
        "sync": synchronous(),
        "async": asyncio.run(asynchronous()),
    }


if __name__ == "__main__":
    with redirect_stdout(sys.stderr):
        report = session()
    json.dump(report, sys.stdout)
