"""Rich requests, and a comparison of what the official SDK gets from the provider and through Parsegate."""

import copy

import httpx
import llama_cloud

from tests.support.provider.simulator_control import finished, make_pdf

INLINE = ("markdown", "text", "items", "metadata", "forms", "markdown_full", "text_full")
FILES = (*INLINE, "raw_words", "xlsx", "output_pdf", "stripped_markdown", "concatenated_stripped_markdown")
EXPANSIONS = (*INLINE, "job_metadata", "images_content_metadata", *(f"{name}_content_metadata" for name in FILES))
QUERIES = {
    **{name: {"expand": [name]} for name in EXPANSIONS},
    "no expansion": {},
    "every expansion": {"expand": list(EXPANSIONS)},
    "two images": {"expand": ["images_content_metadata"], "image_filenames": "page_2.png,img_p1_1.png,none.png"},
}
RICH = {
    "tier": "agentic",
    "version": "latest",
    "processing_options": {"confidence_score_effort": "high", "forms": "enrich"},
    "output_options": {
        "images_to_save": ["screenshot", "embedded", "layout"],
        "additional_outputs": ["stripped_md", "concatenated_stripped_txt", "word_bbox"],
        "granular_bboxes": ["word", "cell"],
        "extract_printed_page_number": True,
        "save_output_pdf": True,
        "tables_as_spreadsheet": {"enable": True},
    },
}


def requests_in(folder):
    """Documents, each with the options that it is parsed with."""
    page = folder / "premiums.html"
    page.write_text(
        "<h1>Prämien</h1><table><tr><th>Plan</th><th>Price</th></tr><tr><td>A|B</td><td>5 €</td></tr></table>"
    )
    return [
        (make_pdf(folder / "claim.pdf", ["Name: Ada Lovelace", "Policy: CL-90417", "Signed in Geneva."]), RICH),
        (page, RICH),
        (make_pdf(folder / "fast.pdf", ["A quick page."]), {"tier": "fast", "version": "latest"}),
        (make_pdf(folder / "old.pdf", ["An old version."]), {"tier": "fast", "version": "2025-12-11"}),
    ]


def snapshot(sdk, job_id):
    """Every response about a completed job, without the job itself and with each link replaced by its bytes."""
    assert finished(sdk, job_id).job.status == "COMPLETED"
    responses = {}
    with httpx.Client() as http:
        for label, query in QUERIES.items():
            try:
                response = sdk.parsing.get(job_id, **query).to_dict(mode="json")
            except llama_cloud.BadRequestError:
                responses[label] = "400"
            else:
                del response["job"]
                responses[label] = _downloaded(response, http)
    return responses


def _downloaded(value, http):
    if isinstance(value, list):
        return [_downloaded(child, http) for child in value]
    if not isinstance(value, dict):
        return value
    return {
        key: http.get(child).raise_for_status().content
        if key == "presigned_url" and child
        else _downloaded(child, http)
        for key, child in value.items()
    }


def assert_same(direct, served, provenance):
    """Everything is equal, apart from the two entries of `job_metadata` that say where the result came from."""
    expected = copy.deepcopy(direct)
    for label, response in expected.items():
        if response == "400" and label.startswith("markdown") and label.endswith("_content_metadata"):
            # Release 0.1 reported a file that `fast` lacks as absent, and that still holds.
            assert [entry["exists"] for entry in served[label]["result_content_metadata"].values()] == [False]
            continue
        if "job_metadata" in response:
            response["job_metadata"] |= {"parsegate_provenance": provenance, "job_is_cache_hit": provenance == "cached"}
        assert served[label] == response, label


def assert_rich(direct):
    """Guards the comparison against a simulator that has nothing to lose."""
    everything = direct["every expansion"]
    assert {image["category"] for image in everything["images_content_metadata"]["images"]} == {
        "screenshot",
        "embedded",
        "layout",
    }
    assert len(direct["two images"]["images_content_metadata"]["images"]) == 2
    assert len(everything["result_content_metadata"]) == len(FILES) + 1
    assert all(entry["presigned_url"] for entry in everything["result_content_metadata"].values())
    assert everything["metadata"]["document"]["confidence"]
    assert everything["markdown"]["pages"][0]["header"]
    assert everything["items"]["pages"][0]["items"][0]["bbox"]
    assert everything["forms"]["pages"]


def compare(provider, sdk, folder, wait=lambda job_id: None):
    """Parse the same documents both ways: fresh, after the provider has forgotten them, and as cached copies.

    Args:
        provider: the simulator, with a key other than Parsegate's so that they share no cache.
        sdk: a client of Parsegate.
        wait: runs a job of Parsegate's to its end, where no worker does.
    """
    requests = requests_in(folder)

    def submit_all(client):
        return [client.parsing.create(upload_file=path, **options).id for path, options in requests]

    with provider.sdk() as direct_sdk:
        direct = [snapshot(direct_sdk, job_id) for job_id in submit_all(direct_sdk)]
    assert_rich(direct[0])

    def check(job_ids, provenance):
        for job_id, expected in zip(job_ids, direct, strict=True):
            wait(job_id)
            assert_same(expected, snapshot(sdk, job_id), provenance)

    billed_directly = provider.stats()["credits_billed"]
    fresh = submit_all(sdk)
    check(fresh, "real")
    assert provider.stats()["credits_billed"] == 2 * billed_directly

    provider.expire_links()
    provider.forget_jobs()
    check(fresh, "real")

    copies = submit_all(sdk)
    for job_id in copies:
        wait(job_id)
        finished(sdk, job_id)
    for job_id in fresh:
        sdk.parsing.delete(job_id)
    check(copies, "cached")
    assert provider.stats()["credits_billed"] == 2 * billed_directly
