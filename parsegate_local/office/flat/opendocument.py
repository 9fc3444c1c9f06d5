"""Divides a flat OpenDocument file, such as ``.fodt`` or ``.fods``, into parts."""

import base64
from typing import Final
from xml.etree.ElementTree import Element

from parsegate_local.office.package import Package, attribute, child, descendants, local_name, namespaces, sibling

_CONTENT: Final = frozenset({"font-face-decls", "automatic-styles", "body"})
_STYLES: Final = frozenset({"font-face-decls", "styles", "automatic-styles", "master-styles"})
_XLINK: Final = "http://www.w3.org/1999/xlink"


def opendocument_package(root: Element) -> Package:
    """Return the content, the styles and the embedded objects as the zipped form has them."""
    package = Package({"mimetype": attribute(root, "mimetype").encode()})
    _move_embedded_files(root, package)
    for name, sections in (("content", _CONTENT), ("styles", _STYLES)):
        part = sibling(root, f"document-{name}")
        part.attrib = namespaces(root)
        part.extend(section for section in root if local_name(section) in sections)
        package.write(f"{name}.xml", part)
    return package


def _move_embedded_files(root: Element, package: Package) -> None:
    """Give each object and picture a part of its own. Those of pictures are empty, as in `Package.unpack`."""
    # Inner objects come first, so that none is written twice.
    for number, embedded in enumerate(reversed(descendants(root, "object", "object-ole", "image"))):
        name = f"Object {number}"
        data = child(embedded, "binary-data")
        if data is not None:
            is_picture = local_name(embedded) == "image"
            package.parts[name] = b"" if is_picture else base64.b64decode(data.text or "")
            embedded.remove(data)
        elif (content := _document_of(embedded)) is not None:
            content.attrib = namespaces(root) | content.attrib
            content.tail = None
            package.write(f"{name}/content.xml", content)
            embedded.remove(content)
        else:
            continue
        embedded.attrib |= {"xmlns:xlink": _XLINK, "xlink:href": name}


def _document_of(embedded: Element) -> Element | None:
    return next((inner for inner in embedded if local_name(inner) in {"document", "math"}), None)
