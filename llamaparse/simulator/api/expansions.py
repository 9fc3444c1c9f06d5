"""The `expand` values of ``GET /api/v2/parse/{id}``: which are valid, and what each adds to the response."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Final

from llamaparse.simulator.api.parse_request import ParseParams
from llamaparse.simulator.errors import ApiError
from llamaparse.simulator.faults import Faults
from llamaparse.simulator.provider.job import Job, Result
from llamaparse.simulator.provider.prices import resolve_version
from llamaparse.simulator.results.items import Json
from llamaparse.simulator.results.outputs import FILES, UNKNOWN_FIELD, Outputs

INLINE: Final = ("markdown", "text", "items", "metadata", "forms", "markdown_full", "text_full")
"""Expansions that carry the content itself; each is an attribute of `Outputs`."""
GROUNDED_ITEMS: Final = "grounded_items"
"""It has no expansion: every response about a job that requested `granular_bboxes` links to it."""
LINKED: Final[Mapping[str, str]] = {
    f"{kind.replace('outputPDF', 'output_pdf')}_content_metadata": kind for kind in FILES if kind != GROUNDED_ITEMS
}
"""Expansions that return a size and a link, mapped to their keys in `result_content_metadata`."""
ALL_LINKS: Final = "result_content_metadata"
IMAGES: Final = "images_content_metadata"
KNOWN: Final = frozenset({*INLINE, *LINKED, ALL_LINKS, IMAGES, "usage", "job_metadata"})
SHORT_KEYS: Final[Mapping[str, str]] = {"markdown": "md", "text_full": "fullText", "items": "json"}
"""Fault `short-result-keys`: the keys in the examples of the provider's guide "Retrieving Results"."""


def validate_expansions(requested: Iterable[str], params: ParseParams, faults: Faults) -> list[str]:
    """Validate the expansions and remove duplicates.

    Raises:
        ApiError: 400 if one is unknown, unavailable on the `fast` tier, or rejected by a fault.
    """
    names = list(dict.fromkeys(requested))
    if unknown := [name for name in names if name not in KNOWN]:
        raise ApiError(400, f"Invalid expand values: {', '.join(unknown)[:200]}")
    if params.tier == "fast":
        wants_markdown = any(name.startswith("markdown") for name in names)
        if wants_markdown and (not params.has_markdown or faults.fires("fast-no-markdown")):
            raise ApiError(400, "Markdown expansion is not available for FAST tier jobs.")
        if "items" in names:
            raise ApiError(400, "Items expansion is not available for FAST tier jobs.")
    omitted = [name for name in names if params.omits("images" if name == IMAGES else LINKED.get(name, name))]
    if omitted and faults.fires("strict-expand"):
        raise ApiError(400, f"The output for {omitted[0]} was not requested for this job.")
    return names


def render_expansions(
    job: Job, outputs: Outputs | None, names: Sequence[str], image_names: Collection[str], link: Callable[[str], str]
) -> Json:
    """Build the response without its `job`. Each expansion is null until the job has a result.

    Args:
        names: from `validate_expansions`.
        image_names: the `image_filenames` filter; empty for all images.
        link: returns a presigned URL for an image name or a key of `FILES`.
    """
    if job.result is None or outputs is None:
        return {ALL_LINKS if name in LINKED else name: None for name in names if name != "usage"}
    body: Json = {name: getattr(outputs, name) for name in names if name in INLINE}
    if "job_metadata" in names:
        body["job_metadata"] = _job_metadata(job, job.result)
    if IMAGES in names:
        images = [image for name, image in outputs.images.items() if not image_names or name in image_names]
        body[IMAGES] = {"images": [image.view(link(image.name)) for image in images], "total_count": len(images)}
    kinds = [LINKED[name] for name in names if name in LINKED]
    kinds += [kind for kind in (FILES if ALL_LINKS in names else [GROUNDED_ITEMS]) if outputs.file(kind)]
    if kinds:
        keys = SHORT_KEYS if job.faults.short_result_keys else {}
        body[ALL_LINKS] = {keys.get(kind, kind): _content_metadata(outputs, kind, link) for kind in kinds}
    return body | {UNKNOWN_FIELD: {"pages": len(job.result.document.pages)}}


def _content_metadata(outputs: Outputs, kind: str, link: Callable[[str], str]) -> Json:
    file = outputs.file(kind)
    if file is None:
        return {"size_bytes": 0, "exists": False, "presigned_url": None}
    return {"size_bytes": file.size, "exists": True, "presigned_url": link(kind)}


def _job_metadata(job: Job, result: Result) -> Json:
    return {
        "job_pages": len(result.document.pages),
        "document_pages": result.document.total_pages,
        "job_auto_mode_triggered_pages": len(result.bill.escalated),
        **({} if job.faults.cache_hit_unmarked else {"job_is_cache_hit": job.cache_hit}),
        "tier": job.params.tier,
        "version": resolve_version(job.params.tier, job.params.version),
    }
