"""Keeps the words of ruby that Word stores as an equation field. Such a field has no result, so anydoc drops it."""

from __future__ import annotations

import re
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import attribute, local_name

_RUBY_CODE: Final = re.compile(r"\s*EQ\s[^(]*\\o[^(]*\(\\s\\(?:up|do) ?\d*\([^()]*\)[,;](.*)\)\s*", re.I | re.S)
"""Such as ``EQ \\* jc2 \\o\\ad(\\s\\up 9(とうきょう),東京)``."""


def restore_ruby_fields(root: Element) -> None:
    """Put the annotated words after each such field, without their reading."""
    code: list[str] = []
    for run in [element for element in root.iter() if local_name(element) == "r"]:
        for part in list(run):
            if local_name(part) == "instrText":
                code.append(part.text or "")
            elif local_name(part) == "t":  # the field has a result after all
                code.clear()
            elif attribute(part, "fldCharType") in {"begin", "end"}:
                if ruby := _RUBY_CODE.fullmatch("".join(code)):
                    words = Element(run.tag.removesuffix("r") + "t")
                    words.text = ruby[1]
                    run.append(words)
                code.clear()
