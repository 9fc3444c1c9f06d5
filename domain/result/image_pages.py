"""Which page an image is from. The provider lists images without their pages, so names and links have to tell."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from domain.job.page_sets import PageSet
from domain.result.artifacts import Artifact

PAGE_IN_NAME: Final = re.compile(r"page[-_]?([0-9]{1,7})")
INDEX_IN_NAME: Final = re.compile(r"_p([0-9]{1,7})_")
"""As in ``img_p0_1.png``. The provider's v1 counts these from 0, and v2 does not say."""
_RENAMED: Final = re.compile(r"[0-9]-[0-9]+\.\w+$")
"""A name that `unique_name` numbered. Its page number may be that within a range."""
_AROUND_LINK: Final = re.compile(r"""[\s"'()<>/\\?]+""")


def linking_pages(names: Collection[str], texts: Iterable[tuple[int, str]]) -> dict[str, PageSet]:
    """The pages that link to each image. `texts` has page numbers with their Markdown, HTML or JSON."""
    found: dict[str, list[int]] = {}
    for number, text in texts:
        for word in set(_AROUND_LINK.split(text)):
            if word in names:
                found.setdefault(word, []).append(number)
    return {name: PageSet.of(numbers) for name, numbers in found.items()}


def possible_pages(images: Sequence[Artifact], pages: PageSet, links: Mapping[str, PageSet]) -> dict[str, PageSet]:
    """For each image's name, the pages that it may be from: all of the result's `pages` if nothing tells."""
    offsets = _fitting_offsets(images, pages, links)
    return {image.name: _possible(image, pages, links, offsets) for image in images}


def _possible(image: Artifact, pages: PageSet, links: Mapping[str, PageSet], offsets: Sequence[int]) -> PageSet:
    recorded = PageSet.parse(image.pages)
    if len(recorded) == 1:
        return recorded
    if not recorded and (number := _stated_page(image)) in pages:
        return PageSet.of([number])
    if image.name in links:
        return links[image.name]
    if recorded:
        return recorded
    if (index := _index(image)) is not None and offsets:
        return PageSet.of(index + offset for offset in offsets)
    return pages


def _stated_page(image: Artifact) -> int:
    """The page in an image's description or name; 0 if there is none."""
    if isinstance(number := image.attributes.get("page_number"), int):
        return number
    match = PAGE_IN_NAME.search(image.name)
    return int(match[1]) if match and not _RENAMED.search(image.name) else 0


def _index(image: Artifact) -> int | None:
    match = INDEX_IN_NAME.search(image.name)
    return int(match[1]) if match and not _RENAMED.search(image.name) else None


def _fitting_offsets(images: Sequence[Artifact], pages: PageSet, links: Mapping[str, PageSet]) -> list[int]:
    """What may have to be added to the index in a name, so that every image lands on a page that can have it."""
    offsets = [0, 1]
    for image in images:
        if image.pages is None and (index := _index(image)) is not None:
            offsets = [offset for offset in offsets if index + offset in links.get(image.name, pages)]
    return offsets
