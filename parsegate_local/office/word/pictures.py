"""Finds the large pictures of a Word document."""

import math
import re
from collections.abc import Iterator
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import Package, child, descendants, local_name
from parsegate_local.office.pictures import area_of_lengths, extent_emu, is_large_in_text

_EMU_PER_POINT: Final = 12_700
_IMAGE: Final = re.compile(rb"[<:](?:blip|imagedata)[\s/>]")
_VML_SIZE: Final = re.compile(r"(?<![\w-])(width|height):([^;]*)")


def has_large_picture(package: Package, main: str) -> bool:
    """Whether the body has a large picture, or a large group with one."""
    root = package.read_optional(main) if _IMAGE.search(package.parts[main]) else None
    return root is not None and is_large_in_text(_areas(root))


def _areas(root: Element) -> Iterator[float]:
    for holder in descendants(root, "drawing", "pict", "object"):
        for drawing in filter(_shows_image, holder):
            if (extent := child(drawing, "extent")) is not None:
                yield math.prod(extent_emu(extent)) / _EMU_PER_POINT**2
            else:
                size = dict(_VML_SIZE.findall(drawing.get("style", "")))
                yield area_of_lengths(size.get("width", ""), size.get("height", ""))


def _shows_image(element: Element) -> bool:
    """Whether a drawing has an image. One within a text box is a drawing of its own."""
    name = local_name(element)
    return name in {"blip", "imagedata"} or (name != "txbxContent" and any(map(_shows_image, element)))
